/* steps_begin: begins and marks a branch of the caller's own driver.
 *
 * Before a connection's first branch, libtx asks the server which session it has. If the driver hides the pid,
 * libtx cannot detect a pooler, so it asks after each BEGIN. That query fixes the isolation level, so the
 * marker's script then chains a new transaction.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/announce.h"
#include "libtx/postgresql/steps_internal.h"
#include "libtx/txn/core/txn.h"

#define SESSION_COLUMNS                                                                          \
    PG_SESSION_COLUMNS ", pg_catalog.current_setting('server_version_num'), " GUARD_ALLOWS_TOKEN \
                       ", pg_catalog.pg_is_in_recovery()"

static void steps_ask_session(struct txn_branch *b)
{
    bool needs_route = steps_memory(b)->session.pgpool == PGPOOL_UNKNOWN;
    char sql[CONN_SQL_SIZE];

    guard_row_sql(needs_route ? SESSION_COLUMNS ", " PGPOOL_ROUTE_COLUMN : SESSION_COLUMNS, sql);
    steps_send_query(b, STAGE_SESSION, sql);
}

static void steps_begun(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    const struct pg_session *session = &steps_memory(b)->session;

    l->branch.hints.has_pgpool = session->pgpool == PGPOOL_PRESENT;
    l->target.stamp = (uint64_t)session->start;
    if (session->is_pooled)
        l->target.backend = l->target.stamp = 0;
    pg_branch_list(b, session, (int)l->target.backend, l->branch.hints.is_recovering);
    steps_end(b, ANSWER_YES);
}

static void steps_start_track(const struct txn_branch *b)
{
    steps_memory(b)->track =
        (struct pg_track){.fate = PG_HELD, .in_block = true, .savepoint = steps_has_flag(b, TXN_ADOPT)};
}

static void steps_mark(const struct txn_branch *b, unsigned flags, char out[CONN_SQL_SIZE])
{
    struct steps_link *l = b->link;

    l->mark.is_set = true;
    l->mark.has_token = steps_memory(b)->allows_token;
    guard_begin_sql(&l->mark, flags, !steps_can(b, TX_TAGS), out);
}

static void steps_send_begin(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    unsigned flags = b->exchange->flags | (l->has_opened ? TXN_BEGUN : 0);
    char mark[CONN_SQL_SIZE], sql[sizeof PGPOOL_STAY + CONN_SQL_SIZE];

    if (steps_has_flag(b, TXN_ANNOUNCED)) {
        l->has_begun = true;
        l->status = BLOCK_UNKNOWN;
        steps_start_track(b);
        steps_begun(b);
        return;
    }
    /* The session's query has fixed the isolation level of the open transaction, so begin a new one. */
    if (l->has_session && (flags & TXN_BEGUN) != 0)
        flags &= ~(unsigned)TXN_IDLE;
    steps_mark(b, flags, mark);
    snprintf(sql, sizeof sql, "%s%s", steps_memory(b)->session.pgpool == PGPOOL_PRESENT ? PGPOOL_STAY : "",
             mark);
    steps_send(b, STAGE_BEGIN, TX_SCRIPT, sql);
}

static bool steps_asks_in_block(const struct txn_branch *b)
{
    return b->exchange->conn->backend == 0 && !steps_has_flag(b, TXN_ANNOUNCED);
}

/* Asks a standby again for each branch that may write, because it can be promoted. */
static bool steps_must_ask_session(const struct txn_branch *b)
{
    const struct steps_memory *m = steps_memory(b);

    return m->version == 0 || !m->session.is_known || m->session.pgpool == PGPOOL_UNKNOWN ||
           steps_asks_in_block(b) || (m->is_recovering && !steps_has_flag(b, TXN_READ_ONLY));
}

static bool steps_may_be_in_block(const struct txn_branch *b)
{
    return ((const struct steps_link *)b->link)->has_opened || steps_has_flag(b, TXN_BEGUN | TXN_ADOPT) ||
           !steps_has_flag(b, TXN_IDLE | TXN_ANNOUNCED);
}

/* Returns whether BEGIN must be a request of its own. */
static bool steps_must_open(const struct txn_branch *b)
{
    const struct steps_link *l = b->link;

    if (l->has_opened || steps_has_flag(b, TXN_BEGUN | TXN_ADOPT | TXN_ANNOUNCED))
        return false;
    return steps_asks_in_block(b) || l->branch.probe.stage == PGPOOL_SAVE ||
           steps_memory(b)->session.pgpool == PGPOOL_PRESENT;
}

static void steps_continue_begin(struct txn_branch *b)
{
    const struct steps_link *l = b->link;
    const char *probe = pgpool_sql(&l->branch.probe);

    if (steps_must_open(b))
        steps_send(b, STAGE_OPEN, TX_SCRIPT, "BEGIN");
    else if (!l->has_session && steps_must_ask_session(b))
        steps_ask_session(b);
    else if (probe != NULL)
        steps_send(b, STAGE_PROBE, TX_SCRIPT, probe);
    else
        steps_send_begin(b);
}

