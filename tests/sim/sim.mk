# The simulator: see README.md here. Included by tests/tests.mk.

# It runs the product's objects on a simulated loop, network, disk and clock. It defines the functions of libuv and
# channel.c itself, and replaces each other function NAME by defining __wrap_NAME. The linker redirects only calls from
# another file, so a wrapped function of the product must not share a file with its callers.
SIM := $(call obj,$(wildcard tests/sim/*.c))
SIM_WRAPS = $(call wraps,$(SIM) $(filter %/leader_events.o,$(INVARIANTS)))
$(B)/tests/sim/sim: $(SIM) $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) $(SIM_WRAPS) -o $@ $^ $(RAFT_LIBS) -lcjson -lpq $(MSG_LIBS)

# make sim MINUTES=2 SEED=1
sim: deps
	@$(call build,test,sim/sim)
	@build/test/tests/sim/sim --minutes $(or $(MINUTES),2) $(if $(SEED),--from $(SEED)) $(SIM_ARGS)

# Tests the simulator itself: it must catch each rule that is broken on purpose.
sim-sabotage: deps
	@$(call build,test,sim/sim)
	@build/test/tests/sim/sim --sabotage all --quiet --no-rows

# Runs for hours, from a seed based on the date.
HOURS ?= 8
sim-nightly: sim-sabotage
	@build/test/tests/sim/sim --hours $(HOURS) --from $(or $(SEED),$(shell date +%Y%m%d000000)) $(SIM_ARGS)

# Runs the soak test and the simulator side by side, because the first mostly waits and the second uses one core. The seed
# comes from the last commit, so that each release tries new faults, and a second run repeats the first.
soak-and-sim: SEED ?= $(shell git log -1 --format=%ct 2>/dev/null || date +%s)00000
soak-and-sim: deps
	@$(call build,test,soak/soak) build/test/tests/sim/sim
	@seed=$(SEED) && echo "soak-and-sim: SEED=$$seed" && \
	  $(MAKE) --no-print-directory --keep-going -j2 soak sim SEED=$$seed MINUTES=$(or $(MINUTES),1) || \
	  { echo "soak-and-sim: FAILED with SEED=$$seed"; false; }

.PHONY: sim sim-sabotage sim-nightly soak-and-sim
