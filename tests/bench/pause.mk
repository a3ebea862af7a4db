# How long restore points and snapshots pause commits.
$(B)/tests/bench/pause: $(B)/tests/bench/pause.o $(B)/libtx/txbench/bench_stats.o
bench-pause: deps ; @$(call released,bench/pause) $(BENCH_ARGS)
.PHONY: bench-pause
