# The targets for tests and benchmarks. The Makefile includes this file and provides its variables and rules.

TLIB   := $(call obj,$(wildcard tests/lib/*.c))
FUZZ   := $(call obj,$(filter-out tests/fuzz/libfuzzer.c,$(wildcard tests/fuzz/*.c)))

# A test program is built as $(B)/tests/unit/test_NAME or $(B)/tests/e2e/test_NAME, whichever subfolder has its source.
UNIT_SOURCES    := $(wildcard tests/unit/*/test_*.c)
UPGRADE_SOURCES := $(filter-out %/test_versions.c,$(wildcard tests/e2e/upgrade/test_*.c))
E2E_SOURCES     := $(filter-out $(UPGRADE_SOURCES) %/test_prometheus.c,$(wildcard tests/e2e/*/test_*.c))
TEST_SOURCES    := $(UNIT_SOURCES) $(E2E_SOURCES) $(UPGRADE_SOURCES)
program = $(foreach c,$(1),$(B)/tests/$(word 2,$(subst /, ,$(c)))/$(basename $(notdir $(c))))
$(foreach c,$(TEST_SOURCES),$(eval $(call program,$(c)): $(call obj,$(c))))

UNITS  := $(call program,$(UNIT_SOURCES))
# The slowest programs start first, so that none of them is left running alone at the end.
LONG   := $(patsubst %,$(B)/tests/e2e/test_%,group crash standby procedures partition soak disk corrupted_messages deadlock mixed_resources reordered_messages \
            large parallel_commit restore admin point_in_time misused_keys)
E2ES   := $(LONG) $(filter-out $(LONG),$(call program,$(E2E_SOURCES)))
UPGRADES := $(call program,$(UPGRADE_SOURCES))

# The tests' own code compiles three times faster without optimization, and gold links three times faster than ld.
# A few tests compute so much that optimization pays.
OPTIMIZED := %/test_record.o %/test_handshake.o %/test_ledger_model.o %/test_fuzz_corpus.o
$(filter-out $(OPTIMIZED),$(call obj,$(TEST_SOURCES))): ALL_CFLAGS += -O0
$(if $(filter asan tsan,$(V)),$(TLIB)): ALL_CFLAGS += -O0
# The tests' tables leave out trailing zeros. Only clang warns of that in a table with designated fields.
$(B)/tests/%.o: ALL_CFLAGS += $(if $(findstring clang,$(CC)),-Wno-missing-field-initializers)
FAST_LINKER := $(if $(shell command -v ld.gold),-fuse-ld=gold)
$(UNITS) $(E2ES) $(UPGRADES): ALL_LDFLAGS += $(FAST_LINKER)

# Tests link against archives of everything except the main programs, so each takes only the objects it uses.
# ar gets q instead of r because some files in different directories have the same name.
PRODUCT := $(sort $(COORD) $(AGENT) $(LIBTX) $(filter-out %/connections.o,$(DAEMON)) $(filter-out %/txadmin.o,$(ADMIN)))
$(B)/tests/all.a: $(PRODUCT) $(TLIB) $(FUZZ)
$(B)/tests/lib.a: $(TLIB) $(FUZZ)
$(B)/tests/product.a: $(PRODUCT)
$(B)/tests/%.a:
	$(say) AR $@
	$(Q)rm -f $@ && ar qcs $@ $^
$(E2ES) $(UPGRADES): $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $(filter %.o,$^) $(filter %.a,$^) -lcmocka -lraft $(AGENT_LIBS)

# Unit tests link a copy of the product whose allocations can be made to fail (tests/unit/countdown.h).
$(B)/tests/counted.a: $(B)/tests/product.a tests/unit/countdown.names
	$(say) AR $@
	$(Q)objcopy --redefine-syms=tests/unit/countdown.names $< $@
FUZZ_WRAP := channel_dial channel_listen channel_close channel_fd channel_connected channel_ready channel_keep channel_why \
             channel_get_state channel_drop channel_send channel_reply channel_receive channel_release channel_part uv_now uv_timer_init \
             uv_timer_start uv_timer_stop uv_prepare_init uv_prepare_start uv_poll_init uv_poll_start uv_close \
             clock_gettime poll pthread_create pthread_join pthread_cond_wait pthread_cond_timedwait replog_get_status replog_group \
             replog_bootstrap replog_add replog_remove replog_transfer group_is_listening group_refusal group_traffic group_nodes group_find \
             group_voters group_live_nodes group_alive group_state group_describe
# The fuzz targets replace the network, the clock and the group: see tests/fuzz/fuzz_net.h.
$(B)/tests/unit/test_fuzz_corpus: ALL_LDFLAGS += $(FUZZ_WRAP:%=-Wl$(comma)--wrap=%)
COUNTDOWN_WRAP := _cmocka_run_group_tests memory_exhausted abort
# compare.h makes a failed assertion print the compared values and the callers.
$(B)/tests/unit/%.o: CPPFLAGS += -include tests/unit/compare.h
$(UNITS): $(B)/tests/unit/countdown.o $(B)/tests/unit/compare.o $(B)/tests/lib.a $(B)/tests/counted.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) $(COUNTDOWN_WRAP:%=-Wl$(comma)--wrap=%) -o $@ $(filter %.o,$^) $(filter %.a,$^) -lcmocka -lraft $(AGENT_LIBS)

$(UNITS) $(E2ES) $(UPGRADES) $(B)/tests/e2e/admin/test_prometheus: $(B)/tests/lib/filter.o

# PART=2/3 builds and runs the second third of the e2e programs.
PARTED = $(if $(PART),$(shell echo $(E2ES) | tr ' ' '\n' | awk -v part=$(PART) 'split(part, p, "/") && NR % p[2] == p[1] % p[2]'),$(E2ES))
build-tests: all $(UNITS) $(PARTED) $(B)/tests/soak/soak $(B)/tests/sim/sim

# A recursive make selects the variant, builds on all cores and sees the libraries that were just installed.
JOBS ?= $(shell nproc)
build-test build-asan: build-%: ; @tests/tools/install-deps && $(MAKE) --no-print-directory -j$(JOBS) V=$* build-tests
test asan: %: build-% ; @$(MAKE) --no-print-directory V=$* run-tests

run-tests run-mallocs: export ASAN_OPTIONS := detect_leaks=1:detect_stack_use_after_return=1
run-tests run-mallocs: export UBSAN_OPTIONS := print_stacktrace=1
# These unit tests take as long as an e2e program, so they start early too.
LONGEST := $(patsubst %,$(B)/tests/unit/test_%,sim parallel_commit rpc)
run-tests:
	@tests/tools/run-tests $(B)/log $(LONGEST) $(filter-out $(LONGEST),$(PARTED) $(UNITS))
# Runs the tests that depend on PostgreSQL's version against other versions. By default they cover direct
# branches, the agent's driver and its cache, the set-up without a superuser, and lost answers. TESTS=all runs every program
# in which the version may matter.
POSTGRESQL ?= 13 16 17 18
TESTS ?= commit one_phase_direct rm_pg managed statement_cache
TESTS_all := deadlock standby point_in_time one_phase parallel_commit connection_reuse search_path commit statements exec_all resource refusals crash outages recovery \
             roles tls pg_branches pg_facts pg_is_in_branch pg_synchronous managed bench heuristic rm_pg_resolve_staged rm_pg one_phase_direct \
             statement_cache
test-postgresql: build-test ; @$(MAKE) --no-print-directory V=test run-postgresql
run-postgresql:
	@tests/tools/run-postgresql $(B)/log-postgresql '$(POSTGRESQL)' \
	  $(patsubst %,$(B)/tests/e2e/test_%,$(if $(filter all,$(TESTS)),$(TESTS_all),$(TESTS)))
# Tests this version against each release: a rolling upgrade and downgrade, and the state that each leaves
# for the other. RELEASED is built from the repository's history.
RELEASED := build/released
build-upgrade: ; @tests/tools/install-deps && JOBS=$(JOBS) tests/e2e/upgrade/build-released $(RELEASED) && \
	  $(MAKE) --no-print-directory -j$(JOBS) V=test all $(UPGRADES:$(B)/%=build/test/%)
test-upgrade: build-upgrade ; @$(MAKE) --no-print-directory V=test run-upgrade
run-upgrade:
	@tests/e2e/upgrade/run $(RELEASED) $(B)/log-upgrade $(UPGRADES)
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
run-mallocs: export ASSENT_TEST_JOBS := 6
run-mallocs: export ASSENT_TEST_SECONDS := 7200
run-mallocs:
	@echo "memory runs out: MS=$(MS) SEED=$$ASSENT_SEED"
	@tests/tools/run-tests $(B)/log-mallocs $(MALLOCS)
# TSan runs only the tests of threaded code: libtx's session thread, threads that share a client, participants,
# the log's writers and the drivers' name lookups. The e2e tests also run both daemons under TSan. The
# simulator is left out because TSan does not understand its fibers.
THREADED := $(patsubst %,$(B)/tests/e2e/test_%,deadlock service exec_all locks http mariadb participant business_names chunks threads) \
            $(patsubst %,$(B)/tests/unit/test_%,rpc rpc_batch rpc_secure commit agent_secure service_open service_jobs wal replog replog_raft)
build-tsan: ; @tests/tools/install-deps && $(MAKE) --no-print-directory -j$(JOBS) V=tsan all $(THREADED:$(B)/%=build/tsan/%)
tsan: build-tsan ; @$(MAKE) --no-print-directory V=tsan run-thread-tests
run-thread-tests:
	@tests/tools/run-tests $(B)/log $(THREADED)

# Branch coverage of the protocol's core by the unit tests and the simulator: see docs/contributing.md.
PURE := coordinator/leader/commit_fsm.c participant/agent/branch_fsm.c libtx/txn/branch.c \
        $(filter-out %/restore.c %/backup.c,$(wildcard coordinator/ledger/*.c)) \
        $(wildcard libtx/shared/protocol/*.c libtx/shared/net/handshake*.c libtx/shared/db/postgresql.c)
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
                $(patsubst %,$(B)/tests/e2e/test_%,commit search_path rm_pg rm_pg_resolve_staged resource pooler host_names large rm_mariadb rm_mariadb_recovery)
mutants: build-mutants ; @$(MAKE) --no-print-directory V=test run-mutants
build-mutants: deps ; @$(MAKE) --no-print-directory -j$(JOBS) V=test prepare-mutants
prepare-mutants: $(PROGRAMS) $(MUTANT_TESTS) $(B)/tests/tools/mutants/mistakes $(B)/tests/tools/mutants/first.o
run-mutants: export MUTANTS_COMPILE = $(CC) $(ALL_CFLAGS) -c
run-mutants: export MUTANTS_LINK = $(CC) $(ALL_LDFLAGS) -Wl,--strip-debug
run-mutants: export MUTANTS_UNIT_WRAPS = $(COUNTDOWN_WRAP:%=-Wl$(comma)--wrap=%)
run-mutants: export MUTANTS_SIM_WRAPS = $(SIM_WRAP:%=-Wl$(comma)--wrap=%)
run-mutants: export MUTANTS_LIBS = -lcmocka -lraft $(AGENT_LIBS)
run-mutants: export MUTANTS_SIM_LIBS = -lraft -lcjson $(MSG_LIBS)
run-mutants: ; @nice -n 10 tests/tools/mutants/run $(B)
$(B)/tests/tools/mutants/mistakes: $(call obj,tests/tools/mutants/mistakes.c tests/tools/mutants/tokens.c)
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^

# Static checks of C, shell scripts and man pages. tests/tools/lint/exceptions lists the false positives. A recursive
# make is needed because the flags come from packages that may have just been installed.
LINTED := $(sort $(shell find coordinator participant libtx examples tests -name '*.c'))
lint:
	@tests/tools/install-deps && tests/tools/install-deps lint
	@$(MAKE) --no-print-directory -j$(JOBS) V=test all
	@$(MAKE) --no-print-directory run-lint
run-lint:
	@CPPFLAGS='$(CPPFLAGS)' tests/tools/lint/check $(LINTED)

# Runs the parsers of external input, both daemons and their clients under valgrind. It detects reads of
# uninitialized memory, which the sanitizers miss.
MEMCHECKED := $(patsubst %,$(B)/tests/unit/test_%,handshake wire record ledger commit_fsm leader)
VALGRIND := valgrind -q --error-exitcode=9 --leak-check=full --show-leak-kinds=definite --errors-for-leak-kinds=definite \
            --child-silent-after-fork=yes
memcheck:
	@tests/tools/install-deps && tests/tools/install-deps memcheck
	@$(MAKE) --no-print-directory -j$(JOBS) V=test run-memcheck
run-memcheck: all $(MEMCHECKED) $(B)/tests/e2e/test_orderly
	@check() { echo "memcheck $$1"; shift; "$$@" >$(B)/memcheck.log 2>&1 || { cat $(B)/memcheck.log; exit 1; }; }; \
	for t in $(MEMCHECKED); do check $$t $(VALGRIND) $$t; done; \
	check $(B)/tests/e2e/test_orderly env ASSENT_UNDER="$(VALGRIND)" $(B)/tests/e2e/test_orderly

# The protocol as a model, checked with Spin: see tests/model/README.md.
model:
	@tests/tools/install-deps model && tests/model/check
model-full:
	@tests/tools/install-deps model && MODEL_SECONDS=3600 MODEL_MEMORY_MB=12000 tests/model/check --full

# Runs the main correctness checks and prints one result per line: see docs/guarantees.md.
proof: deps
	@tests/tools/install-deps model && $(call build,test,soak/soak) build/test/tests/demo/demo build/test/tests/sim/sim
	@tests/tools/prove

# The programs that demonstrate, stress and measure a whole system. The archive must be linked last.
HARNESSES := $(addprefix $(B)/tests/,demo/demo soak/soak $(addprefix bench/,failover recovery outage pause))
$(B)/tests/demo/demo: $(call obj,$(wildcard tests/demo/*.c) $(patsubst %,tests/bench/%.c,demo_bench delay distance footprint group)) $(B)/libtx/txbench/bench_stats.o
$(B)/tests/soak/soak: $(call obj,$(wildcard tests/soak/*.c))
$(B)/tests/bench/failover: $(call obj,$(wildcard tests/bench/failover*.c))
$(B)/tests/bench/recovery: $(B)/tests/bench/recovery.o $(B)/libtx/txbench/bench_stats.o
$(B)/tests/bench/outage: $(call obj,tests/bench/outage.c tests/bench/floor.c libtx/txbench/bench_cpu.c)
$(HARNESSES): $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $(filter %.o,$^) $(B)/tests/all.a $(AGENT_LIBS)

# Fuzzes all code that reads external input: make fuzz SECONDS=60 TARGET=wire FUZZ_JOBS=2 SEED=1
# This build also keeps the product free of clang's warnings.
SECONDS ?= 60
FUZZ_JOBS ?= 2
FUZZ_CC ?= clang
fuzzmake = tests/tools/install-deps fuzz && \
           $(MAKE) --no-print-directory -j$(JOBS) V=fuzz CC=$(FUZZ_CC) build/fuzz/fuzz
build-fuzz: ; @$(fuzzmake)
fuzz: build-fuzz ; @FUZZ_JOBS=$(FUZZ_JOBS) FUZZ_SEED=$(SEED) tests/fuzz/run $(SECONDS) $(TARGET)
# Adds the fuzzer's new useful inputs to the repository's corpus.
fuzz-corpus: build-fuzz ; @tests/fuzz/run --keep $(TARGET)
$(B)/fuzz: $(B)/tests/fuzz/libfuzzer.o $(FUZZ) $(B)/tests/product.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) $(FUZZ_WRAP:%=-Wl$(comma)--wrap=%) -fsanitize=fuzzer -o $@ $^ -lraft $(AGENT_LIBS)

# The simulator runs the product's objects on a simulated loop, network, disk and clock (tests/sim/README.md).
# It defines the functions of libuv and channel.c itself, and wraps the following ones.
SIM_WRAP := open openat close read write pread pwrite fsync fdatasync ftruncate flock fstat fstatat renameat unlinkat \
            fdopendir readdir closedir poll eventfd clock_gettime getrandom pthread_create pthread_join pthread_cond_wait \
            pthread_cond_timedwait pthread_cond_broadcast ledger_apply commit_fsm_step commit_fsm_vote commit_fsm_report \
            commit_fsm_report_direct branch_on branch_next wal_set_vote rpc_result rpc_start wal_recover \
            crash_point ledger_branch_status ledger_outcome staged_vote staged_resolve_branches commit_enter commit_apply_answer \
            commit_step_confirm branches_had_at_epoch pauses_delay backlog_find cycles_find lock_round_join \
            lineage_note_forgotten statements_exec branches_outdate_epochs routes_next
comma := ,
$(B)/tests/sim/sim: $(call obj,$(wildcard tests/sim/*.c)) $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) $(SIM_WRAP:%=-Wl$(comma)--wrap=%) -o $@ $(filter %.o,$^) $(B)/tests/all.a -lraft -lcjson $(MSG_LIBS)

# The build prints to stderr, so that the results can be redirected to a file.
build = $(MAKE) --no-print-directory -j$(JOBS) V=$(1) all build/$(1)/tests/$(2) >&2
# The demonstration lets an application die between its PREPAREs, so it runs the build that has crash points.
demo: deps
	@$(call build,test,demo/demo) && tests/tools/in-temporary build/test/tests/demo/demo
# Random faults under load: make soak MINUTES=10 SEED=1. More options: build/test/tests/soak/soak --help.
MINUTES ?= 1
soak: deps
	@$(call build,test,soak/soak)
	@build/test/tests/soak/soak --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) $(SOAK_ARGS)

# Runs the simulator: make sim MINUTES=2 SEED=1. sim-nightly runs for hours, from a seed based on the date.
sim: MINUTES := $(if $(filter command line environment,$(origin MINUTES)),$(MINUTES),2)
sim: deps
	@$(call build,test,sim/sim)
	@build/test/tests/sim/sim --minutes $(MINUTES) $(if $(SEED),--from $(SEED)) $(SIM_ARGS)
HOURS ?= 8
sim-nightly: deps
	@$(call build,test,sim/sim)
	@build/test/tests/sim/sim --sabotage all
	@build/test/tests/sim/sim --hours $(HOURS) --from $(or $(SEED),$(shell date +%Y%m%d000000)) $(SIM_ARGS)

released = $(call build,release,$(1)) && tests/tools/in-temporary build/release/tests/$(1)
run: deps ; @$(call released,demo/demo) --run
bench: deps ; @$(call released,demo/demo) --bench $(BENCH_ARGS)
bench-security: deps
	@$(call released,demo/demo) --bench --modes=clear,direct --base=clear $(BENCH_ARGS)
bench-deadlock: deps
	@$(call released,demo/demo) --bench --detection --modes=clear,direct --base=clear --clients=1,8 $(BENCH_ARGS)
# Compares Assent with Bitronix, a transaction manager that Debian packages.
bench-peers: deps
	@tests/tools/install-deps peers
	@$(call released,demo/demo) --bench --modes=floor,plain,journal,direct,remote,logged,parallel,peer --clients=1,2,4,8,16,32 \
	  --peer=tests/bench/peers/bitronix --peer_name=bitronix $(BENCH_ARGS)
# Plots the output of: make bench-peers BENCH_ARGS=--json=true > tests/bench/bench.json
RESULTS ?= tests/bench/bench.json
bench-plot:
	@tests/tools/install-deps plot
	@tests/bench/plot $(RESULTS) docs/bench.svg
# Measures how commit latency grows with the number of branches, on two servers.
bench-branches: deps
	@$(call released,demo/demo) --bench --on-databases 16 --modes=floor,direct --clients=1 --branches=2,4,8,16 \
	  --latency=commit $(BENCH_ARGS)
# Times each step of a transaction, and counts its messages and forced writes.
bench-profile: deps
	@$(call build,release,demo/demo) && for nodes in 1 3; do \
	  tests/tools/in-temporary build/release/tests/demo/demo --bench --on-nodes $$nodes --profile=true --branches=1,2 \
	  --modes=floor,plain,direct,logged,parallel $(BENCH_ARGS) || exit; done
bench-group: deps ; @$(call released,demo/demo) --group
bench-distance bench-footprint: bench-%: deps ; @$(call released,demo/demo) --$*
ROUNDS ?= 5
bench-etcd: deps
	@$(call build,release,demo/demo) && ROUNDS=$(ROUNDS) tests/tools/in-temporary tests/bench/etcd
bench-failover: deps ; @$(call released,bench/failover) $(BENCH_ARGS)
bench-recovery: deps ; @$(call released,bench/recovery) $(BENCH_ARGS)
bench-outage: deps ; @$(call released,bench/outage) $(BENCH_ARGS)

.PHONY: demo run soak sim sim-nightly fuzz fuzz-corpus bench bench-deadlock bench-security bench-peers bench-plot bench-branches \
        bench-profile bench-group bench-etcd bench-failover bench-recovery bench-outage build-tests build-test \
        build-asan build-tsan build-fuzz test asan tsan run-tests run-thread-tests test-postgresql run-postgresql \
        build-upgrade test-upgrade run-upgrade mallocs run-mallocs model model-full proof coverage run-coverage lint \
        run-lint memcheck run-memcheck bench-distance bench-footprint
