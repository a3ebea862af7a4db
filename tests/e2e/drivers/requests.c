/* requests: see requests.h. */
#include "tests/e2e/drivers/requests.h"

#include <limits.h>
#include <pthread.h>
#include <string.h>

#include "libtx/postgresql/guard.h"
#include "tests/lib/kits/kit.h"

/* What one database gets for one transfer on a known connection, including the application's one statement.
 * A path is an adapter's name, or one of test_remote_requests. A higher number makes every commit slower.
 *
 * requests  round trips: all that the client sends before the server answers counts as one
 * counters  those that read MariaDB's or MySQL's session counters
 * evidence  those with a query for PostgreSQL's evidence as text, which the server must parse and plan
 * chain     those with the long marker, which takes a transaction of its own
 * earlier   those with the query for work from before the branch */
static const struct price {
    const char *path, *kind;
    unsigned sent[SENT_COLUMNS];
} prices[] = {
    /* clang-format off */
    /* path                kind     requests  counters  evidence     chain   earlier */
    /* C */
    {"enlist_pg",          "postgresql", { 4,        0,        0,        0,        0}},
    {"steps_pg",           "postgresql", { 5,        0,        0,        1,        1}},
    {"steps_pg_copy",      "postgresql", { 5,        0,        2,        1,        0}},
    {"steps_pg_late_copy", "postgresql", { 4,        0,        0,        1,        0}},
    {"announcing_pg",      "postgresql", { 4,        0,        0,        0,        0}},
    {"steps_pg_plain",     "postgresql", { 8,        0,        2,        1,        1}},
    {"steps_pg_tags",      "postgresql", { 4,        0,        0,        0,        0}},
    {"announcing_mariadb", "mariadb",    { 4,        0,        0,        0,        0}},
    {"checking_mariadb",   "mariadb",    { 4,        0,        0,        0,        0}},
    {"counting_mariadb",   "mariadb",    { 5,        3,        0,        0,        0}},
    {"enlist_mariadb",     "mariadb",    { 5,        2,        0,        0,        0}},
    {"steps_mariadb",      "mariadb",    { 5,        2,        0,        0,        0}},
    {"announcing_mariadb", "mysql",      { 6,        0,        0,        0,        0}},
    {"checking_mariadb",   "mysql",      { 7,        0,        0,        0,        0}},
    {"counting_mariadb",   "mysql",      {10,        2,        0,        0,        0}},
    {"enlist_mariadb",     "mysql",      {12,        4,        0,        0,        0}},
    {"steps_mariadb",      "mysql",      {12,        4,        0,        0,        0}},
    /* Agents */
    {"remote",             "postgresql", { 3,        0,        0,        0,        0}},
    {"remote_last",        "postgresql", { 2,        0,        0,        0,        0}},
    {"remote",             "mariadb",    {10,        0,        0,        0,        0}},
    {"remote_last",        "mariadb",    {10,        0,        0,        0,        0}},
    {"remote",             "mysql",      {11,        0,        0,        0,        0}},
    {"remote_last",        "mysql",      {11,        0,        0,        0,        0}},
    {"remote",             "redis",      { 2,        0,        0,        0,        0}},
    {"remote_last",        "redis",      { 2,        0,        0,        0,        0}},
    /* Python */
    {"asyncpg",            "postgresql", { 4,        0,        0,        1,        0}},
    {"psycopg",            "postgresql", { 4,        0,        0,        0,        0}},
    {"psycopg2",           "postgresql", { 6,        0,        0,        0,        0}},
    {"psycopg2_threaded",  "postgresql", { 6,        0,        0,        0,        0}},
    {"psycopg2_unwatched", "postgresql", { 8,        0,        1,        1,        0}},
    {"psycopg_async",      "postgresql", { 4,        0,        0,        0,        0}},
    {"psycopg_unwatched",  "postgresql", { 4,        0,        0,        1,        0}},
    {"aiomysql",           "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysqlclient",        "mariadb",    { 4,        0,        0,        0,        0}},
    {"pymysql",            "mariadb",    { 4,        0,        0,        0,        0}},
    {"aiomysql",           "mysql",      { 6,        0,        0,        0,        0}},
    {"mysqlclient",        "mysql",      { 6,        0,        0,        0,        0}},
    {"pymysql",            "mysql",      { 6,        0,        0,        0,        0}},
    /* Node */
    {"pg",                 "postgresql", { 4,        0,        0,        0,        0}},
    {"pg_attached",        "postgresql", { 4,        0,        0,        0,        0}},
    {"mysql2",             "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysql2_attached",    "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysql2",             "mysql",      { 6,        0,        0,        0,        0}},
    {"mysql2_attached",    "mysql",      { 6,        0,        0,        0,        0}},
    /* Node's ORMs */
    {"pg_drizzle",         "postgresql", { 4,        0,        0,        0,        0}},
    {"pg_knex",            "postgresql", { 4,        0,        0,        0,        0}},
    {"pg_kysely",          "postgresql", { 4,        0,        0,        0,        0}},
    {"pg_prisma7",         "postgresql", { 4,        0,        0,        0,        0}},
    {"pg_sequelize",       "postgresql", { 4,        0,        0,        0,        0}},
    {"pg_typeorm",         "postgresql", { 4,        0,        0,        0,        0}},
    {"mysql2_drizzle",     "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysql2_knex",        "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysql2_kysely",      "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysql2_sequelize",   "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysql2_typeorm",     "mariadb",    { 4,        0,        0,        0,        0}},
    /* Go */
    {"pgx",                "postgresql", { 4,        0,        0,        0,        0}},
    {"pgx_handle",         "postgresql", { 4,        0,        0,        0,        0}},
    {"pgxpool",            "postgresql", { 4,        0,        0,        0,        0}},
    {"pq",                 "postgresql", { 4,        0,        0,        0,        0}},
    {"mysql",              "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysql_handle",       "mariadb",    { 4,        0,        0,        0,        0}},
    {"mysql",              "mysql",      { 6,        0,        0,        0,        0}},
    {"mysql_handle",       "mysql",      { 6,        0,        0,        0,        0}},
    /* Java */
    {"pgjdbc",             "postgresql", { 4,        0,        0,        0,        0}},
    {"connector_j",        "mariadb",    { 4,        0,        0,        0,        0}},
    {"mariadb_j",          "mariadb",    { 4,        0,        0,        0,        0}},
    {"connector_j",        "mysql",      { 7,        0,        0,        0,        0}},
    {"mariadb_j",          "mysql",      { 6,        0,        0,        0,        0}},
    /* clang-format on */
};

