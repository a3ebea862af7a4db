# Assent. `make` builds, `make test` passes all tests, `make demo` shows the main job; `make help` lists the rest.
#
# Each variant has its own tree under build/: release (what is installed), test (crash points compiled in), asan,
# tsan, fuzz, cov.

VERSION  := 0.3.0
V        ?= release
B        := build/$(V)
PREFIX   ?= /usr/local
DESTDIR  ?=
CC       ?= cc
WERROR   ?= -Werror

# What is built

obj = $(patsubst %.c,$(B)/%.o,$(1))

# The objects of all C files below these folders.
tree = $(call obj,$(sort $(shell find $(1) -name '*.c')))

# Code that affects the whole process goes into the daemons only, never into the library.
DAEMON := $(call tree,libtx/shared/daemon)
SHARED := $(filter-out $(DAEMON),$(call tree,libtx/shared))
# A program that embeds a participant has the agent inside, without the drivers. A client needs no JSON.
EMBED  := $(call tree,$(addprefix participant/,service agent) participant/rm/report.c libtx/shared/util/json.c)
BENCH  := $(call tree,libtx/txbench)
CLIENT := $(filter-out $(DAEMON) $(EMBED) $(BENCH),$(call tree,libtx))
LIBTX  := $(CLIENT) $(EMBED)
ADMIN  := $(call tree,coordinator/txadmin)
COORD  := $(filter-out %/main.o $(ADMIN),$(call tree,coordinator))
AGENT  := $(filter-out %/main.o $(call tree,participant/service),$(call tree,participant))
EXAMPLES := $(patsubst %.c,$(B)/%,$(wildcard examples/*.c))

PROGRAMS := $(B)/txcoordd $(B)/txagentd $(B)/txadmin $(B)/txbench
LIBS     := $(B)/libtx.so $(B)/libtx.a

all: check-raft $(PROGRAMS) $(LIBS) $(EXAMPLES)

# libraft before 0.22 loses acknowledged commits; refuse to build with it.
check-raft:
	@pkg-config --atleast-version=$(RAFT_MIN) raft || { \
	  echo "Assent needs libraft $(RAFT_MIN) or later (found: $$(pkg-config --modversion raft 2>/dev/null || echo none))."; \
	  echo "On Debian 12 it is in bookworm-backports: 'make deps' installs it and everything else."; exit 1; }

deps:
	@tests/tools/install-deps

$(B)/%.o: %.c
	$(say) CC $@
	$(Q)mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CFLAGS) -c -o $@ $<

$(B)/coordinator/http/page.o: $(addprefix coordinator/http/page.,html css js)

$(B)/txcoordd: $(B)/coordinator/main.o $(COORD) $(SHARED) $(DAEMON)
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ -lraft -lmicrohttpd -luv -lcjson $(MSG_LIBS)
$(B)/txagentd: $(B)/participant/main.o $(AGENT) $(SHARED) $(DAEMON)
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ $(AGENT_LIBS)
$(B)/txadmin: $(ADMIN) $(call tree,libtx/client) $(SHARED) \
              $(call obj,participant/mariadb/settings.c)
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ $(PG_LIBS) -lcjson $(MSG_LIBS)
$(B)/txbench: $(BENCH) $(LIBTX)
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ $(TX_LIBS)

# Two members, so that only a program that calls tx_participant_*() links the agent. The agent uses the client's hidden
# symbols, so those cannot be made local. They get the suffix ".libtx" instead, which no name in a program can have.
# objcopy cannot rename symbols in the bytecode of link-time optimization, which some distributions switch on.
$(LIBTX): ALL_CFLAGS += -fno-lto
$(B)/libtx.a: $(LIBTX)
	$(say) AR $@
	$(Q)$(LD) -r -o $(B)/libtx-client.o $(CLIENT)
	$(Q)$(LD) -r -o $(B)/libtx-participant.o $(EMBED)
	$(Q)rm -f $@.raw && ar rcs $@.raw $(B)/libtx-client.o $(B)/libtx-participant.o
	$(Q)readelf -sW $@.raw | awk '/ HIDDEN / && !/ UND / {print $$NF, $$NF ".libtx"}' | sort -u > $@.names
	$(Q)test -s $@.names && objcopy --redefine-syms=$@.names $@.raw $@
# The agent stays in here, because programs that are already linked expect tx_participant_*() from libtx.so.0.
# nodelete: a program's module may unload it, and libpq goes on calling it for connections that were enlisted.
$(B)/libtx.so: $(LIBTX)
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -shared -Wl,-soname,libtx.so.0 -Wl,-z,defs,-z,nodelete -o $@.0 $^ $(TX_LIBS)
	$(Q)ln -sf libtx.so.0 $@

# Examples include the headers by their installed names, as a user's program does.
$(B)/examples/%.o: CPPFLAGS += -Ilibtx
$(B)/examples/mariadb: TX_LIBS += $(MARIADB_LIBS)
$(B)/examples/%: $(B)/examples/%.o $(B)/libtx.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ $(TX_LIBS)

# Flags and libraries

RAFT_MIN := 0.22.1
PACKAGES := libpq libmariadb nanomsg libcjson libuv libsodium libmicrohttpd
FLAGS_release := -O2
FLAGS_test    := -O1 -DASSENT_CRASH_POINTS
FLAGS_asan    := -O1 -fsanitize=address,undefined,float-cast-overflow -fno-sanitize-recover=all -fno-omit-frame-pointer -DASSENT_CRASH_POINTS
FLAGS_fuzz    := -O1 -fsanitize=fuzzer-no-link,address,undefined,float-cast-overflow -fno-sanitize-recover=all -fno-omit-frame-pointer
FLAGS_tsan    := -O1 -fsanitize=thread -DASSENT_CRASH_POINTS
FLAGS_cov     := -O0 --coverage -fprofile-update=atomic -DASSENT_CRASH_POINTS -DASSENT_COVERAGE

CPPFLAGS += -I. -D_GNU_SOURCE $(shell pkg-config --cflags $(PACKAGES) 2>/dev/null)
CFLAGS   ?= -g
ALL_CFLAGS = -std=c11 $(FLAGS_$(V)) -fPIC -fvisibility=hidden -pthread -Wall -Wextra -Wshadow -Wconversion \
             -Wmissing-prototypes -Wstrict-prototypes $(WERROR) -MMD -MP $(CPPFLAGS) $(CFLAGS)
ALL_LDFLAGS = $(FLAGS_$(V)) -pthread $(LDFLAGS)

MSG_LIBS := -lnanomsg -lsodium
PG_LIBS  := $(shell pkg-config --libs libpq 2>/dev/null)
MARIADB_LIBS := $(shell pkg-config --libs libmariadb 2>/dev/null)
TX_LIBS  := $(PG_LIBS) -luv -lcjson $(MSG_LIBS)
AGENT_LIBS := -lmicrohttpd $(MARIADB_LIBS) $(TX_LIBS)

# Prints one line per file; VERBOSE=1 shows the commands.
Q    := $(if $(VERBOSE),,@)
say  := $(if $(VERBOSE),@:,@printf '  %-4s %s\n')

# Installation

# This path may contain spaces.
ROOT = $(DESTDIR)$(PREFIX)

# Prints a systemd unit, with the hardening settings that both daemons share.
unit = sed -e '/@HARDENING@/{r libtx/packaging/unit-hardening.in' -e 'd}' -e 's|@PREFIX@|$(PREFIX)|' $(1)
UNIT_FILES := $(addprefix libtx/packaging/,txcoordd.service txagentd.service)

pc_file = sed -e 's|@PREFIX@|$(PREFIX)|; s|@VERSION@|$(VERSION)|; s|@PG_CFLAGS@|$(shell pkg-config --cflags libpq)|' \
              -e 's|@PG_LIBS@|$(PG_LIBS)|; s|@PRIVATE_LIBS@|$(filter-out $(PG_LIBS),$(TX_LIBS))|' libtx/packaging/libtx.pc.in
COMPLETIONS := $(addprefix share/bash-completion/completions/,$(notdir $(PROGRAMS)))
install_text := install -m644 /dev/stdin
# These keep their paths below share/assent, so that the links between them work there.
MANUAL := README.md LICENSE $(wildcard docs/*.* docs/man/* examples/*.* examples/*/* tests/*/README.md tests/*/*/README.md) \
          tests/bench/bench.json
# OLD:NEW for each page that an earlier release installed. Its path stays, as a link.
MOVED_PAGES := packages.md:install.md setup.md:install.md sizing.md:operations.md resources.md:databases.md \
               metrics.md:monitoring.md status-page.md:monitoring.md proof.md:guarantees.md testing.md:contributing.md \
               bench.json:../tests/bench/bench.json

install: all
	install -d "$(ROOT)/sbin" "$(ROOT)/bin" "$(ROOT)/lib/pkgconfig" "$(ROOT)/include" \
	  "$(ROOT)/share/man/man3" "$(ROOT)/share/man/man8" "$(ROOT)/share/assent/sql" "$(ROOT)/share/doc" \
	  "$(ROOT)/lib/systemd/system" "$(ROOT)/lib/sysusers.d"
	install -m755 $(B)/txcoordd $(B)/txagentd "$(ROOT)/sbin"
	install -m755 $(B)/txadmin $(B)/txbench "$(ROOT)/bin"
	install -m755 $(B)/libtx.so.0 "$(ROOT)/lib" && ln -sf libtx.so.0 "$(ROOT)/lib/libtx.so"
	install -m644 $(B)/libtx.a "$(ROOT)/lib"
	install -m644 libtx/libtx.h libtx/libtx_*.h "$(ROOT)/include"
	$(pc_file) | $(install_text) "$(ROOT)/lib/pkgconfig/libtx.pc"
	for page in $(notdir $(wildcard docs/man/*)); do \
	  sed 's|/usr/local/|$(PREFIX)/|' docs/man/$$page | $(install_text) "$(ROOT)/share/man/man$${page##*.}/$$page" || exit; done
	for file in $(MANUAL); do install -D -m644 $$file "$(ROOT)/share/assent/$$file" || exit; done
	for page in $(MOVED_PAGES); do ln -sf $${page#*:} "$(ROOT)/share/assent/docs/$${page%:*}" || exit; done
	ln -sfnT ../assent/docs "$(ROOT)/share/doc/assent"
	for file in $(COMPLETIONS); do install -D -m644 libtx/packaging/completion.bash "$(ROOT)/$$file" || exit; done
	install -m644 sql/* "$(ROOT)/share/assent/sql"
	$(foreach u,$(UNIT_FILES),$(call unit,$(u).in) > "$(ROOT)/lib/systemd/system/$(notdir $(u))" &&) :
	install -m644 libtx/packaging/assent.sysusers "$(ROOT)/lib/sysusers.d/assent.conf"
	@[ -n "$(DESTDIR)" ] || [ "$$(id -u)" != 0 ] || ldconfig

# Removes the installed files, but no directory that other software may use.
uninstall:
	cd "$(ROOT)" && rm -f sbin/txcoordd sbin/txagentd bin/txadmin bin/txbench $(COMPLETIONS) \
	  lib/libtx.so lib/libtx.so.0 lib/libtx.a lib/pkgconfig/libtx.pc share/doc/assent \
	  $(patsubst %,lib/systemd/system/%,$(notdir $(UNIT_FILES))) lib/sysusers.d/assent.conf \
	  $(patsubst libtx/%,include/%,$(wildcard libtx/libtx.h libtx/libtx_*.h)) \
	  $(patsubst docs/man/%,share/man/man3/%,$(wildcard docs/man/*.3)) \
	  $(patsubst docs/man/%,share/man/man8/%,$(wildcard docs/man/*.8)) && rm -rf share/assent
	@[ -n "$(DESTDIR)" ] || [ "$$(id -u)" != 0 ] || ldconfig

# What systemd thinks of the units: 0 is the safest, 10 the most exposed.
systemd-score:
	@mkdir -p $(B) && $(foreach u,$(UNIT_FILES),$(call unit,$(u).in) > $(B)/$(notdir $(u)) && \
	  systemd-analyze security --offline=true --no-pager $(B)/$(notdir $(u)) | tail -n 1 &&) :

clean:
	rm -rf build

include libtx/packaging/debian/deb.mk
include tests/tests.mk tests/tools/manual/manual.mk tests/e2e/admin/monitoring.mk tests/e2e/page/page.mk
include tests/bench/pause.mk tests/bench/locks.mk
include libtx/python/install.mk tests/e2e/python/python.mk

help:
	@echo 'make                 build what is installed'
	@echo 'make install         PREFIX=/usr/local DESTDIR='
	@echo 'make uninstall       with the same'
	@echo 'make deb             Debian packages, in build/deb'
	@echo 'make deps            install what is missing (apt)'
	@echo 'make systemd-score   how exposed the installed systemd units are'
	@echo 'make clean'
	@echo
	@echo 'make demo            the main job, before your eyes'
	@echo 'make run             servers and daemons to try'
	@echo
	@echo 'make test            install what is missing, pass all tests'
	@echo "make test-postgresql POSTGRESQL='13 16 17 18' TESTS=all: the tests of what speaks with PostgreSQL, against servers from conda-forge"
	@echo 'make test-upgrade    this version together with each release, upgraded and set back under load'
	@echo 'make test-paused-owner LOCK_ROUNDS=1000: a lock owner that sleeps beyond its lease, with etcd as the control'
	@echo 'make test-python     the Python package: mypy, flake8, doctests, and tests with real servers'
	@echo 'make test-deb        STEPS=upgrade: the packages on a clean Debian, as root; tests/e2e/packages/README.md'
	@echo 'make test-page       the status page in Chromium, and ESLint; SCREENSHOTS=dir saves pictures'
	@echo 'make test-monitoring the alert rules, with promtool and a real Prometheus'
	@echo 'make asan            the tests under ASan and UBSan'
	@echo 'make tsan            the programs that have threads, under TSan'
	@echo 'make mallocs         MS=0 SEED=0: every allocation of every unit test fails once, or what MS ms a test allow'
	@echo 'make coverage        the branches of the protocol that the unit tests and the simulator reach'
	@echo "make mutants         N=60 SEED=1 FILES='coordinator/wal/wal.c': small mistakes that no test notices; tests/tools/mutants/README.md"
	@echo 'make memcheck        six unit programs under valgrind, and daemons and clients from their start to an orderly end'
	@echo 'make lint            what gcc -fanalyzer, clang-tidy, cppcheck, shellcheck and mandoc find; tests/tools/lint/README.md'
	@echo 'make check-manual    check the manual against the programs, and run the tutorial; tests/tools/manual/README.md'
	@echo 'make manual          regenerate the sample files and the tables in docs/configuration.md'
	@echo 'make fuzz            SECONDS=60 TARGET=t FUZZ_JOBS=2: bytes from outside, by libFuzzer; tests/fuzz/README.md'
	@echo 'make model           the protocol model-checked with Spin; make model-full takes longer and checks more'
	@echo 'make proof           demo, soak, simulator and model in turn, a verdict a line; docs/guarantees.md'
	@echo 'make soak            MINUTES=1 SEED=s: random faults, and whether every record agrees with the banks'
	@echo
	@echo 'make sim             MINUTES=2 SEED=s: a group in one process, every interleaving under a seed'
	@echo 'make sim-nightly     HOURS=8: the same for hours, after its switches'
	@echo
	@echo 'make bench           what atomicity costs'
	@echo 'make bench-peers     the same beside Bitronix'
	@echo 'make bench-plot      RESULTS=tests/bench/bench.json: a picture of it'
	@echo 'make bench-python    a transfer in Python beside the same in C'
	@echo 'make bench-branches  a commit against the number of its branches'
	@echo 'make bench-profile   one transaction: its steps, messages and forced writes'
	@echo 'make bench-security  what encryption and authentication cost'
	@echo 'make bench-locks     named locks beside those of etcd'
	@echo 'make bench-deadlock  what deadlock detection costs'
	@echo 'make bench-group     coordinators alone, one and three'
	@echo 'make bench-etcd      ROUNDS=5: the same beside the puts of etcd; two minutes a round'
	@echo 'make bench-failover  what a failover takes'
	@echo 'make bench-recovery  how fast branches in doubt are resolved'
	@echo 'make bench-outage    how an agent catches up after a long outage'
	@echo 'make bench-pause     how long restore points and snapshots pause commits'
	@echo 'make bench-distance  round trips of a commit on each network path'
	@echo 'make bench-scrape    what /metrics costs with 64 resources and 10,000 transactions in flight'
	@echo 'make bench-footprint memory, disk and connections of each program'

-include $(shell find $(B) -name '*.d' 2>/dev/null)

.PHONY: all check-raft deps install uninstall systemd-score clean help
.SECONDARY:
