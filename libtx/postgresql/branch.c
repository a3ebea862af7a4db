/* branch: chooses an operation's commands, and turns their responses into answers, evidence and causes. */
#include "libtx/postgresql/branch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/txn/core/txn.h"

enum { PG_OLDEST = 130000 };

int pg_check_version(int version, struct tx_error *e)
{
    return version >= PG_OLDEST ? TX_OK : err_set(e, TX_EINVAL, "the server is older than PostgreSQL 13");
}

void pg_branch_explain(struct txn_branch *b, const struct pg_response *r)
{
    pg_explain(&b->cause, b->resource, b->op, r);
    b->detail = cause_of_database(r->sqlstate, 0);
    b->detail.is_temporary |= r->early || (r->lost && pg_is_plain_loss(r->sqlstate) && !r->is_malformed);
}

void pg_branch_list(struct txn_branch *b, const struct pg_session *session, int pid, bool is_recovering)
{
    b->is_pooled = session->is_pooled;
    if (session->is_pooled || is_recovering)
        txn_list_branch(b, OPEN_HIDDEN_BACKEND, 0);
    else
        txn_list_branch(b, (uint32_t)pid, (uint64_t)session->start);
}

bool pg_expects_reader(const struct pg_history *h)
{
    return h->was_reader && !shortcut_is_paused(&h->shortcuts, SHORTCUT_READER);
}

static bool pg_may_take(const struct pg_branch *l, enum pg_shortcut kind)
{
    return l->hints.takes_shortcuts && !l->must_undo && !shortcut_is_paused(&l->history->shortcuts, kind);
}

/* Returns the prepared statement that can replace the full question. The short question neither looks for locks
 * nor assigns an xid. So only a known writer or a lone branch may use it. */
static enum pg_shortcut pg_choose_question(const struct txn_branch *b)
{
    const struct pg_branch *l = b->link;
    const struct pg_history *h = l->history;

    if (b->op != OP_ASK || l->was_asked || l->hints.notified || clock_now_ms() >= h->until_ms)
        return SHORTCUT_NONE;
    if (l->hints.wrote)
        return SHORTCUT_QUESTION;
    if (txn_is_lone(b->txn))
        return h->needs_full ? SHORTCUT_NONE : SHORTCUT_QUESTION;
    return b->txn->n_branches > 1 && !l->hints.tries_wal ? SHORTCUT_HOLDS : SHORTCUT_NONE;
}

static void pg_choose_command(struct txn_branch *b, struct pg_command *out)
{
    const struct pg_branch *l = b->link;
    enum pg_shortcut question = pg_choose_question(b);

    if (question != SHORTCUT_NONE && pg_may_take(l, question)) {
        if (question == SHORTCUT_QUESTION)
            pg_sql_short_question(out);
        else
            pg_sql_holds_question(out);
        return;
    }
    pg_sql(b, b->op, &l->hints, l->system, out);
    pg_standby_extend(b, out);
    out->reopens =
        l->hints.has_pgpool && (b->op == OP_PREPARE || b->op == OP_COMMIT || b->op == OP_COMMIT_READ_ONLY);
    if (out->reopens)
        strcat(out->statement, PGPOOL_REOPEN);
    if (b->op == OP_COMMIT_READ_ONLY && !l->was_asked) {
        out->shortcut = SHORTCUT_READER;
        out->may_be_pooled = !l->history->is_direct;
    } else if (out->shortcut != SHORTCUT_NONE && !pg_may_take(l, out->shortcut)) {
        out->shortcut = SHORTCUT_NONE;
    }
}

static bool pg_needs_trial(const struct txn_branch *b)
{
    const struct pg_branch *l = b->link;

    return (b->op == OP_ASK || b->op == OP_PREPARE) && !l->hints.is_recovering && !l->history->hides_wal &&
           (l->history->passed_trials & 1U << b->op) == 0;
}

