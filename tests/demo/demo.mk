# `make demo` and `make run`. Included by tests/tests.mk.

$(B)/tests/demo/demo: $(call obj,$(wildcard tests/demo/*.c)) $(B)/tests/all.a ; $(link_harness)

# The demonstration lets an application die between its PREPAREs, so it runs the build that has crash points.
demo:
	@tests/tools/install-deps demo
	@$(call build,test,demo/demo) && tests/tools/in-temporary build/test/tests/demo/demo
run: ; @tests/tools/install-deps demo && $(call released,demo/demo) --run

.PHONY: demo run
