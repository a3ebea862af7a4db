# The checks by other tools: analyzers, sanitizers, coverage, mutants and the model. Included by tests/tests.mk.

# Static checks of C, shell scripts and man pages. tests/tools/lint/exceptions lists the false positives. A recursive
# make is needed because the flags come from packages that may have just been installed.
LINTED := $(sort $(shell find coordinator participant libtx examples tests -name '*.c'))
lint:
	@tests/tools/install-deps && tests/tools/install-deps lint && tests/tools/install-deps java
	@$(MAKE) --no-print-directory -j$(JOBS) V=test NODE_INCLUDE=/usr/include/node all $(patsubst $(B)/%,build/test/%,$(ADDON) $(JNI))
	@$(MAKE) --no-print-directory run-lint
run-lint:
	@CPPFLAGS='$(CPPFLAGS) $(JNI_CFLAGS)' SINCE='$(SINCE)' tests/tools/lint/check $(LINTED)

lint-ansible:
	@tests/tools/install-deps lint-ansible
	@tests/e2e/packaging/packages/playbook/variables.py examples/ansible
	@ansible-lint --offline --strict --profile production examples/ansible </dev/null 2>&1
	@tests/e2e/packaging/packages/playbook/inventories $(ANSIBLE_CORE)
.PHONY: lint-ansible

# The tests of .ci/run and its table.
test-gates:
	@tests/tools/install-deps gates && tests/tools/install-deps test-gates
	@tests/tools/run-pytest tests/tools/test_gates.py $(PYTEST_ARGS)

# Writes the generated code, sample files and tables. It uses the test build, which a developer already has.
generate:
	@+tests/tools/build-quietly -j$(JOBS) V=test programs
	@tests/tools/generate/run build/test
manual: generate

# The manual's checks: see manual/README.md. They use the test build too, unless V names another.
MANUAL_V := $(if $(filter file,$(origin V)),test,$(V))
check-manual: deps
	@tests/tools/install-deps site && tests/tools/install-deps manual
	@$(MAKE) --no-print-directory -j$(JOBS) V=$(MANUAL_V) all
	@tests/tools/manual/check build/$(MANUAL_V)
lint-manual: deps
	@+tests/tools/build-quietly -j$(JOBS) V=test programs
	@tests/tools/manual/check build/test --quick

.PHONY: check-api
check-api: site
	@tests/tools/manual/api

# TSan runs only the tests of threaded code: libtx's session thread, threads that share a client, participants,
# the log's writers and the drivers' name lookups. The e2e tests also run both daemons under TSan. The
# simulator is left out because TSan does not understand its fibers.
THREADED := $(patsubst %,$(B)/tests/e2e/test_%,deadlock service exec_all locks http mariadb participant business_names chunks threads) \
            $(patsubst %,$(B)/tests/e2e/test_%,sick_database agent_logins lost_cancel tls_front tls_trust history) \
            $(patsubst %,$(B)/tests/e2e/test_step_%,interrupt snapshot) \
            $(patsubst %,$(B)/tests/unit/test_%,rpc rpc_batch rpc_reader rpc_secure commit agent_secure service_open service_jobs wal replog replog_raft) \
            $(patsubst %,$(B)/tests/unit/test_%,spool audit front channel) \
            $(patsubst %,$(B)/tests/unit/test_rm_%,threads host_names pg_conn mariadb_conn)
build-tsan: ; @tests/tools/install-deps && $(MAKE) --no-print-directory -j$(JOBS) V=tsan all $(THREADED:$(B)/%=build/tsan/%)
tsan: build-tsan ; @$(MAKE) --no-print-directory V=tsan run-thread-tests
run-thread-tests:
	@tests/tools/run-tests $(B)/log $(THREADED)

# Reruns each unit test with one allocation failing (tests/unit/countdown.h describes what must happen). It
# tries every allocation, or as many as fit into MS milliseconds per test. The slowest programs start first.
# The simulator and the fuzz targets are left out.
MS ?= 0
LONG_MALLOCS := $(patsubst %,$(B)/tests/unit/test_%,agent_parallel_commit parallel_commit ledger_model replog_group replog_raft transport \
                  wal_damage replog_faults)
MALLOCS := $(LONG_MALLOCS) $(filter-out %/test_sim %/test_fuzz_corpus $(LONG_MALLOCS),$(UNITS))
mallocs:
	@tests/tools/install-deps && $(MAKE) --no-print-directory -j$(JOBS) V=asan $(MALLOCS:$(B)/%=build/asan/%)
	@$(MAKE) --no-print-directory V=asan run-mallocs
run-mallocs: export ASSENT_COUNTDOWN := $(MS)
run-mallocs: export ASSENT_SEED := $(or $(SEED),0)
run-mallocs: export ASSENT_TEST_SECONDS := 7200
run-mallocs:
	@echo "memory runs out: MS=$(MS) SEED=$$ASSENT_SEED"
	@tests/tools/run-tests $(B)/log-mallocs $(MALLOCS)

