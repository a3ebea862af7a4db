# The benchmark of named locks against etcd's, and the simulator's checks of locks. Included by the Makefile.

SIM_WRAP += ledger_lost_lock ledger_collect_locks ledger_apply_lock lock_ask_init lock_ask_undo resends_await \
            open_txns_begin_wait named_waits_claim

$(B)/tests/bench/bench_locks: $(call obj,tests/bench/bench_locks.c tests/bench/etcd_lock.c) $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ $(AGENT_LIBS)

LOCK_ROUNDS ?= 1000
bench-locks test-paused-owner: export ASSENT_ETCD := $(CURDIR)/build/etcd/usr/bin
bench-locks: deps
	@tests/bench/etcd --fetch && $(call released,bench/bench_locks) $(BENCH_ARGS)
test-paused-owner: deps
	@tests/bench/etcd --fetch && export LOCK_ROUNDS=$(LOCK_ROUNDS) && $(call released,e2e/test_lock_paused)

.PHONY: bench-locks test-paused-owner
