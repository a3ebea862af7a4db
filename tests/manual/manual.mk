# The manual's generated parts and its checks: see README.md here. Included by the Makefile.

manual: $(PROGRAMS)
	@tests/manual/generate $(B)

check-manual: deps
	@tests/lib/install-deps manual
	@$(MAKE) --no-print-directory -j$(JOBS) all
	@tests/manual/check $(B)

.PHONY: manual check-manual