# Runs the parsers of external input, both daemons and their clients under valgrind. It detects reads of
# uninitialized memory, which the sanitizers miss.
MEMCHECKED := $(patsubst %,$(B)/tests/unit/test_%,tls_session wire record ledger commit_fsm leader process)
VALGRIND := valgrind -q --error-exitcode=9 --leak-check=full --show-leak-kinds=definite --errors-for-leak-kinds=definite \
            --child-silent-after-fork=yes
memcheck:
	@tests/tools/install-deps && tests/tools/install-deps memcheck
	@$(MAKE) --no-print-directory -j$(JOBS) V=test run-memcheck
run-memcheck: $(addsuffix .memcheck,$(B)/tests/e2e/test_orderly $(MEMCHECKED))
	@echo '$(words $^) passed, 0 failed'
%.memcheck: % all
	@echo memcheck $<
	@$(if $(filter $<,$(UNITS)),$(VALGRIND),ASSENT_UNDER="$(VALGRIND)") $< >$@.log 2>&1 || { cat $@.log; false; }

# Branch coverage of the protocol's core by the unit tests and the simulator: see tests/README.md.
PURE := coordinator/leader/core/commit_fsm.c participant/agent/branch_fsm.c libtx/txn/core/branch.c libtx/txn/commit/commit_phase.c \
        libtx/txn/commit/vote_rules.c coordinator/leader/recovery/recovery_rules.c \
        $(filter-out %/backup.c,$(wildcard coordinator/ledger/*.c)) \
        $(wildcard libtx/shared/protocol/*.c libtx/shared/db/postgresql.c)
coverage:
	@tests/tools/install-deps && tests/tools/install-deps coverage
	@$(MAKE) --no-print-directory -j$(JOBS) V=cov run-coverage
run-coverage: $(UNITS) $(B)/tests/sim/sim
	@find $(B) -name '*.gcda' -delete
	@tests/tools/run-tests $(B)/log $(UNITS) || echo 'coverage: some of these failed; what the rest reaches:'
	@gcovr --root . $(PURE:%=--filter '%$$') --branches --exclude-unreachable-branches \
	  --exclude-branches-by-pattern '.*\b(assert\(|HASH_|DL_)' $(B)/coordinator $(B)/participant $(B)/libtx

# Mutation testing (tests/tools/mutants/README.md): make mutants N=60 SEED=1 FILES='coordinator/wal/wal.c' AGAIN=1
MUTANT_TESTS := $(filter-out %/test_sim %/test_fuzz_corpus,$(UNITS)) $(B)/tests/sim/sim \
                $(patsubst %,$(B)/tests/e2e/test_%,$(filter-out sim,$(shell sed -n 's/^[a-z]*:.*://p' tests/tools/mutants/groups)))
mutants: build-mutants ; @$(MAKE) --no-print-directory V=test run-mutants
build-mutants: deps ; @$(MAKE) --no-print-directory -j$(JOBS) V=test prepare-mutants
prepare-mutants: $(PROGRAMS) $(EXAMPLES) $(MUTANT_TESTS) $(B)/tests/tools/mutants/mistakes $(B)/tests/tools/mutants/first.o
run-mutants: export MUTANTS_COMPILE = $(CC) $(ALL_CFLAGS) -c
run-mutants: export MUTANTS_LINK = $(CC) $(ALL_LDFLAGS) -Wl,--strip-debug
run-mutants: export MUTANTS_UNIT_WRAPS = $(UNIT_WRAPS)
run-mutants: export MUTANTS_SIM_WRAPS = $(SIM_WRAPS)
run-mutants: export MUTANTS_LIBS = -lcmocka $(RAFT_LIBS) $(AGENT_LIBS)
run-mutants: export MUTANTS_SIM_LIBS = $(RAFT_LIBS) -lcjson $(MSG_LIBS)
run-mutants: ; @nice -n 10 tests/tools/mutants/run $(B)
$(B)/tests/tools/mutants/mistakes: $(call obj,tests/tools/mutants/mistakes.c tests/tools/mutants/tokens.c)
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^

# The protocol as a model, checked with Spin: see tests/model/README.md.
model:
	@tests/tools/install-deps model && tests/model/check
model-full:
	@tests/tools/install-deps model && MODEL_SECONDS=3600 MODEL_MEMORY_MB=12000 tests/model/check --full

# Runs the main correctness checks and prints one result per line: see docs/reference/guarantees.md.
proof: deps
	@tests/tools/install-deps model && $(call build,test,soak/soak) build/test/tests/demo/demo build/test/tests/sim/sim
	@tests/tools/prove

.PHONY: lint run-lint test-gates generate manual check-manual lint-manual build-tsan tsan run-thread-tests mallocs run-mallocs memcheck run-memcheck \
        coverage run-coverage mutants build-mutants prepare-mutants run-mutants model model-full proof
