# The manual's generated parts and its checks: see README.md here. Included by the Makefile.

manual: $(PROGRAMS)
	@tests/tools/manual/generate $(B)

check-manual: deps
	@tests/tools/install-deps manual
	@$(MAKE) --no-print-directory -j$(JOBS) all
	@tests/tools/manual/check $(B)

.PHONY: manual check-manual
