# The suites with real servers that `make test` leaves out, because they need more software. Included by tests/tests.mk.

# $(call tests_in,FOLDER[,EXCEPT]) names the programs in a folder of tests/e2e, so that a new one needs no entry here.
tests_in = $(filter-out $(2),$(patsubst tests/e2e/$(1)/test_%.c,%,$(wildcard tests/e2e/$(1)/test_*.c)))

# Other versions of PostgreSQL

# Runs the tests that depend on PostgreSQL's version against other versions. By default they cover direct
# branches, the agent's driver and its cache, the set-up without a superuser, and lost answers. TESTS=all runs every program
# in tests/e2e/postgresql, and the others in which the version may matter.
POSTGRESQL ?= 13 16 17 18
TESTS ?= commit one_phase_direct rm_pg managed hidden_wal statement_cache routines access
TESTS_all := $(call tests_in,postgresql) deadlock standby point_in_time one_phase one_phase_direct parallel_commit \
             connection_reuse search_path commit statements exec_all resource refusals crash outages recovery roles tls bench \
             heuristic access marker
VERSIONED := $(patsubst %,$(B)/tests/e2e/test_%,$(if $(filter all,$(TESTS)),$(TESTS_all),$(TESTS)))
test-postgresql: deps
	@$(MAKE) --no-print-directory -j$(JOBS) V=test all $(VERSIONED:$(B)/%=build/test/%)
	@$(MAKE) --no-print-directory V=test run-postgresql
run-postgresql:
	@tests/tools/run-postgresql $(B)/log-postgresql '$(POSTGRESQL)' $(VERSIONED)

# Runs the main tests of commits, crashes and failover on an imitation of a managed server that hides its WAL.
TESTS_managed := admin/test_removal commit/protocol/test_commit.c commit/client/test_run.c commit/protocol/test_one_phase \
                 commit/agents/test_agent_jobs commit/protocol/test_parallel_commit \
                 recovery/test_crash recovery/test_heuristic recovery/test_standby recovery/test_lineage
.PHONY: test-managed
test-managed:
	@ASSENT_HOSTING=hidden-wal $(MAKE) --no-print-directory test T='$(TESTS_managed)'

# MySQL

# Runs tests with MySQL in MariaDB's place: every program in tests/e2e/mysql and tests/e2e/mariadb, and those below.
# NAME:PATTERN runs only the matching cases. The server comes from conda-forge, and is installed in MYSQL_PREFIX once.
MYSQL ?= 8.4
MYSQL_PREFIX ?= build/mysql-$(MYSQL)
MYSQL_TESTS := $(call tests_in,mysql) $(call tests_in,mariadb,mariadb_agent_binlog mariadb_proof) mariadb_agent_binlog:test_one_phase*
MYSQL_TESTS += setup removal:*mysql dev:*each* settings:test_urls* tls:test_m* keepalive_notes agent_idle old_receipts
MYSQL_TESTS += sick_direct point_in_time tx_snapshot deadlock:test_through_* lock_waits:*_stale_tables* alarms:test_frozen_*
MYSQL_TESTS += drivers:*_mariadb.* remote_requests watched_writes call_waits run run_reconnect leftovers:*_xa_*
MYSQL_TESTS += agent_jobs:*mariadb* old_image:*mariadb* old_image:*locked* lost_cancel:*mariadb*
MYSQL_TESTS += witness_table:*_databas* witness_refused:*mariadb* witness_writes:*mariadb*
MYSQL_TESTS += soak access right_server calls commit_order outage_cause:test_s*ver*
# Here mysqlclient has Oracle's library, and runs the shared scenarios.
MYSQL_PYTEST_ARGS := \
  -k '(mysql or maria or bank_m or django_requests or django_join) and not (test_scenario and not mysqlclient or without_an_answer)'
MYSQL_VENV := build/venv/mysql-$(MYSQL)
mysql_venv = MYSQLCLIENT_CFLAGS='-I$(1)/include/mysql' MYSQLCLIENT_LDFLAGS='-L$(1)/lib -Wl,-rpath,$(1)/lib -lmysqlclient' \
             tests/tools/install-deps venv $(MYSQL_VENV) tests/e2e/python/requirements.txt