/* How to recognize the expensive statements. Some row expects each column, so an outdated text fails there. */
static const struct {
    enum request_column column;
    const char *text;
} signs[] = {
    {SENT_COUNTERS, "SESSION_STATUS"}, {SENT_COUNTERS, "session_status"},
    {SENT_COUNTERS, "SESSION STATUS"}, {SENT_EVIDENCE, "pg_current_wal_insert_lsn"},
    {SENT_CHAIN, "COMMIT AND CHAIN"},  {SENT_EARLIER, GUARD_HAS_WORK},
};

enum { BATCH_TRANSFERS = 10, BATCHES_MIN = 3, BATCHES_MAX = 20 };

static bool has_text(const char *bytes, size_t n, const char *text)
{
    return memmem(bytes, n, text, strlen(text)) != NULL;
}

/* An agent asks MariaDB and MySQL for their role up to ten times a second. On a slow machine, that would be
 * once for each transfer. */
static bool asks_for_role(const char *bytes, size_t n)
{
    return has_text(bytes, n, "SELECT FALSE, CONCAT(@@read_only)") ||
           has_text(bytes, n, "SELECT COUNT(*) > 0, @@read_only");
}

static struct {
    pthread_mutex_t mutex;
    atomic_uint delay_ms;
    unsigned length;
    uint64_t answered_ms; /* the chain's last request cannot have its answer before then */
} chain = {.mutex = PTHREAD_MUTEX_INITIALIZER};