bool pg_branch_suspects_hidden_wal(const struct txn_branch *b, const struct pg_response *r)
{
    const struct pg_branch *l = b->link;

    return l->hints.tries_wal && pg_needs_trial(b) && !r->lost && !r->rows &&
           pg_may_hide_wal(r->sqlstate, r->text);
}

void pg_branch_repeat_without_wal(struct txn_branch *b, bool is_undone)
{
    struct pg_branch *l = b->link;

    l->history->hides_wal = true;
    l->history->shortcuts.prepared = 0;
    l->system->until_ms = 0;
    l->must_undo = !is_undone;
    b->answer = ANSWER_MISSED;
}

bool pg_branch_start(struct txn_branch *b, struct pg_command *out)
{
    struct pg_branch *l = b->link;

    if (b->op == OP_COMMIT_PREPARED && l->may_miss_standby) {
        b->answer = ANSWER_LOST; /* leaves the commit to an agent, which does wait for the standby */
        return false;
    }
    l->confirming = false;
    if (b->op == OP_PREPARE)
        pg_system_age(l->system, clock_now_ms());
    /* A reader that has notified ranks like one with locks, so that the writers have committed before it. */
    b->only_locks |= l->hints.notified && !l->hints.wrote && !l->hints.is_recovering;
    l->hints.notified = l->hints.notified && (b->txn->join != NULL || txn_is_lone(b->txn));
    l->hints.hides_wal = l->history->hides_wal;
    l->hints.tries_wal = false;
    if (!pg_standby_precede(b, out)) {
        l->hints.tries_wal = pg_needs_trial(b);
        pg_choose_command(b, out);
    }
    l->shortcut = out->shortcut;
    l->must_end_standby = out->reopens;
    return true;
}

/* If COMMIT succeeded but the server stopped waiting for its synchronous standby, starts a new wait. */
bool pg_branch_continue(struct txn_branch *b, const struct pg_response *r, struct pg_command *out)
{
    struct pg_branch *l = b->link;

    if (b->op != OP_COMMIT || !r->early || r->lost)
        return false;
    l->confirming = true;
    pg_sql_confirm(l->level, out);
    return true;
}

/* Reading the columns */

/* Reads the facts that the cache lacked, and returns the timeline. The first column is "WAL_FILE START". */
static uint32_t pg_learn_system(struct pg_branch *l, const char (*column)[PG_COLUMN_SIZE])
{
    char file[PG_COLUMN_SIZE];
    size_t n = strcspn(column[0], " ");
    uint64_t start_us = strtoull(column[0] + n, NULL, 10);
    struct pg_system_answer a = {
        .system = column[1], .backend = column[2], .database_number = column[3], .database_name = column[4]};

    snprintf(file, sizeof file, "%.*s", (int)n, column[0]);
    a.timeline = l->hints.hides_wal ? pg_timeline_derive(start_us) : pg_timeline_parse(file);
    if (*l->system->system == '\0')
        pg_system_learn(l->system, &a, l->hints.pid, clock_now_ms());
    l->system->start_us = start_us;
    return a.timeline;
}

/* Returns whether COMMIT PREPARED on this connection is known to wait long enough, and to report if it stops.
 */
static bool pg_session_waits(const struct pg_response *r, enum pg_level level)
{
    bool suffices = strcmp(r->shown, "remote_apply") == 0 || strcmp(r->shown, pg_level_setting(level)) == 0;

    return suffices && !r->hides_warnings && *r->column[PREPARE_HIDES_WARNINGS] != 't';
}

