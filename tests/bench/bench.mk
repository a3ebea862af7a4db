# The benchmarks: make bench NAME=failover BENCH_ARGS=…. Included by tests/tests.mk.
#
# NAME selects the target bench-NAME. `make bench NAME=list` prints the text after each target's ##.

# Only the command line sets NAME, because some systems have one in the environment.
NAME := throughput
hash := \#
BENCHMARKS := $(shell sed -n 's/^bench-\([a-z]*\):.*$(hash)$(hash).*/\1/p' tests/bench/bench.mk)
list_benchmarks = awk -F ':.*$(hash)$(hash) ' '/^bench-/ && NF == 2 { printf "  %-11s %s\n", substr($$1, 7), $$2 }' tests/bench/bench.mk

ifeq ($(NAME),list)
bench: ; @$(list_benchmarks)
else ifeq ($(filter $(NAME),$(BENCHMARKS)),)
bench: ; @{ echo 'There is no benchmark "$(NAME)". NAME is one of:'; $(list_benchmarks); } >&2; exit 2
else
bench: bench-$(NAME)
endif

# The programs

BENCH_PROGRAMS := $(addprefix $(B)/tests/bench/,run_txbench decision_rate footprint failover lost_machine recovery outage pause \
                    bench_embed round_trips kept_outcomes history_cost fleet_cost fleet_agents bench_redis replay servers distance/delay)
$(BENCH_PROGRAMS): %: %.o $(B)/libtx/txbench/bench_stats.o $(B)/tests/all.a ; $(link_harness)
$(B)/tests/bench/failover: $(call obj,$(wildcard tests/bench/failover_*.c))
$(B)/tests/bench/outage: $(call obj,tests/bench/floor.c libtx/txbench/bench_cpu.c)
$(addprefix $(B)/tests/bench/,fleet_cost fleet_agents): $(call obj,tests/bench/fleet_load.c libtx/txbench/bench_cpu.c)
$(B)/tests/bench/bench_embed: $(B)/tests/bench/preparing_stock.o
$(B)/tests/bench/bench_embed: private AGENT_LIBS += $(SQLITE_LIBS)
$(B)/tests/bench/opening: $(B)/tests/bench/opening.o $(B)/libtx-core.so
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $< -L$(B) -ltx-core

# The page about speed; see README.md

# The runner calls make for the targets bench-for-*, so that it builds only what the selected paths need.
paths_env = MAKE='$(MAKE)' TEST_PYTHON=$(TEST_PYTHON) MYSQL_PREFIX=$(abspath $(MYSQL_PREFIX))
run_paths = $(paths_env) $(PYTHON) -B tests/bench/paths/main.py

bench-paths: ## every table of the page about speed; BENCH_ARGS=--help says how to select rows
	@$(run_paths) $(BENCH_ARGS)
bench-distance: ## every language against its baselines, with a slow network and disk
	@$(run_paths) --parts=distance $(BENCH_ARGS)
bench-saturated: ## the same with 32 clients and no delay
	@$(run_paths) --parts=saturated $(BENCH_ARGS)
hook_paths := node.{{pg,mysql2}{,_hook}.checkouts,pg.locals}_{2,200} go.{pgxpool{,_hook}.checkouts,pgx.locals}_{2,200}
bench-hooks: ## a checkout for each statement, with and without a tenant, beside the same code without a transaction
	@$(run_paths) --parts=saturated --paths=$$(bash -c 'echo $(hook_paths)' | tr ' ' ,) --loads=1,8 --rounds=7 \
	  --seconds=0.3 --warm-up=0.3 $(BENCH_ARGS)
bench-listeners: ## Spring's JMS listeners with small and large messages, beside local transactions and Narayana
	@$(run_paths) --parts=saturated --paths=java.postgresql.listener,java.postgresql.large_listener --loads=1,32 \
	  --seconds=0.8 $(BENCH_ARGS)
bench-machines: ## how long a lost machine makes a bystander wait, with and without the manual's recipe
	@$(run_paths) --parts=machines $(BENCH_ARGS)
bench-versions: ## every language beside another version of Assent; BENCH_ARGS is that checkout's folder
	@$(paths_env) tests/tools/in-temporary $(PYTHON) -B tests/bench/paths/versions.py $(BENCH_ARGS)
bench-features: python-tools ## TLS, the history, a standby, ordered commits and grants, each on and off in every language
	@$(paths_env) tests/tools/in-temporary $(TEST_PYTHON) -B tests/bench/paths/features.py $(BENCH_ARGS)

bench-for-all: python-tools
	@tests/tools/install-deps plot
	@$(MAKE) -j$(JOBS) V=release all $(addprefix build/release/tests/bench/,servers distance/delay run_txbench bench_redis replay failover lost_machine recovery)