void requests_start_chain(unsigned delay_ms)
{
    pthread_mutex_lock(&chain.mutex);
    chain.delay_ms = delay_ms;
    chain.answered_ms = chain.length = 0;
    pthread_mutex_unlock(&chain.mutex);
}

unsigned requests_end_chain(void)
{
    unsigned length;

    pthread_mutex_lock(&chain.mutex);
    chain.delay_ms = 0;
    length = chain.length;
    pthread_mutex_unlock(&chain.mutex);
    return length;
}

/* Allows for only one of the two delays, because the clock is coarse. */
static void extend_chain(void)
{
    pthread_mutex_lock(&chain.mutex);
    if (world_now_ms() >= chain.answered_ms) {
        chain.length++;
        chain.answered_ms = world_now_ms() + chain.delay_ms;
    }
    pthread_mutex_unlock(&chain.mutex);
}

static void count_bytes(void *meter, const char *bytes, size_t n, bool begins_request)
{
    struct request_meter *m = meter;

    m->bytes += (unsigned)n;
    if (begins_request && !asks_for_role(bytes, n)) {
        m->sent[SENT_REQUESTS]++;
        extend_chain();
    }
    if (has_text(bytes, n, "IFNULL(@assent_undone"))
        return; /* this vote reads the counters only while unique_checks is off */
    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++)
        m->sent[signs[i].column] += has_text(bytes, n, signs[i].text);
}

struct tcp_proxy *requests_open_proxy(struct request_meter *m, const struct world_server *server, unsigned port)
{
    m->kind = world_server_kind(server);
    return tcp_proxy_new(&(struct tcp_proxy_options){
        .target_port = port, .delay_ms = &chain.delay_ms, .watch = count_bytes, .ctx = m});
}

/* Lowers `least` to the batch's average. It rounds, because an agent cleans a session after it has answered,
 * which may fall into the next batch. */
static void take_batch(struct request_meter *m, unsigned least[SENT_COLUMNS])
{
    for (int c = 0; c < SENT_COLUMNS; c++) {
        unsigned each = (atomic_exchange(&m->sent[c], 0) + BATCH_TRANSFERS / 2) / BATCH_TRANSFERS;

        if (each < least[c])
            least[c] = each;
    }
}

static bool is_listed(const char *path, const char *kind, const unsigned sent[SENT_COLUMNS])
{
    for (const struct price *p = prices; p < prices + sizeof prices / sizeof *prices; p++) {
        if (strcmp(p->path, path) == 0 && strcmp(p->kind, kind) == 0)
            return memcmp(p->sent, sent, sizeof p->sent) == 0;
    }
    return false;
}

/* A new connection, libtx's periodic refreshes and an agent's scans only add requests. So the cheapest batch
 * shows the steady state. */
void requests_assert(const char *path, struct request_meter *const meters[2], void (*transfer)(void *arg),
                     void *arg)
{
    unsigned least[2][SENT_COLUMNS];

    memset(least, UCHAR_MAX, sizeof least);
    for (int batch = 1; batch <= BATCHES_MAX; batch++) {
        for (int i = 0; i < BATCH_TRANSFERS; i++)
            transfer(arg);
        for (int i = 0; i < 2; i++)
            take_batch(meters[i], least[i]);
        if (batch >= BATCHES_MIN && is_listed(path, meters[0]->kind, least[0]) &&
            is_listed(path, meters[1]->kind, least[1]))
            return;
    }
    for (int i = 0; i < 2; i++)
        print_error("measured: {\"%s\", \"%s\", {%u, %u, %u, %u, %u}},\n", path, meters[i]->kind,
                    least[i][SENT_REQUESTS], least[i][SENT_COUNTERS], least[i][SENT_EVIDENCE],
                    least[i][SENT_CHAIN], least[i][SENT_EARLIER]);
    fail_msg("%s does not send what the table in " __FILE__ " says. If you intend that, change its row", path);
}
