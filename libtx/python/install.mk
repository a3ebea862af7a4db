# Installs the Python package. Included by the Makefile.

PYTHON ?= /usr/bin/python3
# Where Debian's Python looks below /usr and /usr/local. Empty without Python; then nothing is installed.
python_version = $(shell $(PYTHON) -c 'import sys; print("%d.%d" % sys.version_info[:2])' 2>/dev/null)
PYTHON_DIR ?= $(foreach v,$(if $(filter /usr,$(PREFIX)),3,$(python_version)),$(PREFIX)/lib/python$(v)/dist-packages)

install: install-python
install-python:
	$(if $(PYTHON_DIR),install -D -m644 -t "$(DESTDIR)$(PYTHON_DIR)/assent" libtx/python/assent/*.py libtx/python/assent/py.typed)

uninstall: uninstall-python
uninstall-python:
	$(if $(PYTHON_DIR),rm -rf "$(DESTDIR)$(PYTHON_DIR)/assent")

.PHONY: install-python uninstall-python