MYSQL_PROGRAMS = $(foreach t,$(MYSQL_TESTS),build/test/tests/e2e/test_$(firstword $(subst :, ,$(t))))
# PARTS=c or PARTS=python runs only that half.
mysql_part = $(if $(filter $(1),$(or $(PARTS),$(1))),$(2))
build-mysql: deps
	$(if $(filter-out c python,$(PARTS)),$(error PARTS takes: c python))
	@tests/tools/install-deps mysql $(MYSQL) $(abspath $(MYSQL_PREFIX))
	@$(call mysql_part,python,$(call mysql_venv,$(abspath $(MYSQL_PREFIX))))
	@$(MAKE) --no-print-directory -j$(JOBS) V=test build-stage $(call mysql_part,c,build/test/tests/soak/soak $(MYSQL_PROGRAMS))
test-mysql: build-mysql
	@tests/tools/in-temporary tests/tools/run-mysql build/test $(MYSQL_PREFIX) \
	  $(abspath $(MYSQL_VENV))/bin/python "$(call mysql_part,python,$(MYSQL_PYTEST_ARGS))" \
	  $(call mysql_part,c,$(MYSQL_TESTS:%='build/test/tests/e2e/test_%'))

# A group with a round trip of 220 ms. It needs root or user namespaces.
test-distant: deps
	@+$(call build,test,bench/servers build/test/tests/bench/distance/delay)
	@tests/tools/in-temporary tests/e2e/group/distant build/test

# Each binding with an authority's certificates, beside its driver's own TLS.
test-with-authority: export STAGE_WITH_AUTHORITY := 1
test-with-authority:
	@$(MAKE) --no-print-directory test-python PARTS=tests \
	  PYTEST_ARGS='$(addprefix tests/e2e/python/test_,tls.py fork.py install.py::test_a_transfer_from_the_wheel)'
	@$(MAKE) --no-print-directory test-node PARTS=tests ARGS=tls
	@$(MAKE) --no-print-directory test-go PARTS=tests ARGS='-run TestTLS'
	@$(MAKE) --no-print-directory test-java PARTS=tests ARGS=TlsTest
.PHONY: test-distant test-with-authority

# Valkey

# Runs the programs in tests/e2e/redis with Valkey in Redis's place. The server comes from conda-forge, and is installed in
# VALKEY_PREFIX once.
VALKEY ?= 9
VALKEY_PREFIX ?= build/valkey-$(VALKEY)
VALKEY_PROGRAMS := $(addprefix build/test/tests/e2e/test_,$(call tests_in,redis))
build-valkey: deps
	@tests/tools/install-deps valkey $(VALKEY) $(abspath $(VALKEY_PREFIX))
	@$(MAKE) --no-print-directory -j$(JOBS) V=test all $(VALKEY_PROGRAMS)
test-valkey: build-valkey
	@tests/tools/in-temporary tests/tools/run-valkey build/test/log-valkey $(VALKEY_PREFIX) $(VALKEY_PROGRAMS)

# Lost machines

# Runs every case of test_lost_machines, of which `make test-long` runs one. Each pattern's cases run beside the others'.
LOST_MACHINES := $(foreach kind,postgresql mariadb mysql,$(kind).lost_* $(kind).keeps_*) only_postgresql.*
test-lost-machines: deps
	@tests/tools/install-deps mysql $(MYSQL) $(abspath $(MYSQL_PREFIX)) && $(call build,test,e2e/test_lost_machines)
	@ASSENT_LOST_MACHINES=all tests/tools/with-mysql $(MYSQL_PREFIX) \
	  tests/tools/run-tests build/test/log-lost-machines $(LOST_MACHINES:%='build/test/tests/e2e/test_lost_machines:%')
.PHONY: test-lost-machines

# Sick databases

# Runs every cell of test_sick_database, of which `make test-long` runs four, and test_host_lists.
SICK_V ?= test
SICK_RUNS := $(foreach kind,mysql mariadb postgresql redis,sick_database:$(kind).*) host_lists
test-sick-databases: deps
	@tests/tools/install-deps && tests/tools/install-deps mysql $(MYSQL) $(abspath $(MYSQL_PREFIX))
	@+tests/tools/build-quietly -j$(JOBS) V=$(SICK_V) programs $(addprefix build/$(SICK_V)/tests/e2e/test_,sick_database host_lists)
	@ASSENT_SICK=all tests/tools/with-mysql $(MYSQL_PREFIX) \
	  tests/tools/run-tests build/$(SICK_V)/log-sick-databases $(SICK_RUNS:%='build/$(SICK_V)/tests/e2e/test_%')
