# The alert rules, a real Prometheus, and the cost of a scrape. Included by the Makefile.

$(B)/tests/monitoring/test_prometheus $(B)/tests/monitoring/scrape_cost: %: %.o $(B)/tests/all.a
	$(say) LINK $@
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ -lcmocka $(AGENT_LIBS)
$(B)/tests/monitoring/scrape_cost: $(B)/libtx/txbench/bench_stats.o

test-monitoring: deps
	@tests/lib/install-deps monitoring && $(call build,test,monitoring/test_prometheus)
	@promtool check config --syntax-only examples/monitoring/prometheus.yml
	@promtool check rules --lint-fatal examples/monitoring/alerts.yml
	@promtool test rules tests/monitoring/alerts_test.yml
	@tests/lib/run-tests build/test/log-monitoring build/test/tests/monitoring/test_prometheus

bench-scrape: deps ; @$(call released,monitoring/scrape_cost)

.PHONY: test-monitoring bench-scrape