void steps_start_begin(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    struct steps_memory *m = steps_memory(b);
    uint64_t pid = b->exchange->conn->backend;

    l->owner = b;
    gid_format(&b->txn->id, b->number, l->mark.gid);
    l->is_adopted = steps_has_flag(b, TXN_ADOPT | TXN_ANNOUNCED);
    l->branch.system = &m->system;
    l->branch.history = &m->history;
    l->branch.session = &m->session;
    l->branch.hints = (struct pg_hints){
        .version = m->version, .pid = (int)pid, .is_recovering = m->is_recovering, .uses_agent = true};
    l->target.backend = pid;
    if (steps_has_flag(b, TXN_ANNOUNCED) &&
        (steps_has_flag(b, TXN_ADOPT | TXN_BEGUN) || !steps_can(b, TX_SCRIPT_VALUE))) {
        branch_refuse(b, "begin: TXN_ANNOUNCED needs TX_SCRIPT_VALUE, and excludes TXN_ADOPT and TXN_BEGUN");
        b->cause.code = TX_ESTATEMENT;
        steps_end(b, ANSWER_NO);
    } else {
        steps_continue_begin(b);
    }
}

static void steps_refuse_begin(struct txn_branch *b)
{
    const struct pg_response *r = &((struct steps_link *)b->link)->response;

    if (strstr(r->text, GUARD_HAS_WORK) != NULL)
        branch_refuse(b, "begin: " GUARD_HAS_WORK
                         ", which is rolled back now; enlist it first, before any statement");
    else if (strcmp(r->sqlstate, "25P01") == 0)
        branch_refuse(b,
                      "begin: the connection is in no transaction; enlist it without TXN_ADOPT or TXN_BEGUN");
    else
        pg_branch_explain(b, r);
    b->detail.is_temporary |=
        r->lost && !r->is_malformed; /* a pooler reports a dead server with its own code */
    b->cause.code = r->lost ? TX_EIO : TX_ESTATEMENT;
    steps_send(b, STAGE_UNDO_BEGIN, TX_SCRIPT, "ROLLBACK");
}

void steps_take_session(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;
    struct steps_memory *m = steps_memory(b);
    const struct pg_response *r = &l->response;

    if (!steps_read(b, reply, true)) {
        steps_refuse_begin(b);
        return;
    }
    m->version = l->branch.hints.version = (int)strtol(r->column[2], NULL, 10);
    m->is_recovering = l->branch.hints.is_recovering = *r->column[4] == 't';
    m->allows_token = *r->column[3] == 't';
    l->has_session = true;
    if (steps_asks_in_block(b))
        l->target.backend = strtoul(r->column[0], NULL, 10);
    pg_session_learn(&m->session, r->column[0], r->column[1], (int)l->target.backend);
    if (pg_check_version(m->version, &b->cause) != TX_OK) {
        err_wrap(&b->cause, TX_ESTATEMENT, "%s: begin", b->resource);
        m->session.is_known = false;
        steps_send(b, STAGE_UNDO_BEGIN, TX_SCRIPT, "ROLLBACK");
        return;
    }
    if (m->session.pgpool == PGPOOL_UNKNOWN)
        pgpool_start(&l->branch.probe, b, &m->session, r->column[5], steps_may_be_in_block(b));
    steps_continue_begin(b);
}

void steps_take_open(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;

    l->has_opened = steps_read(b, reply, false);
    if (l->has_opened)
        steps_continue_begin(b);
    else
        steps_refuse_begin(b);
}

void steps_take_probe(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;

    (void)steps_read(b, reply, false);
    if (!pgpool_take(&l->branch.probe, &l->response)) {
        steps_refuse_begin(b);
        return;
    }
    memset(&l->response, 0, sizeof l->response);
    steps_continue_begin(b);
}

void steps_take_begin(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;

    steps_start_track(b);
    l->has_begun = steps_read(b, reply, false);
    if (!l->has_begun)
        steps_refuse_begin(b);
    else
        steps_begun(b);
}

void steps_take_undo_begin(struct txn_branch *b, const struct conn_reply *reply)
{
    if (reply->kind != TX_REPLY_OK)
        conn_close(b);
    steps_end(b, b->cause.code == TX_EIO ? ANSWER_LOST : ANSWER_NO);
}

/* Returns the marker's script before the first text that could end the branch or set a savepoint, because a
 * return to a savepoint would remove a later marker. It does the same for any statement after the question,
 * which a bare COMMIT would not check. */
const char *steps_announce(struct tx_conn *conn, const char *sql)
{
    const struct txn_branch *b = conn->branch;
    struct steps_link *l = b->link;
    bool is_first = !l->has_statement;
    enum pg_text text;

    if (sql != NULL && b->op == OP_NONE) {
        l->has_setting = l->has_setting || pg_text_changes_session(sql);
        l->branch.hints.notified = l->branch.hints.notified || pg_text_notifies(sql);
    }
    if (!steps_has_flag(b, TXN_ANNOUNCED) || !l->has_begun || l->mark.is_set)
        return NULL;
    l->has_stray |= b->op != OP_NONE;
    if (l->has_stray)
        return NULL;
    text = b->state == BRANCH_WRITER ? TEXT_OTHER : pg_read_text(sql);
    l->has_statement = true;
    l->status = BLOCK_UNKNOWN;
    l->may_write |= text == TEXT_WRITE;
    if (text != TEXT_OTHER)
        return NULL;
    l->is_adopted = !is_first;
    steps_mark(b, is_first ? TXN_BEGUN | TXN_IDLE : TXN_ADOPT, b->exchange->sql);
    return b->exchange->sql;
}