.PHONY: test-sick-databases

# Patroni

test-patroni: deps
	@tests/tools/install-deps patroni && tests/bench/etcd --fetch
	@+tests/tools/build-quietly -j$(JOBS) V=test programs build/test/tests/e2e/test_patroni
	@ASSENT_ETCD=$(abspath build/etcd/usr/bin) tests/tools/run-tests build/test/log-patroni build/test/tests/e2e/test_patroni
.PHONY: test-patroni

# A restore of 300 databases

test-many-databases: deps
	@tests/tools/install-deps test && $(call build,test,e2e/test_many_databases)
	@tests/tools/run-tests build/test/log-many-databases build/test/tests/e2e/test_many_databases
.PHONY: test-many-databases

# examples/crash_test.py

# Faulty copies of stock.c. Without its SQLite transaction, it stores the changes and the position in two writes.
STOCK_FAULT_two_writes := s/execute\(db, "(BEGIN|COMMIT)", NULL, e\)/0/
# Each change of a batch undoes the one before.
STOCK_FAULT_last_change := s/while .*tx_changes_next.*/execute(db, "SAVEPOINT s", NULL, e); & \
  execute(db, "ROLLBACK TO s", NULL, e);/
# Each change is a write of its own, with the position of the whole batch.
STOCK_FAULT_split_batch := s/return fail.*not in the table stock.*/& \
  execute(db, "REPLACE INTO applied VALUES (1, ?1)", \&position, e); sqlite3_exec(db, "COMMIT; BEGIN", 0, 0, 0);/
FAULTY_STOCKS := $(addprefix tests/e2e/recovery/stock_,two_writes last_change split_batch)
$(addprefix $(B)/,$(FAULTY_STOCKS)): $(B)/tests/e2e/recovery/stock_%: examples/stock.c $(B)/libtx.a
	$(say) CC $@
	$(Q)mkdir -p $(@D) && sed -E '$(STOCK_FAULT_$*)' $< > $@.c
	$(Q)$(CC) -Ilibtx $(ALL_LDFLAGS) -o $@ $@.c $(B)/libtx.a $(TX_LIBS) $(SQLITE_LIBS)

test-store-crashes: deps
	@tests/tools/install-deps && tests/tools/install-deps store-crashes
	@+tests/tools/build-quietly -j$(JOBS) V=test programs \
	  $(addprefix build/test/,$(FAULTY_STOCKS) $(addprefix examples/,stock buy participant withdraw))
	@PYTHON=$(PYTHON) tests/tools/in-temporary tests/tools/run-pytest tests/e2e/recovery/test_store_crashes.py $(PYTEST_ARGS)
.PHONY: test-store-crashes

# A group from txadmin setup, on test hosts

test-setup-group: deps
	@tests/tools/install-deps setup-group
	@+tests/tools/build-quietly -j$(JOBS) V=test binaries
	@PYTHON=$(PYTHON) tests/tools/in-temporary tests/e2e/hosts/run build/test tests/e2e/hosts/test_setup_group.py \
		tests/e2e/hosts/test_grow_by_hand.py tests/e2e/hosts/test_repeat_setup.py tests/e2e/hosts/test_lost_majority.py \
		$(PYTEST_ARGS)
test-replace: deps
	@tests/tools/install-deps setup-group
	@+tests/tools/build-quietly -j$(JOBS) V=test binaries
	@PYTHON=$(PYTHON) tests/tools/in-temporary tests/e2e/hosts/run build/test tests/e2e/hosts/test_replace.py \
		tests/e2e/hosts/test_setup_tls.py $(PYTEST_ARGS)
.PHONY: test-setup-group test-replace

# What the tests of every language need

$(B)/tests/e2e/stage/stage: %: %.o $(B)/tests/all.a ; $(link_harness)
build-stage: all $(B)/tests/e2e/stage/stage $(B)/tests/e2e/test_drivers
# The same without the shared scenarios and the libraries.
build-small-stage: deps
	@$(MAKE) --no-print-directory -s -j$(JOBS) V=test programs $(addprefix build/test/,examples/service tests/e2e/stage/stage)

# The Python package

