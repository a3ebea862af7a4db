# Builds and installs the manual. The Makefile includes this file and provides its variables.

MAN_PAGES := $(patsubst docs/reference/%.md,$(B)/man/%.3,$(wildcard docs/reference/libtx*.md)) \
             $(PROGRAMS:$(B)/%=$(B)/man/%.8)

# Only `make install` insists on lowdown.
all: $(if $(shell command -v lowdown),man)
man: $(MAN_PAGES)

define man_page
$(say) MAN $@
$(Q)mkdir -p $(@D) && docs/tools/man-page $< $(VERSION) > $@.new && mv $@.new $@
endef
$(B)/man/%.3: docs/reference/%.md docs/tools/man-page Makefile ; $(man_page)
$(B)/man/%.8: docs/reference/%.md docs/tools/man-page Makefile ; $(man_page)

# The languages whose API reference the site gets. Each needs its toolchain and its package registry.
API ?= python node go java
site:
	@docs/tools/api/generate $(API)
	@tests/tools/install-deps site && ASSENT_API='$(API)' docs/tools/site/generate
	@echo 'Its search needs a web server: python3 -m http.server --bind 127.0.0.1 --directory build/site'

# These keep their paths below share/assent, so that the links between them work there.
MANUAL = README.md CHANGELOG.md SECURITY.md LICENSE $(filter-out docs/tools/%,$(wildcard docs/*.md docs/*/*.*)) \
         $(wildcard tests/README.md tests/*/README.md tests/*/*/README.md tests/e2e/packaging/*/README.md) \
         tests/bench/bench.json tests/bench/RESULTS.md tests/model/RULES.md libtx/PRIVATE-NAMES.md \
         $(shell find examples \( -name __pycache__ -o -name target -o -name node_modules \) -prune -o -type f -print)

install: install-manual
install-manual: man
	for page in $(notdir $(MAN_PAGES)); do sed 's|/usr/local/|$(PREFIX)/|g' $(B)/man/$$page | \
	  $(install_text) -D "$(ROOT)/share/man/man$${page##*.}/$$page" || exit; done
	ln -sfn libtx.3 "$(ROOT)/share/man/man3/libtx_snapshot.3"
	for file in $(MANUAL); do mode=644; [ ! -x $$file ] || mode=755; \
	  install -D -m$$mode $$file "$(ROOT)/share/assent/$$file" || exit; done
	install -d "$(ROOT)/share/doc" && ln -sfnT ../assent/docs "$(ROOT)/share/doc/assent"

# `uninstall` itself removes share/assent.
uninstall: uninstall-manual
uninstall-manual:
	for page in $(notdir $(MAN_PAGES)); do rm -f "$(ROOT)/share/man/man$${page##*.}/$$page" || exit; done
	rm -f "$(ROOT)/share/man/man3/libtx_snapshot.3" "$(ROOT)/share/doc/assent"

.PHONY: man site install-manual uninstall-manual
