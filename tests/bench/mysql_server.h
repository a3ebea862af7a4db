/* mysql_server: MySQL for benchmarks. It gets its own defaults back where the tests use smaller ones. */
#ifndef ASSENT_TESTS_BENCH_MYSQL_SERVER_H
#define ASSENT_TESTS_BENCH_MYSQL_SERVER_H

#include "tests/lib/world/world.h"

static const struct world_server_options bench_mysql_server = {
    .dialect = &dialect_mysql,
    .settings = WORLD_ARGS("log-bin=binlog", "sync-binlog=1", "innodb-flush-log-at-trx-commit=1",
                           "innodb-buffer-pool-size=128M", "innodb-redo-log-capacity=100M",
                           "innodb-log-buffer-size=16M"),
};

#endif
