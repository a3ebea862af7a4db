/* rm_mariadb_kit: the fixture for testing the MariaDB resource manager without an agent. It has a server, an
 * event loop, blocking wrappers for the operations, and application sessions. Only one resource is open at a
 * time. */
#ifndef ASSENT_TESTS_RM_MARIADB_KIT_H
#define ASSENT_TESTS_RM_MARIADB_KIT_H

#include <mysql.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/mariadb.h"
#include "participant/mariadb/driver.h"
#include "tests/lib/kits/kit.h"

enum { CONNECTIONS = 4, TURNS_MS = 30000, RETRIES = 400 };

static struct world *world;
static struct world_server *bank;
static uv_loop_t loop;
static struct rm *rm;
static const struct rm_ops *ops;
static uint64_t last_sequence;

/* The results of the latest callbacks. */
static struct {
    bool came, rows_came, up, reported, lost, rows_lost;
    enum rm_outcome outcome;
    char text[256], evidence[EVIDENCE_LIMIT + 1], error[256], gids[4096];
    int code, n;
    uint32_t total, in_doubt;
    uint64_t affected, oldest_ms;
    char cells[65536];
    size_t n_cells;
} seen;

/* the loop */

static inline void wake(uv_timer_t *timer)
{
    (void)timer;
}

/* Runs the loop until *flag is set. A timer keeps waking the loop, so that the deadline is noticed. */
static inline void turn_until(const bool *flag)
{
    uint64_t end = world_now_ms() + TURNS_MS;
    uv_timer_t timer;

    uv_timer_init(&loop, &timer);
    uv_timer_start(&timer, wake, 20, 20);
    while (!*flag && world_now_ms() < end)
        uv_run(&loop, UV_RUN_ONCE);
    uv_close((uv_handle_t *)&timer, NULL);
    uv_run(&loop, UV_RUN_NOWAIT);
    if (!*flag)
        fail_msg("no answer");
}

static inline void answered(void *arg, const struct rm_answer *a)
{
    (void)arg;
    seen.came = true;
    seen.outcome = a->outcome;
    snprintf(seen.text, sizeof seen.text, "%s", a->text == NULL ? "" : a->text);
    snprintf(seen.evidence, sizeof seen.evidence, "%s", a->evidence == NULL ? "" : a->evidence);
}

static inline void executed(void *arg, const struct wire_rows *rows, bool lost)
{
    (void)arg;
    seen.rows_came = true;
    seen.code = rows->code;
    seen.rows_lost = lost;
    seen.n = (int)rows->n_rows;
    seen.affected = rows->affected;
    snprintf(seen.text, sizeof seen.text, "%s", rows->text == NULL ? "" : rows->text);
    seen.n_cells = rows->cells_len < sizeof seen.cells ? rows->cells_len : 0;
    if (rows->cells != NULL)
        memcpy(seen.cells, rows->cells, seen.n_cells);
}

static inline void listed(void *arg, const struct rm_list *list)
{
    (void)arg;
    seen.came = true;
    seen.n = list->n;
    seen.total = list->total;
    seen.in_doubt = list->in_doubt;
    seen.oldest_ms = list->oldest_ms;
    seen.gids[0] = '\0';
    for (int i = 0; i < list->n; i++)
        snprintf(seen.gids + strlen(seen.gids), sizeof seen.gids - strlen(seen.gids), "%s %s ",
                 list->found[i].gid, list->found[i].evidence == NULL ? "-" : list->found[i].evidence);
}

static inline void status(void *arg, bool up, const char *error)
{
    (void)arg;
    seen.reported = true;
    seen.up = up;
    snprintf(seen.error, sizeof seen.error, "%s", error == NULL ? "" : error);
}

static inline void work_lost(void *arg, const char *why)
{
    (void)arg;
    (void)why;
    seen.lost = true;
}

static inline void closed(void *arg)
{
    *(bool *)arg = true;
}

