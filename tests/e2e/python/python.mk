# The Python package's tests and benchmark. Included by the Makefile.

PYTHON_PROGRAMS := $(B)/tests/e2e/python/stage $(B)/tests/bench/python/twin
$(PYTHON_PROGRAMS): %: %.o $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ $(AGENT_LIBS)

build-python: all $(PYTHON_PROGRAMS)
python_run = tests/tools/install-deps python && $(MAKE) --no-print-directory -j$(JOBS) V=$(1) build-python >&2 && \
             PYTHON=$(PYTHON) tests/tools/in-temporary tests/e2e/python/run build/$(1)

test-python: deps ; @$(call python_run,test) test $(PYTEST_ARGS)
bench-python: deps ; @$(call python_run,release) bench $(BENCH_ARGS)

.PHONY: build-python test-python bench-python
