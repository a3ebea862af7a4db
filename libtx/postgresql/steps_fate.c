/* steps_fate: rolls back a branch of the caller's own driver, and finds out whether the application has ended
 * it first. With TX_TAGS the command tags show how it did that, and otherwise the marker does (guard.h). */
#include <string.h>

#include "libtx/postgresql/steps_internal.h"
#include "libtx/txn/core/txn.h"

/* Without TX_TAGS the caller may leave out results. Then libtx uses only results that prove something on their
 * own. */
void tx_conn_note_result(tx_conn *conn, const char *tag, int status)
{
    struct steps_memory *m;
    bool is_complete;

    if (conn == NULL || conn->kind != &pg_conn_kind)
        return;
    m = (struct steps_memory *)conn->memory;
    is_complete = (conn->abilities & TX_TAGS) != 0;
    if (conn->branch != NULL && conn->snapshot == NULL) {
        struct steps_link *l = conn->branch->link;
        /* An idle session before the first statement shows a refused BEGIN, and not the branch's end. */
        bool has_not_begun = steps_has_flag(conn->branch, TXN_ANNOUNCED) && !l->has_statement && tag == NULL &&
                             status == BLOCK_NONE;

        l->status = has_not_begun ? BLOCK_UNKNOWN : (enum pg_block)status;
        if (has_not_begun) {
            m->track.failed = false;
            return;
        }
    }
    if (tag != NULL) {
        shortcut_note_tag(&m->history.shortcuts, tag);
        if (pg_tag_writes(tag))
            tx_conn_note_write(conn);
        if (conn->branch != NULL && conn->snapshot == NULL &&
            (strcmp(tag, "NOTIFY") == 0 || strcmp(tag, "LISTEN") == 0)) {
            conn->branch->txn->has_notified = true;
            ((struct steps_link *)conn->branch->link)->branch.hints.notified = true;
        }
        /* The last ROLLBACK has not ended the block, so this commits work of the transaction. */
        if (pg_tag_commits(tag) && m->track.stays_in_block && !m->track.begun_again)
            pg_track_confirm(&m->track);
        if (is_complete || pg_tag_commits(tag))
            pg_track_command(&m->track, tag);
    }
    if (is_complete || status == BLOCK_NONE)
        pg_track_status(&m->track, (enum pg_block)status);
}

/* Adds what the tags show to what the guard has found. */
static void steps_consult_tags(struct txn_branch *b, enum pg_block status)
{
    struct steps_link *l = b->link;
    enum pg_fate fate = pg_track_fate(&steps_memory(b)->track, status);

    if (l->has_begun && l->found != FOUND_HELD && fate != PG_HELD && fate != PG_DOUBTFUL)
        l->found = FOUND_LEFT;
}

/* Returns how the connection has left the branch. Reports a ROLLBACK as PG_OVERRUN, because another statement
 * may be in flight after it. */
static enum pg_fate steps_fate_by_tags(const struct txn_branch *b)
{
    enum pg_fate fate = pg_track_fate(&steps_memory(b)->track, BLOCK_NONE);

    if (!steps_can(b, TX_TAGS))
        return PG_UNKNOWN;
    return fate == PG_ROLLED_BACK ? PG_OVERRUN : fate;
}

void steps_roll_back(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    char sql[CONN_SQL_SIZE] = "ROLLBACK";
    bool is_plain, is_guarded;

    steps_consult_tags(b, l->found == FOUND_FAILED ? BLOCK_FAILED : BLOCK_OPEN);
    is_plain =
        (steps_can(b, TX_TAGS) && l->found != FOUND_NOTHING) || (!l->mark.is_set && l->found != FOUND_LEFT);
    is_guarded = !is_plain && !guard_rollback_sql(&l->mark, l->is_adopted, l->found, sql);
    l->branch.must_end_standby = l->branch.hints.has_pgpool && strcmp(sql, "ROLLBACK") != 0;
    if (l->branch.must_end_standby)
        strcat(sql, PGPOOL_REOPEN);
    steps_send(b, is_guarded ? STAGE_GUARDED_ROLLBACK : STAGE_ROLLBACK, TX_SCRIPT, sql);
}

static void steps_explain_fate(struct txn_branch *b, enum pg_fate fate)
{
    if (fate == PG_UNKNOWN)
        err_set(
            &b->cause, TX_EHAZARD,
            "%s: its branch was ended on its connection, and may be committed: the session does not show how, "
            "as after RESET ALL or PREPARE, behind a pooler or if enlisted late" PG_ENDED_REMEDY,
            b->resource);
    else
        pg_branch_explain_fate(b, fate);
}

void steps_explain_loss(struct txn_branch *b)
{
    const struct steps_link *l = b->link;

    if (l->found != FOUND_FAILED) /* otherwise steps_roll_back() has consulted them, with a known status */
        steps_consult_tags(b, BLOCK_UNKNOWN);
    if (l->found == FOUND_LEFT)
        steps_explain_fate(b, steps_fate_by_tags(b));
}

/* A connection on which the rollback fails must be closed, so that the server rolls back. */
static void steps_lose_rollback(struct txn_branch *b)
{
    conn_close(b);
    steps_explain_loss(b);
    steps_end(b, ANSWER_LOST);
}

void steps_take_rollback(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;
    enum guard_finding found =
        reply->kind == TX_REPLY_ERROR ? guard_read_error(reply->sqlstate) : FOUND_NOTHING;

    if (reply->kind == TX_REPLY_OK && l->found == FOUND_LEFT && l->has_begun) {
        steps_explain_fate(b, steps_can(b, TX_TAGS) ? steps_fate_by_tags(b) : PG_OVERRUN);
        steps_end(b, ANSWER_NO);
    } else if (reply->kind == TX_REPLY_OK) {
        steps_end(b, ANSWER_YES);
    } else if (l->stage == STAGE_GUARDED_ROLLBACK && (found == FOUND_LEFT || found == FOUND_FAILED)) {
        l->found = found;
        steps_roll_back(b);
    } else if (found == FOUND_LEFT) {
        l->found = found;
        steps_send_query(b, STAGE_FATE, guard_fate_sql);
    } else {
        steps_lose_rollback(b);
    }
}

void steps_take_fate(struct txn_branch *b, const struct conn_reply *reply)
{
    if (reply->kind != TX_REPLY_OK) {
        steps_lose_rollback(b);
        return;
    }
    steps_explain_fate(b, guard_read_fate(((const struct steps_link *)b->link)->mark.gid, reply->text));
    steps_end(b, ANSWER_NO);
}