# The checks that need neither a build nor a server.
lint-python:
	@tests/tools/install-deps venv build/venv/lint tests/tools/lint/python/requirements.txt
	@PYTHON=$(CURDIR)/build/venv/lint/bin/python tests/tools/run-pytest tests/tools/lint/python $(PYTEST_ARGS)

# The Python in PATH, with the drivers and frameworks of python/requirements.txt.
TEST_PYTHON := $(CURDIR)/build/venv/tests/bin/python
python-tools: deps
	@tests/tools/install-deps venv build/venv/tests tests/e2e/python/requirements.txt && tests/tools/install-deps python

# PARTS='tests frameworks' runs only these parts of python/parts.py.
test-python: python-tools
	@$(MAKE) --no-print-directory -j$(JOBS) V=test build-stage >&2
	@PYTHON=$(TEST_PYTHON) PYTHON_PARTS='$(PARTS)' tests/tools/in-temporary tests/e2e/python/run build/test $(PYTEST_ARGS)
.PHONY: lint-python python-tools test-python

# The programs of rules/README.md, in C and all four bindings.
test-rules: ; @tests/e2e/rules/run
$(B)/tests/e2e/rules/rules_adapter: %: %.o $(B)/tests/all.a ; $(link_harness)
test-rules-c: deps
	@$(MAKE) --no-print-directory -s -j$(JOBS) V=test programs $(addprefix build/test/tests/e2e/,stage/stage rules/rules_adapter)
	@tests/tools/in-temporary tests/e2e/rules/run-c
.PHONY: test-rules test-rules-c

# The npm package and the Go module

node_modules/.package-lock.json: package.json package-lock.json
	$(Q)npm ci --ignore-scripts --no-audit --no-fund --prefer-offline >&2
node-tools: ; @tests/tools/install-deps node && $(MAKE) --no-print-directory -s node_modules/.package-lock.json
go-tools: ; @tests/tools/install-deps go

build-node: deps node-tools ; @$(MAKE) --no-print-directory -j$(JOBS) V=test build-stage node-files
build-go: deps go-tools ; @$(MAKE) --no-print-directory -j$(JOBS) V=test build-stage

# All JavaScript and TypeScript. The tests' types come from the built package.
lint-node: deps node-tools
	@$(MAKE) --no-print-directory -j$(JOBS) V=test node-files lint-page
	@node_modules/.bin/tsc --project tests/e2e/node
	@node_modules/.bin/eslint --max-warnings 0 --config tests/e2e/node/eslint.config.js \
	  libtx/node examples/node examples/services tests/e2e/node tests/bench/node

# PARTS='tests mysql' runs only these parts, and ARGS goes to the language's test runner. The scripts describe both.
test-node test-go: test-%: build-%
	@MYSQL=$(MYSQL) MYSQL_PREFIX=$(abspath $(MYSQL_PREFIX)) PARTS='$(PARTS)' tests/tools/in-temporary tests/e2e/$*/run $(ARGS)

# The npm package under the ORMs and the job queue of node/libraries/package.json.
# The packages are installed outside of tests/, where the linters would find them.
# Otherwise Prisma would report its use, and download an engine that only migrations need.
OFFLINE_PRISMA := CHECKPOINT_DISABLE=1 PRISMA_SCHEMA_ENGINE_BINARY=/bin/false node_modules/.bin/prisma
build/node-libraries/node_modules/.package-lock.json: $(addprefix tests/e2e/node/libraries/,package.json package-lock.json schema.prisma)
	$(Q)mkdir -p build/node-libraries && cp $^ build/node-libraries && cd build/node-libraries && \
	  npm ci --ignore-scripts --no-audit --no-fund --prefer-offline >&2 && \
	  { $(OFFLINE_PRISMA) generate >&2 || { rm $(abspath $@); false; }; }
build-node-libraries: build-node
	@$(MAKE) --no-print-directory -s build/node-libraries/node_modules/.package-lock.json
	@ln -sfn ../../.. build/node-libraries/node_modules/assent
	@ln -sfn ../../../../build/node-libraries/node_modules tests/e2e/node/libraries/node_modules
test-node-libraries: build-node-libraries
	@MYSQL=$(MYSQL) MYSQL_PREFIX=$(abspath $(MYSQL_PREFIX)) PARTS='$(PARTS)' \
	  tests/tools/in-temporary tests/e2e/node/libraries/run $(ARGS)