bench-for-mysql: ; @tests/tools/install-deps mysql $(MYSQL) $(abspath $(MYSQL_PREFIX))
bench-for-java: ; @tests/tools/install-deps java && tests/bench/java/build build/bench/java
bench-for-node: node-tools ; @$(MAKE) -j$(JOBS) V=release node-files
bench-for-go: go-tools
	@set -- build/release && . tests/e2e/go/env.sh && go -C "$$GO_MODULE" vet "$$PWD"/tests/bench/go/*.go && \
	  go -C "$$GO_MODULE" build -o "$$PWD/build/bench/go" "$$PWD"/tests/bench/go/*.go

# Measurements with txbench

txbench = $(call released,bench/run_txbench)

bench-throughput: deps ## what atomicity costs (the default)
	@$(txbench) $(BENCH_ARGS)
bench-profile: deps ## the steps, messages and forced writes of one transaction
	@$(call build,release,bench/run_txbench) && for nodes in 1 3; do \
	  tests/tools/in-temporary build/release/tests/bench/run_txbench --on-nodes $$nodes --profile=true --branches=1,2 \
	  --modes=floor,plain,direct,logged,parallel $(BENCH_ARGS) || exit; done

# Measurements with programs of their own

bench-embed: deps ## a participant on SQLite at a distance, with libtx's journal and with its own prepare
	@$(call build,release,bench/bench_embed build/release/tests/bench/distance/delay) && tests/tools/in-temporary \
	  tests/bench/distance/run $(addprefix build/release/tests/bench/,distance/delay bench_embed) $(BENCH_ARGS)
ROUNDS ?= 5
bench-group: deps ## decisions per second of one and three coordinators, without databases; ROUNDS=5
	@$(call build,release,bench/decision_rate) && ROUNDS=$(ROUNDS) tests/bench/decisions
bench-history: deps ## what the history costs the coordinators, and how fast txadmin searches it
	@$(call released,bench/history_cost) search
	@tests/tools/in-temporary build/release/tests/bench/history_cost rates | tests/bench/ratios history none
bench-failover: deps ## how long each kind of crash makes a bystander wait
	@$(call released,bench/failover) $(BENCH_ARGS)
bench-tls: deps ## a transfer in C and a client's opening beside another version, whose checkout is BENCH_ARGS; ROUNDS=5
	@test -f '$(BENCH_ARGS)/Makefile' || { echo 'Set BENCH_ARGS to another checkout; make one with git worktree add.' >&2; false; }
	@$(MAKE) -s -C '$(BENCH_ARGS)' binaries build/release/tests/bench/servers
	@$(call build,release,bench/servers build/release/tests/bench/opening) && \
	  ROUNDS=$(ROUNDS) tests/tools/in-temporary tests/bench/tls '$(BENCH_ARGS)'
bench-sites: deps ## a transfer and a failover with round trips of 2, 20 and 100 ms
	@$(call build,release,bench/servers build/release/tests/bench/distance/delay) && \
	  tests/tools/in-temporary tests/bench/sites build/release
bench-recovery: deps ## how fast an agent resolves branches in doubt
	@$(call released,bench/recovery) $(BENCH_ARGS)
bench-outage: deps ## how an agent catches up after a long outage
	@$(call released,bench/outage) $(BENCH_ARGS)
bench-pause: deps ## how long restore points and snapshots pause commits
	@$(call released,bench/pause) $(BENCH_ARGS)
bench-script: deps ## 100,000 statements with txadmin exec, beside psql; ROUNDS=3 of three minutes each
	@$(call released,bench/servers) 1 bank_a tests/bench/script 'no delay'
	@$(call build,release,bench/distance/delay) && ROUND_TRIP_US=1000 tests/tools/in-temporary tests/bench/distance/run \
	  $(addprefix build/release/tests/bench/,distance/delay servers) 1 bank_a tests/bench/script 'round trip of 1 ms'
bench-trips: deps ## the round trips of a commit on each network path
	@$(call released,bench/round_trips)
bench-outcomes: deps ## what operators' requests cost the leader beside 500,000 kept outcomes
	@$(call build,release,bench/kept_outcomes) && tests/bench/outcomes build/release
bench-fleet: deps ## the idle cost and a commit's cost with 10, 100 and 300 databases
	@$(call released,bench/fleet_cost) $(BENCH_ARGS)
bench-agents: deps bench-for-mysql ## what the agents cost 60 databases
	@export ASSENT_MYSQL_PREFIX=$(abspath $(MYSQL_PREFIX)) && $(call released,bench/fleet_agents) $(BENCH_ARGS)
bench-footprint: deps ## the memory, disk and connections of each program
	@$(call released,bench/footprint)

.PHONY: bench $(BENCHMARKS:%=bench-%) $(addprefix bench-for-,all mysql java node go)
