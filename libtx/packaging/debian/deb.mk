# Debian packages: see docs/install.md. Included by the Makefile.

deb: deps
	@tests/tools/install-deps deb
	@libtx/packaging/debian/build-packages build/deb

test-deb: deb
	@tests/tools/install-deps test-deb
	@tests/e2e/packages/run $(STEPS)

.PHONY: deb test-deb