# The Go module under the ORMs and the job queue of go/libraries/go.mod.
test-go-libraries: build-go
	@MYSQL=$(MYSQL) MYSQL_PREFIX=$(abspath $(MYSQL_PREFIX)) PARTS='$(PARTS)' \
	  tests/tools/in-temporary tests/e2e/go/libraries/run $(ARGS)

# The jars. java/run describes the parts and the variables.

# Checkstyle on all Java files, and the compiler's warnings on the jars' source.
lint-java:
	@tests/tools/install-deps java
	@PARTS=lint tests/tools/in-temporary tests/e2e/java/run
# With ARGS only the test classes run, and they need fewer programs.
build-java: deps
	@tests/tools/install-deps java
	@$(MAKE) --no-print-directory -s -j$(JOBS) V=test jar-files \
	  $(if $(ARGS),programs $(addprefix build/test/,libtx.so examples/service tests/e2e/stage/stage),build-stage)
test-java: build-java
	@MYSQL=$(MYSQL) MYSQL_PREFIX=$(abspath $(MYSQL_PREFIX)) PARTS='$(PARTS)' \
	  tests/tools/in-temporary tests/e2e/java/run $(ARGS)

# One transaction through all four languages: examples/services

SHOP := tests/e2e/services
$(B)/examples/services/billing: TX_LIBS += -lmicrohttpd
$(B)/$(SHOP)/chain: $(B)/tests/lib/test_e2e.o
$(B)/$(SHOP)/chain: AGENT_LIBS += -lcmocka
$(B)/$(SHOP)/chain $(B)/$(SHOP)/demo: %: %.o $(B)/$(SHOP)/shop.o $(B)/tests/all.a ; $(link_harness)
build-services: python-tools node-tools go-tools
	@$(MAKE) --no-print-directory -j$(JOBS) V=test build-stage node-files \
	  $(addprefix build/test/,examples/services/billing $(SHOP)/chain $(SHOP)/demo) >&2
test-services demo-services: %-services: build-services
	@PYTHON=$(TEST_PYTHON) MYSQL=$(MYSQL) MYSQL_PREFIX=$(abspath $(MYSQL_PREFIX)) PARTS='$(PARTS)' \
	  tests/tools/in-temporary $(SHOP)/run $*

# The status page, the alert rules and the dashboard

$(B)/tests/e2e/admin/test_prometheus: $(B)/tests/lib/test_e2e.o
$(B)/tests/e2e/page/scene $(B)/tests/e2e/admin/test_prometheus: %: %.o $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $(filter %.o,$^) $(B)/tests/all.a -lcmocka $(AGENT_LIBS)

NODE_MODULES := build/npm/node_modules
$(NODE_MODULES)/.package-lock.json: tests/e2e/page/package.json tests/e2e/page/package-lock.json
	$(Q)mkdir -p build/npm && cp $^ build/npm && cd build/npm && npm ci --ignore-scripts --no-audit --no-fund

# Opens the page in a real browser. SCREENSHOTS=DIR also saves pictures there, after LOAD_SECONDS of transfers for the plots.
test-page: deps
	@tests/tools/install-deps page && $(MAKE) --no-print-directory -j$(JOBS) V=test run-page
# Takes the picture for the manual and the README.
page-picture: deps
	@tests/tools/install-deps page && $(MAKE) --no-print-directory -j$(JOBS) V=test run-page-picture
.PHONY: page-picture run-page-picture
run-page run-page-picture lint-page: export NODE_PATH := $(CURDIR)/$(NODE_MODULES)
run-page run-page-picture: $(PROGRAMS) $(B)/tests/e2e/page/scene $(NODE_MODULES)/.package-lock.json
run-page-picture:
	@tests/tools/in-temporary node tests/e2e/page/picture.js $(B)/tests/e2e/page/scene docs/operations/status-page.png
run-page:
	@tests/tools/in-temporary node tests/e2e/page/test_page.js $(B)/tests/e2e/page/scene
lint-page: $(NODE_MODULES)/.package-lock.json
	@$(NODE_MODULES)/.bin/eslint --max-warnings 0 --config tests/e2e/page/eslint.config.js coordinator/http docs/tools tests/e2e/page