static void pg_learn_prepare(struct txn_branch *b, const struct pg_response *r, struct pg_xid_info *p)
{
    struct pg_branch *l = b->link;
    struct pg_system *system = l->system;
    bool careful = pg_system_may_have_standby(system);
    const char(*unknown)[PG_COLUMN_SIZE] = &r->column[careful ? PREPARE_CAREFUL_END : PREPARE_HIDES_WARNINGS];

    snprintf(p->xid, sizeof p->xid, "%.20s", r->column[PREPARE_XID]);
    l->level = pg_level_parse(r->column[PREPARE_STANDBY_NAMES], r->column[PREPARE_LEVEL]);
    pg_xid_info_set_position(p, r->column[PREPARE_LSN],
                             pg_standby_note_vote(b, r) ? PG_LEVEL_STREAMED : l->level);
    p->timeline =
        *system->system != '\0' && system->timeline != 0 ? system->timeline : pg_learn_system(l, unknown);
    memcpy(p->system, system->system, sizeof p->system);
    memcpy(l->identity, system->identity, sizeof l->identity);
    if (careful)
        memcpy(l->incarnation, r->column[PREPARE_INCARNATION], sizeof l->incarnation);
    system->is_volatile = strcmp(r->column[PREPARE_FSYNC], "off") == 0;
    system->standby = system->standby || l->level != PG_LEVEL_UNSTATED;
    l->may_miss_standby = l->level != PG_LEVEL_UNSTATED && !pg_session_waits(r, l->level);
}

static void pg_learn_full_question(struct txn_branch *b, const struct pg_response *r)
{
    struct pg_branch *l = b->link;
    struct pg_history *h = l->history;
    uint64_t now_ms = clock_now_ms();
    bool is_allowed = *r->column[ASK_PID] != '\0', can_remember;

    memcpy(l->incarnation, r->column[ASK_INCARNATION], sizeof l->incarnation);
    if (l->hints.uses_agent)
        identity_format_pg(r->column[ASK_SYSTEM], r->column[ASK_DATABASE_NUMBER], r->column[ASK_DATABASE_NAME],
                           l->identity);
    h->is_direct = is_allowed && strtol(r->column[ASK_PID], NULL, 10) == l->hints.pid;
    can_remember = h->is_direct && *l->incarnation != '\0';
    if (txn_is_lone(b->txn) && !l->hints.wrote) /* a short question, which sees foreign tables, may follow */
        h->was_reader = !b->wrote && is_allowed && (h->was_reader || !can_remember);
    h->needs_full = h->needs_full && now_ms < h->until_ms;
    if (!can_remember || now_ms >= h->until_ms)
        h->until_ms = can_remember ? now_ms + PG_SYSTEM_MS : 0;
    memcpy(h->incarnation, l->incarnation, sizeof h->incarnation);
    memcpy(h->identity, l->identity, sizeof h->identity);
}

static void pg_learn_prepared_question(struct txn_branch *b)
{
    struct pg_branch *l = b->link;

    memcpy(l->incarnation, l->history->incarnation, sizeof l->incarnation);
    memcpy(l->identity, l->history->identity, sizeof l->identity);
    if (l->shortcut == SHORTCUT_QUESTION && !l->hints.wrote)
        l->history->was_reader = !b->wrote;
}

static void pg_learn_ask(struct txn_branch *b, const struct pg_response *r, struct pg_xid_info *p)
{
    struct pg_branch *l = b->link;

    snprintf(p->xid, sizeof p->xid, "%.20s", r->column[ASK_XID]);
    l->level = pg_level_parse(r->column[ASK_STANDBY_NAMES], r->column[ASK_LEVEL]);
    b->may_notify = !b->wrote && !l->hints.is_recovering;
    if (l->shortcut != SHORTCUT_QUESTION)
        b->only_locks |= b->wrote && *r->column[ASK_CHANGES_ROWS] == 'f';
    if (l->shortcut != SHORTCUT_NONE)
        pg_learn_prepared_question(b);
    else
        pg_learn_full_question(b, r);
}

/* Stores what the response to OP_ASK or OP_PREPARE contains: the evidence, whether the branch has written, and
 * facts about the server. */
static void pg_learn(struct txn_branch *b, const struct pg_response *r)
{
    struct pg_branch *l = b->link;
    struct pg_xid_info p = {.timeline = 0};

    if (!r->rows || (b->op != OP_ASK && b->op != OP_PREPARE))
        return;
    if (l->hints.tries_wal)
        l->history->passed_trials |= 1U << b->op;
    b->wrote = *r->column[0] != '\0';
    if (b->op == OP_ASK)
        pg_learn_ask(b, r, &p);
    else
        pg_learn_prepare(b, r, &p);
    memcpy(l->xid, p.xid, sizeof l->xid);
    pg_xid_info_format(&p, b->evidence);
}