static inline void open_rm(const char *more)
{
    char conninfo[WORLD_PATH_SIZE], settings[WORLD_PATH_SIZE + 64];
    struct rm_options options = {
        .loop = &loop, .name = "bank", .settings = settings, .connections = CONNECTIONS, .status = status};
    struct tx_error e;

    snprintf(settings, sizeof settings, "%s %s %s", world_server_conninfo(bank, "assent_agent", conninfo),
             strstr(more, "password") == NULL ? "password='" WORLD_AGENT_PASSWORD "'" : "", more);
    seen.reported = false;
    if (ops->open(&rm, &options, &e) != TX_OK)
        fail_msg("open: %s", e.msg);
    turn_until(&seen.reported);
}

static inline void close_rm(void)
{
    bool done = false;

    ops->close(rm, closed, &done);
    turn_until(&done);
    rm = NULL;
}

/* blocking wrappers for the operations */

static inline void new_gid(char gid[GID_SIZE])
{
    struct txid id = {0xabcd, 1, ++last_sequence, 0x1234567890abcdef};

    gid_format(&id, 1, gid);
}

static inline int exec_values(struct rm_branch *w, const char *sql, int n, const char *const *values)
{
    struct rm_statement s = {.text = sql, .n_values = n, .values = values};
    struct tx_error e;
    int rc;

    seen.rows_came = false;
    rc = ops->exec(w, &s, executed, NULL, &e);
    if (rc != TX_OK) {
        snprintf(seen.text, sizeof seen.text, "%s", e.msg);
        return rc;
    }
    turn_until(&seen.rows_came);
    return seen.code;
}

static inline int exec(struct rm_branch *w, const char *sql)
{
    return exec_values(w, sql, 0, NULL);
}

/* Begins a branch under a new gid, and executes `sql` in it. */
static inline struct rm_branch *begin(char gid[GID_SIZE], const char *sql)
{
    struct rm_branch *w;

    new_gid(gid);
    w = ops->begin(rm, gid, work_lost, NULL);
    if (exec(w, sql) != TX_OK)
        fail_msg("%s: %s", sql, seen.text);
    return w;
}

static inline enum rm_outcome answer(void)
{
    turn_until(&seen.came);
    return seen.outcome;
}

static inline enum rm_outcome prepare(struct rm_branch *w, const char *gid)
{
    seen.came = false;
    ops->prepare(w, gid, answered, NULL);
    return answer();
}

static inline enum rm_outcome finish(const char *gid, bool commit)
{
    struct rm_prepared f = {.gid = gid};

    seen.came = false;
    if (commit)
        ops->commit(rm, &f, answered, NULL);
    else
        ops->rollback(rm, &f, answered, NULL);
    return answer();
}

/* Finishes a branch. Like the agent, it retries while the outcome is unknown. */
static inline enum rm_outcome finish_in_the_end(const char *gid, bool commit)
{
    enum rm_outcome outcome = RM_UNKNOWN;

    for (int i = 0; i < RETRIES && (outcome = finish(gid, commit)) == RM_UNKNOWN; i++)
        world_sleep_ms(20);
    return outcome;
}

static inline enum rm_outcome look(const char *gid)
{
    seen.came = false;
    ops->find_prepared(rm, &(struct rm_find_request){.gid = gid}, answered, NULL);
    return answer();
}

static inline enum rm_outcome status_of(const char *evidence)
{
    seen.came = false;
    ops->status(rm, evidence, answered, NULL);
    return answer();
}

static inline int list(const char *prefix, const char *after, unsigned limit)
{
    seen.came = false;
    ops->list(rm, prefix, after, limit, listed, NULL);
    turn_until(&seen.came);
    return seen.n;
}

static inline void abandon(struct rm_branch *w)
{
    seen.came = false;
    ops->abandon(w, answered, NULL);
    assert_int_equal(answer(), RM_DONE);
    ops->end(w);
}

static inline long long balance(int id)
{
    return world_sql_number(bank, "SELECT balance FROM accounts WHERE id = %d", id);
}

/* an application's own session */

