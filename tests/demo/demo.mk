# `make demo` and `make run`. Included by tests/tests.mk.

# Name the objects instead of taking all.a, so that a new user does not wait for the rest of the test library.
DEMO_LIB := load/keys load/transfer proxies/message_proxy proxies/sp world/deployment world/world \
            $(addprefix world/world_,assent client disk fault identity keys mariadb net postgresql process redis server template under)
$(B)/tests/demo/demo: $(call obj,$(wildcard tests/demo/*.c) $(DEMO_LIB:%=tests/lib/%.c)) $(CLIENT)
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ $(AGENT_LIBS)
# Build the demo's own code like a test program's: without optimization, and with the faster linker. The product's objects keep
# their flags, so that `make test` can reuse them.
$(B)/tests/demo/%.o: ALL_CFLAGS += -O0
$(B)/tests/demo/demo: ALL_LDFLAGS += $(FAST_LINKER)

build-demo: check-raft $(addprefix $(B)/,txcoordd txagentd txadmin tests/demo/demo)

# The demonstration lets an application die between its PREPAREs, so it runs the build that has crash points.
demo:
	@tests/tools/install-deps demo
	@+tests/tools/build-quietly -j$(JOBS) V=test build-demo
	@tests/tools/in-temporary build/test/tests/demo/demo
	@printf '\nTo write a program of your own, see docs/guide/quickstart.md.\nNext, try: make test\n'
run:
	@tests/tools/install-deps demo
	@+tests/tools/build-quietly -j$(JOBS) V=release binaries build-demo
	@tests/tools/in-temporary build/release/tests/demo/demo --run

.PHONY: build-demo demo run
