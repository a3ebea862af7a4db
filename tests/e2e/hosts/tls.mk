# The test of examples/stunnel. Included by tests/tests.mk.

test-tls: deps
	@tests/tools/install-deps stunnel
	@+tests/tools/build-quietly -j$(JOBS) V=test binaries
	@PYTHON=$(PYTHON) tests/tools/in-temporary tests/e2e/hosts/run build/test tests/e2e/hosts/test_tls.py $(PYTEST_ARGS)
.PHONY: test-tls
