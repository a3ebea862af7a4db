# Fuzzing of all code that reads external input: see README.md here. Included by tests/tests.mk.

# The targets replace the network, the clock and the group by defining __wrap_NAME: see fuzz_net.h and fuzz_admin_group.h.
$(B)/fuzz $(B)/tests/unit/test_fuzz_corpus: ALL_LDFLAGS += $(call wraps,$(FUZZ))
$(B)/fuzz: $(B)/tests/fuzz/libfuzzer.o $(FUZZ) $(B)/tests/lib/mocks/memory_disk.o $(B)/tests/product.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -fsanitize=fuzzer -o $@ $^ $(RAFT_LIBS) $(AGENT_LIBS)

# This build also keeps the product free of clang's warnings.
FUZZ_CC ?= clang
build-fuzz:
	@tests/tools/install-deps fuzz
	@$(MAKE) --no-print-directory -j$(JOBS) V=fuzz CC=$(FUZZ_CC) build/fuzz/fuzz

# make fuzz SECONDS=60 TARGET=wire FUZZ_JOBS=2 SEED=1
SECONDS ?= 60
FUZZ_JOBS ?= 2
fuzz: build-fuzz ; @FUZZ_JOBS=$(FUZZ_JOBS) FUZZ_SEED=$(SEED) tests/fuzz/run $(SECONDS) $(TARGET)
# Adds the fuzzer's new useful inputs to the repository's corpus.
fuzz-corpus: build-fuzz ; @tests/fuzz/run --keep $(TARGET)

.PHONY: build-fuzz fuzz fuzz-corpus
