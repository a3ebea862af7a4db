# The alert rules, a real Prometheus, and the cost of a scrape. Included by the Makefile.

$(B)/tests/e2e/admin/test_prometheus $(B)/tests/bench/scrape_cost: %: %.o $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ -lcmocka $(AGENT_LIBS)
$(B)/tests/bench/scrape_cost: $(B)/libtx/txbench/bench_stats.o

test-monitoring: deps
	@tests/tools/install-deps monitoring && $(call build,test,e2e/admin/test_prometheus)
	@promtool check config --syntax-only examples/monitoring/prometheus.yml
	@promtool check rules --lint-fatal examples/monitoring/alerts.yml
	@promtool test rules tests/e2e/admin/alerts_test.yml
	@tests/tools/run-tests build/test/log-monitoring build/test/tests/e2e/admin/test_prometheus

bench-scrape: deps ; @$(call released,bench/scrape_cost)

.PHONY: test-monitoring bench-scrape
