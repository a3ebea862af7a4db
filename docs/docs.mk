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
	@PYTHON=$(PYTHON) docs/tools/api/generate $(API)
	@tests/tools/install-deps site && ASSENT_API='$(API)' docs/tools/site/generate
	@echo 'Its search needs a web server: python3 -m http.server --bind 127.0.0.1 --directory build/site'

# These keep their paths below share/assent, so that the links between them work there.
MANUAL = README.md CHANGELOG.md SECURITY.md LICENSE $(filter-out docs/tools/%,$(wildcard docs/*.md docs/*/*.*)) \
         $(wildcard tests/README.md tests/*/README.md tests/*/*/README.md tests/e2e/packaging/*/README.md) \
         tests/bench/bench.json \
         $(shell find examples \( -name __pycache__ -o -name target -o -name node_modules \) -prune -o -type f -print)

# Earlier releases installed these files directly in docs/. Each path stays, as a link.
MOVED_PAGES := $(patsubst %,guide/%.md,deadlocks go locks node participant python) \
               $(patsubst %,operations/%.md,backup groups install keys kubernetes load-balancers monitoring redis resources \
                 restore-points sizing troubleshooting tutorial upgrade) \
               $(patsubst %,reference/%.md,configuration errors guarantees limits metrics security speed) \
               internals/architecture.md internals/contributing.md \
               operations/status-page.png reference/bench.svg ../tests/bench/bench.json
# OLD:NEW for those that also have another name now.
RENAMED_PAGES := consistency:guide/consistent-reads databases:operations/resources operations:operations/daemons \
                 packages:operations/install proof:reference/guarantees setup:operations/install \
                 status-page:operations/monitoring testing:internals/contributing
# OLD:NEW for the pages that have gone into another one, both relative to docs/.
GONE_PAGES := $(patsubst %,guide/quickstart-%:guide/quickstart,c python node go java)
GONE_PAGES += $(patsubst %,guide/%-services:guide/services,python node go java)
# FOLDER:OLD. The README of tests/FOLDER is also installed in tests/OLD, where release 0.2.0 has it.
MOVED_READMES := e2e/packaging/packages:deb tools/lint:lint tools/manual:manual tools/mutants:mutants
# The READMEs of these folders of tests/e2e/packaging are also installed in tests/e2e, where earlier releases have them.
PACKAGING_READMES := arm64 kubernetes packages

# Earlier releases also have the man pages in docs/man. Links would dangle there, because Debian compresses the pages and
# divides them among its packages.
install: install-manual
install-manual: man
	for page in $(notdir $(MAN_PAGES)); do for folder in man/man$${page##*.} assent/docs/man; do \
	  sed 's|/usr/local/|$(PREFIX)/|g' $(B)/man/$$page | $(install_text) -D "$(ROOT)/share/$$folder/$$page" || exit; done; done
	for file in $(MANUAL); do mode=644; [ ! -x $$file ] || mode=755; \
	  install -D -m$$mode $$file "$(ROOT)/share/assent/$$file" || exit; done
	ln -sf $(MOVED_PAGES) "$(ROOT)/share/assent/docs"
	for page in $(RENAMED_PAGES); do ln -sf $${page#*:}.md "$(ROOT)/share/assent/docs/$${page%:*}.md" || exit; done
	for page in $(GONE_PAGES); do ln -sf ../$${page#*:}.md "$(ROOT)/share/assent/docs/$${page%:*}.md" || exit; done
	for move in $(MOVED_READMES); do old="$(ROOT)/share/assent/tests/$${move#*:}"; \
	  install -d "$$old" && ln -sf ../$${move%:*}/README.md "$$old" || exit; done
	for folder in $(PACKAGING_READMES); do old="$(ROOT)/share/assent/tests/e2e/$$folder"; \
	  install -d "$$old" && ln -sf ../packaging/$$folder/README.md "$$old" || exit; done
	ln -sf ../../docs/internals/rules.md "$(ROOT)/share/assent/tests/model"
	install -d "$(ROOT)/share/doc" && ln -sfnT ../assent/docs "$(ROOT)/share/doc/assent"

# `uninstall` itself removes share/assent.
uninstall: uninstall-manual
uninstall-manual:
	for page in $(notdir $(MAN_PAGES)); do rm -f "$(ROOT)/share/man/man$${page##*.}/$$page" || exit; done
	rm -f "$(ROOT)/share/doc/assent"

.PHONY: man site install-manual uninstall-manual
