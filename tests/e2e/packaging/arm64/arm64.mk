# `make test-arm64`. Included by tests/tests.mk. PARTS selects parts of arm64/run, and T= the programs of its part `unit`.

ARM64_MIXED := $(B)/tests/e2e/packaging/arm64/mixed_group
$(ARM64_MIXED): %: %.o $(B)/tests/lib/test_e2e.o $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) $(FAST_LINKER) -o $@ $^ -lcmocka $(RAFT_LIBS) $(AGENT_LIBS)

test-arm64: deps
	@tests/tools/install-deps arm64 $(CURDIR)/build/arm64/root
	@JOBS=$(JOBS) VERSION=$(VERSION) T='$(T)' tests/tools/in-temporary tests/e2e/packaging/arm64/run
.PHONY: test-arm64