static inline MYSQL *session_new(const char *user)
{
    const char *password = strcmp(user, "assent_agent") == 0 ? WORLD_AGENT_PASSWORD : "";
    MYSQL *my = mysql_init(NULL);

    if (mysql_real_connect(my, "127.0.0.1", user, password, "bank", world_server_port(bank), NULL, 0) == NULL)
        fail_msg("connect: %s", mysql_error(my));
    return my;
}

static inline unsigned session_try(MYSQL *my, const char *verb, const char *gid)
{
    char xid[XA_XID_SQL_SIZE], sql[XA_XID_SQL_SIZE + 32];
    struct txid id;
    unsigned branch;

    assert_true(gid_parse(gid, &id, &branch));
    xa_xid_format(&id, branch, xid);
    snprintf(sql, sizeof sql, "XA %s %s", verb, xid);
    mysql_query(my, sql);
    return mysql_errno(my);
}

static inline void session_exec(MYSQL *my, const char *sql)
{
    if (mysql_query(my, sql) != 0)
        fail_msg("%s: %s", sql, mysql_error(my));
}

/* Prepares a branch in this session the way libtx does. The branch adds 1 to account `to`. */
static inline void session_prepare(MYSQL *my, char gid[GID_SIZE], int to, bool receipt)
{
    char sql[XA_RECEIPT_SQL_SIZE];
    struct txid id;
    unsigned branch;

    new_gid(gid);
    assert_true(gid_parse(gid, &id, &branch));
    assert_int_equal(session_try(my, "START", gid), 0);
    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + 1 WHERE id = %d", to);
    session_exec(my, sql);
    xa_xid_receipt(world_server_dialect(bank), &id, branch, sql);
    if (receipt)
        session_exec(my, sql);
    assert_int_equal(session_try(my, "END", gid), 0);
    assert_int_equal(session_try(my, "PREPARE", gid), 0);
}

/* set-up */

/* `dialect` as in struct world_server_options. */
static inline void open_world(const struct mariadb_dialect *dialect)
{
    struct world_options options = {.name = "rm-mariadb", .fail = kit_fail};
    /* From 11.4 on, a server without a certificate makes one for itself. */
    struct world_server_options mariadb = {
        .mariadb = true, .settings = WORLD_ARGS("loose-skip-ssl"), .dialect = dialect};

    world = world_new(&options);
    bank = world_server_new(world, "bank", &mariadb);
    world_accounts(bank, 10, 100);
    ops = rm_find(world_server_kind(bank));
    assert_non_null(ops);
    uv_loop_init(&loop);
}

FIXTURE(open_group)
{
    open_world(NULL);
}

FIXTURE(set_up)
{
    open_rm("");
    if (!seen.up)
        fail_msg("the resource is down: %s", seen.error);
}

FIXTURE(tear_down)
{
    if (rm != NULL)
        close_rm();
    assert_int_equal(world_prepared_count(bank), 0);
}

static inline enum rm_outcome prove(struct rm_branch *w)
{
    seen.came = false;
    ops->get_evidence(w, answered, NULL);
    return answer();
}

static inline enum rm_outcome one_phase(struct rm_branch *w)
{
    seen.came = false;
    ops->one_phase(w, answered, NULL);
    return answer();
}

static inline enum rm_outcome look_for_work(const char *gid, struct rm_branch *w)
{
    seen.came = false;
    ops->find_prepared(rm, &(struct rm_find_request){.gid = gid, .rm_branch = w}, answered, NULL);
    return answer();
}

/* Runs the loop until the resource is down for this reason. */
static inline void await_reason(const char *words)
{
    uint64_t end = world_now_ms() + TURNS_MS;

    while (seen.up || strstr(seen.error, words) == NULL) {
        if (world_now_ms() > end)
            fail_msg("\"%s\" never says \"%s\"", seen.error, words);
        seen.reported = false;
        turn_until(&seen.reported);
    }
}

static inline void assert_down(const char *settings, const char *words)
{
    close_rm();
    open_rm(settings);
    assert_false(seen.up);
    if (strstr(seen.error, words) == NULL)
        fail_msg("\"%s\" does not say \"%s\"", seen.error, words);
}

#endif