test-monitoring: deps
	@tests/tools/install-deps monitoring && $(call build,test,e2e/admin/test_prometheus)
	@promtool check config --syntax-only examples/monitoring/prometheus.yml
	@promtool check rules --lint-fatal examples/monitoring/alerts.yml
	@promtool test rules tests/e2e/admin/*alerts_test.yml
	@tests/tools/run-tests build/test/log-monitoring build/test/tests/e2e/admin/test_prometheus

# The Helm chart, without a cluster

HELM_DIR ?= build/helm
chart-tools: ; @tests/tools/install-deps chart $(abspath $(HELM_DIR))
test-chart: deps chart-tools
	@$(MAKE) --no-print-directory -j$(JOBS) V=test all >&2
	@ASSENT_BUILD=$(CURDIR)/build/test HELM=$(abspath $(HELM_DIR))/bin/helm \
	  tests/tools/in-temporary timeout 900 tests/tools/run-pytest tests/e2e/packaging/chart $(PYTEST_ARGS)

# A lock's owner that sleeps beyond its lease, with etcd as the control

LOCK_ROUNDS ?= 1000
test-paused-owner: export ASSENT_ETCD := $(CURDIR)/build/etcd/usr/bin
test-paused-owner: deps
	@tests/bench/etcd --fetch && export LOCK_ROUNDS=$(LOCK_ROUNDS) && $(call released,e2e/test_lock_paused)

# libtx-core on musl and on arm64

test-platforms: build-small-stage
	@tests/tools/install-deps node && tests/tools/install-deps java
	@tests/tools/install-deps platforms $(CURDIR)/build/platforms/libraries-arm64
	@JOBS=$(JOBS) PYTHON=$(PYTHON) tests/tools/in-temporary tests/e2e/packaging/platforms/run $(PYTEST_ARGS)

# The build with a newer compiler, without the system's libraft, and on other distributions

test-toolchain: deps
	@tests/tools/install-deps test-toolchain
	@+tests/tools/build-quietly -j$(JOBS) V=test build/test/txcoordd
	@PYTHON=$(PYTHON) tests/tools/in-temporary tests/tools/run-pytest tests/e2e/packaging/toolchain $(PYTEST_ARGS)
.PHONY: test-toolchain

# The quick start, word for word. LANGUAGES='go java' selects pages.

test-quickstart: deps ; @tests/e2e/quickstart/run $(LANGUAGES)
.PHONY: test-quickstart

# The Debian packages: see packaging/packages/README.md

# It builds them again only if the commit or a file has changed, so that several runs with STEPS share one build.
test-deb: deps
	@state=$$(git rev-parse HEAD && git diff HEAD | cksum && git ls-files -oz --exclude-standard | xargs -0r cksum) && \
	  if [ "$$state" != "$$(cat build/deb/source/built-from 2>/dev/null)" ]; then \
	    $(MAKE) --no-print-directory deb && echo "$$state" >build/deb/source/built-from; fi
	@tests/tools/install-deps test-deb
	@tests/e2e/packaging/packages/run $(STEPS)

# The release files. `make -o dist test-dist` checks those that are there. It needs root.

test-dist: dist build-small-stage node-tools python-tools
	@PYTHON=$(TEST_PYTHON) HELM_DIR=$(abspath $(HELM_DIR)) MYSQL=$(MYSQL) MYSQL_PREFIX=$(abspath $(MYSQL_PREFIX)) \
	  tests/tools/in-temporary tests/e2e/packaging/dist/run

# The container image. Without BASE, the base image is made from Debian's packages, so nothing is pulled.

test-image: deps
	@tests/tools/install-deps image && tests/tools/install-deps test-image
	@base=$(or $(BASE),$$(libtx/packaging/image/base)) && $(MAKE) --no-print-directory image BASE="$$base"
	@tests/e2e/packaging/image/run build/image/assent.tar

# The chart on a real Kubernetes: see packaging/kubernetes/README.md

test-kubernetes: ; @tests/e2e/packaging/kubernetes/run $(STEPS)

.PHONY: test-kubernetes build-valkey test-valkey build-stage node-tools go-tools build-node build-go test-node test-go
.PHONY: lint-node lint-page lint-java build-small-stage test-platforms test-dist
.PHONY: build-node-libraries test-node-libraries build-services test-services demo-services
.PHONY: build-java test-java test-go-libraries
.PHONY: test-postgresql run-postgresql build-mysql test-mysql
.PHONY: test-page run-page test-monitoring chart-tools test-chart test-paused-owner test-deb test-image
