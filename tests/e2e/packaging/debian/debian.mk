# The README's commands in a fresh clone on a minimal Debian. They need root. STEPS='demo test' selects some.
test-debian-12 test-debian-13: test-debian-%:
	@tests/e2e/packaging/debian/run $* $(STEPS)

.PHONY: test-debian-12 test-debian-13