/* Answers and their causes */

void pg_branch_explain_unconfirmed(struct txn_branch *b)
{
    if (b->op == OP_PREPARE)
        branch_refuse_for_now(b, "prepare: its synchronous standby has not confirmed it");
    else
        err_set(&b->cause, TX_EINDOUBT,
                "%s: committed, but its synchronous standby has not confirmed it; after a failover the change "
                "may be missing",
                b->resource);
}

/* Returns whether the command was a shortcut that has missed, or a short question that leaves the answer open.
 */
static bool pg_has_missed(struct txn_branch *b, const struct pg_response *r)
{
    struct pg_branch *l = b->link;
    struct pg_history *h = l->history;

    l->was_asked |= b->op == OP_ASK;
    l->must_undo = l->shortcut != SHORTCUT_NONE && shortcut_take(&h->shortcuts, l->shortcut, r);
    if (l->must_undo || l->shortcut != SHORTCUT_QUESTION || !r->rows || r->lost || *r->column[ASK_XID] != '\0')
        return l->must_undo;
    if (strcmp(r->column[ASK_FOREIGN_SIZE], "0") == 0)
        return l->hints.wrote;
    h->needs_full = true;
    h->was_reader = false;
    return true;
}

void pg_branch_take(struct txn_branch *b, const struct pg_response *r)
{
    const struct pg_branch *l = b->link;

    if (pg_standby_take(b, r))
        return;
    if (pg_has_missed(b, r)) {
        b->answer = ANSWER_MISSED;
        return;
    }
    /* Repeat the trials, because a pooler may have changed to a server that hides its WAL. */
    if ((b->op == OP_ASK || b->op == OP_PREPARE) && *l->system->backend == '\0' &&
        pg_may_hide_wal(r->sqlstate, r->text))
        l->history->passed_trials = 0;
    pg_learn(b, r);
    if (l->confirming)
        b->answer = pg_has_confirmed(r) ? ANSWER_YES : ANSWER_LOST;
    else
        b->answer = pg_judge(b->op, r);
    if (l->confirming && b->answer == ANSWER_LOST)
        pg_branch_explain_unconfirmed(b);
    else if (b->op == OP_COMMIT && b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: connection lost during COMMIT; run SELECT pg_xact_status('%s') there, except after a "
                "crash or failover",
                b->resource, l->xid);
    else if (b->answer != ANSWER_YES && b->answer != ANSWER_READ_ONLY)
        pg_branch_explain(b, r);
}

void pg_branch_explain_uncommitted(struct txn_branch *b)
{
    branch_refuse_for_now(b, "connection lost during COMMIT, the server did not commit");
}

void pg_branch_explain_fate(struct txn_branch *b, enum pg_fate fate)
{
    b->was_ended |= fate != PG_HELD;
    if (fate == PG_COMMITTED)
        err_set(&b->cause, TX_EHEURISTIC,
                "%s: its branch is committed, because COMMIT was sent on its connection" PG_ENDED_REMEDY,
                b->resource);
    else if (fate == PG_UNKNOWN)
        err_set(&b->cause, TX_EHAZARD,
                "%s: its branch may be committed, because COMMIT or PREPARE TRANSACTION was sent on its "
                "connection" PG_ENDED_REMEDY,
                b->resource);
    else if (fate == PG_OVERRUN)
        err_set(&b->cause, TX_EHAZARD,
                "%s: its branch was rolled back on its connection, and later statements there may have "
                "committed by themselves" PG_ENDED_REMEDY,
                b->resource);
    else if (fate != PG_HELD)
        branch_refuse(b, "its branch is rolled back, because ROLLBACK or a COMMIT that failed was sent on its "
                         "connection, or the connection was closed" PG_ENDED_REMEDY);
}
