# How long restore points and snapshots pause commits.
$(B)/tests/pause/pause: $(B)/tests/pause/pause.o $(B)/libtx/txbench/bench_stats.o
bench-pause: deps ; @$(call released,pause/pause) $(BENCH_ARGS)
.PHONY: bench-pause
