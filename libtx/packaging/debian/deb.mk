# Debian packages: see docs/packages.md. Included by the Makefile.

deb: deps
	@tests/lib/install-deps deb
	@libtx/packaging/debian/build-packages build/deb

test-deb: deb
	@tests/lib/install-deps test-deb
	@tests/deb/run $(STEPS)

.PHONY: deb test-deb
