/* budgets: see budgets.h. */
#include "tests/e2e/drivers/budgets.h"

#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "tests/lib/kits/kit.h"

/* What a transaction costs on a known connection, including the application's one statement in each database.
 *
 * in_a_row  the longest chain of round trips to the databases, plus one for the decision
 * requests  as in requests.c, which has those of a transfer
 * bytes     the most that one database gets, rounded up, because names and drivers' versions vary */
struct cost {
    unsigned count, bytes;
};

static const struct budget {
    const char *path, *kind;
    struct cost costs[WORKLOADS];
} budgets[] = {
    /* clang-format off */
    /*                                       transfer         one write        one read
     * path                kind          in_a_row, bytes  requests, bytes  requests, bytes */
    /* C. The step-wise adapters block, so their databases take turns. */
    {"enlist_pg",          "postgresql", {{ 7,  400}, { 4,  300}, { 3,  300}}},
    {"enlist_mariadb",     "mariadb",    {{ 8, 2100}, { 4, 2000}, { 4, 1400}}},
    {"steps_pg",           "postgresql", {{11, 3000}, { 4,  700}, { 3,  700}}},
    {"steps_pg_tags",      "postgresql", {{ 9,  500}, { 4,  400}, { 3,  400}}},
    {"steps_pg_copy",      "postgresql", {{11, 3700}, { 4, 3000}, { 4, 3200}}},
    {"steps_pg_late_copy", "postgresql", {{ 9,  800}, { 4,  700}, { 3,  600}}},
    {"announcing_pg",      "postgresql", {{ 9,  300}, { 4,  200}, { 3,  200}}},
    {"steps_pg_plain",     "postgresql", {{17, 5300}, { 6, 3900}, { 6, 4000}}},
    {"steps_mariadb",      "mariadb",    {{11, 2700}, { 4, 2400}, { 4, 2300}}},
    {"counting_mariadb",   "mariadb",    {{11, 3100}, { 4, 2800}, { 4, 2300}}},
    {"announcing_mariadb", "mariadb",    {{ 9, 2000}, { 4, 2100}, { 3, 1700}}},
    {"checking_mariadb",   "mariadb",    {{ 7, 2000}, { 4, 2000}, { 4, 2000}}},
    {"enlist_mariadb",     "mysql",      {{17, 2500}, {11, 2400}, { 9, 1700}}},
    {"steps_mariadb",      "mysql",      {{25, 2600}, {11, 2500}, {10, 2300}}},
    {"counting_mariadb",   "mysql",      {{21, 2400}, { 9, 2300}, { 8, 2100}}},
    {"announcing_mariadb", "mysql",      {{13, 1200}, { 5, 1100}, { 6, 1800}}},
    {"checking_mariadb",   "mysql",      {{11, 1400}, { 6, 1300}, { 6, 1200}}},

    /* Python. Two round trips of psycopg2's transfer overlap the decision, and count here all the same. */
    {"asyncpg",            "postgresql", {{ 7,  800}, { 4,  700}, { 4,  600}}},
    {"psycopg",            "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"psycopg2",           "postgresql", {{11,  600}, { 6,  500}, { 5,  500}}},
    {"psycopg2_threaded",  "postgresql", {{13,  600}, { 6,  500}, { 5,  500}}},
    {"psycopg2_unwatched", "postgresql", {{17, 2100}, { 7, 2600}, { 7, 3200}}},
    {"psycopg_async",      "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"psycopg_unwatched",  "postgresql", {{ 7,  700}, { 4,  600}, { 3,  600}}},
    {"aiomysql",           "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysqlclient",        "mariadb",    {{ 7, 2400}, { 4, 2300}, { 3, 1900}}},
    {"pymysql",            "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"aiomysql",           "mysql",      {{ 9, 1200}, { 5, 1100}, { 6, 1800}}},
    {"mysqlclient",        "mysql",      {{ 9, 1200}, { 5, 1100}, { 6, 1800}}},
    {"pymysql",            "mysql",      {{ 9, 1200}, { 5, 1100}, { 6, 1800}}},

    /* Node */
    {"pg",                 "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"pg_attached",        "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"pg_drizzle",         "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"pg_knex",            "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"pg_kysely",          "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"pg_prisma7",         "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"pg_sequelize",       "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"pg_typeorm",         "postgresql", {{ 7,  500}, { 4,  400}, { 3,  400}}},
    {"mysql2",             "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql2_attached",    "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql2_drizzle",     "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql2_knex",        "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql2_kysely",      "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql2_sequelize",   "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql2_typeorm",     "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql2",             "mysql",      {{ 9, 1200}, { 5, 1100}, { 6, 1800}}},
    {"mysql2_attached",    "mysql",      {{ 9, 1200}, { 5, 1100}, { 6, 1800}}},

    /* Go */
    {"pgx",                "postgresql", {{ 7,  400}, { 4,  200}, { 3,  200}}},
    {"pgx_handle",         "postgresql", {{ 7,  400}, { 4,  200}, { 3,  200}}},
    {"pgxpool",            "postgresql", {{ 7,  400}, { 4,  200}, { 3,  200}}},
    {"pq",                 "postgresql", {{ 7,  400}, { 4,  200}, { 3,  200}}},
    {"mysql",              "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql_handle",       "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mysql",              "mysql",      {{ 9, 1200}, { 5, 1100}, { 6, 1800}}},
    {"mysql_handle",       "mysql",      {{ 9, 1200}, { 5, 1100}, { 6, 1800}}},

    /* Java */
    {"pgjdbc",             "postgresql", {{ 7,  400}, { 4,  300}, { 3,  200}}},
    {"connector_j",        "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    {"mariadb_j",          "mariadb",    {{ 7, 2000}, { 4, 2100}, { 3, 1700}}},
    /* Before the adapter's own write, Connector/J asks MySQL whether it may. */
    {"connector_j",        "mysql",      {{11, 1200}, { 6, 1100}, { 6, 1800}}},
    {"mariadb_j",          "mysql",      {{ 9, 1200}, { 5, 1100}, { 6, 1800}}},

    /* clang-format on */
};

enum { ATTEMPTS_MIN = 4, ATTEMPTS_MAX = 20, DELAY_MS = 5, BYTES_STEP = 100, BYTES_SPARE = 25 };

static const struct budget *find_budget(const char *path, const char *kind)
{
    for (const struct budget *b = budgets; b < budgets + sizeof budgets / sizeof *budgets; b++) {
        if (strcmp(b->path, path) == 0 && strcmp(b->kind, kind) == 0)
            return b;
    }
    return NULL;
}

static bool is_within(const struct cost *measured, const struct budget *b, enum workload w)
{
    return b != NULL && measured->count == b->costs[w].count && measured->bytes <= b->costs[w].bytes;
}

static struct cost measure_once(struct request_meter *const meters[2], void (*run)(void *, enum workload),
                                void *arg, enum workload w, unsigned delay_ms)
{
    for (int i = 0; i < 2; i++)
        meters[i]->sent[SENT_REQUESTS] = meters[i]->bytes = 0;
    requests_start_chain(w == WORK_TRANSFER ? delay_ms : 0);
    run(arg, w);
    if (w == WORK_TRANSFER)
        return (struct cost){requests_end_chain() + 1, MAX(meters[0]->bytes, meters[1]->bytes)};
    return (struct cost){meters[0]->sent[SENT_REQUESTS], meters[0]->bytes};
}

/* Takes the cheapest attempt, because a new connection, a periodic refresh and a busy machine only add to the
 * cost. The delay grows, so that requests which leave together count as one on a slow machine too. */
static struct cost measure(const struct budget *b, struct request_meter *const meters[2],
                           void (*run)(void *, enum workload), void *arg, enum workload w)
{
    struct cost least = {UINT_MAX, UINT_MAX};

    for (unsigned attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
        struct cost c = measure_once(meters, run, arg, w, attempt * DELAY_MS);

        least = (struct cost){MIN(least.count, c.count), MIN(least.bytes, c.bytes)};
        if (is_within(&least, b, w) ? attempt >= ATTEMPTS_MIN : b == NULL && attempt >= 2 * ATTEMPTS_MIN)
            break;
    }
    return least;
}

void budgets_assert(const char *path, struct request_meter *const meters[2],
                    void (*run)(void *arg, enum workload workload), void *arg)
{
    const struct budget *b = find_budget(path, meters[0]->kind);
    struct cost c[WORKLOADS];
    bool is_kept = true;

    for (enum workload w = 0; w < WORKLOADS; w++) {
        c[w] = measure(b, meters, run, arg, w);
        is_kept &= is_within(&c[w], b, w);
        c[w].bytes = roundup(c[w].bytes + BYTES_SPARE, BYTES_STEP);
    }
    if (is_kept)
        return;
    print_error("measured: {\"%s\", \"%s\", {{%2u, %4u}, {%2u, %4u}, {%2u, %4u}}},\n", path, meters[0]->kind,
                c[0].count, c[0].bytes, c[1].count, c[1].bytes, c[2].count, c[2].bytes);
    fail_msg("%s does not cost what the table in " __FILE__ " says. If you intend that, change its row", path);
}
