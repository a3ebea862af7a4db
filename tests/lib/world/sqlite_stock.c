/* sqlite_stock: reads the example's database with SQLite's shell. */
#include "tests/lib/world/sqlite_stock.h"

#include <stdio.h>
#include <stdlib.h>

struct world_process *sqlite_stock_open(struct world *w)
{
    char program[WORLD_PATH_SIZE], address[64];
    struct world_process *p;

    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(w));
    p = world_process_new(w, "stock", WORLD_ARGS(world_program(w, "examples/stock", program), address));
    world_process_start_ready(p, NULL);
    sqlite_stock_sql(w, "INSERT INTO stock VALUES ('bolt', 1 << 62)");
    return p;
}

char *sqlite_stock_text(struct world *w, const char *sql)
{
    struct world_output o = world_run(w, WORLD_ARGS("/usr/bin/env", "sqlite3", "-init", "/dev/null", "-cmd",
                                                    ".timeout 30000", "stock.db", sql));

    if (o.code != 0)
        world_fail(w, "%s: %s", sql, o.error);
    free(o.error);
    return o.text;
}

long long sqlite_stock_sql(struct world *w, const char *sql)
{
    char *text = sqlite_stock_text(w, sql);
    long long number = atoll(text);

    free(text);
    return number;
}

int sqlite_stock_take(txn *t, const char *item, long long count, struct tx_error *e)
{
    char number[24];

    snprintf(number, sizeof number, "%lld", count);
    return txn_exec(t, "stock", "take", 2, WORLD_ARGS(item, number), NULL, e);
}
