# The samples of stored data: see README.md. Included by tests/tests.mk.

STORED := $(B)/tests/stored
$(STORED)/application: %: %.o $(B)/tests/all.a ; $(link_harness)
$(STORED)/write_group: AGENT_LIBS += -lcmocka
$(STORED)/write_group: %: %.o $(B)/tests/lib/test_e2e.o $(B)/tests/all.a ; $(link_harness)
$(STORED)/write_group $(B)/tests/e2e/test_samples: | $(STORED)/application

# Writes tests/stored/VERSION.tar.xz and its list.
stored-sample: deps
	@tests/tools/install-deps && $(call build,test,stored/write_group)
	@tests/stored/write build/test tests/stored
.PHONY: stored-sample
