# The status page in a real browser, and the linter for its JavaScript. Included by the Makefile.
# SCREENSHOTS=DIR also saves pictures there, after LOAD_SECONDS of transfers for the plots.

NODE_MODULES := build/npm/node_modules

$(NODE_MODULES)/.package-lock.json: tests/e2e/page/package.json tests/e2e/page/package-lock.json
	$(Q)mkdir -p build/npm && cp $^ build/npm && cd build/npm && npm ci --ignore-scripts --no-audit --no-fund

$(B)/tests/e2e/page/scene: $(B)/tests/e2e/page/scene.o $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ -lcmocka $(AGENT_LIBS)

test-page: deps
	@tests/tools/install-deps page && $(MAKE) --no-print-directory -j$(JOBS) V=test run-page

run-page: export NODE_PATH := $(CURDIR)/$(NODE_MODULES)
run-page: $(PROGRAMS) $(B)/tests/e2e/page/scene $(NODE_MODULES)/.package-lock.json
	@$(NODE_MODULES)/.bin/eslint --max-warnings 0 --config tests/e2e/page/eslint.config.js coordinator/http tests/e2e/page
	@tests/tools/in-temporary node tests/e2e/page/test_page.js $(B)/tests/e2e/page/scene

.PHONY: test-page run-page
