/* steps: turns each command of branch.h into guarded requests (guard.h), and their replies
 * into the response that libpq would have given. An operation can take several requests; each has a stage. */
#include "libtx/postgresql/steps.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/postgresql/steps_internal.h"

/* How long the agent may take to confirm a PREPARE that raised a warning. Either the standby is down, or the
 * warning came from a trigger and the confirmation is immediate. */
enum { WARNED_CONFIRM_MS = 2000 };

/* Replies */

/* Returns whether the reply leaves open what the server did. Drivers report the error with which the server
 * ends a session as an ordinary one. Their own errors have no SQLSTATE, or one of the classes 00 to 02, which
 * mean success. */
static bool steps_is_lost(const struct conn_reply *reply)
{
    static const char *const unclear[] = {"00", "01", "02", "08", "25P03", "25P04", "53100", "57P", "58", "XX"};
    bool is_lost = reply->kind == TX_REPLY_LOST;

    if (reply->kind != TX_REPLY_ERROR)
        return is_lost;
    for (size_t i = 0; i < sizeof unclear / sizeof *unclear; i++)
        is_lost = is_lost || strncmp(reply->sqlstate, unclear[i], strlen(unclear[i])) == 0;
    return is_lost || strlen(reply->sqlstate) != sizeof reply->sqlstate - 1;
}

static bool steps_is_staged(const struct txn_branch *b)
{
    return b->op == OP_PREPARE && b->session != NULL;
}

/* Returns whether the server may have committed or prepared in spite of this error. The server ignores a cancel
 * request while it commits or prepares. If it then logs the statement's duration, it sends the error after the
 * command tag, and drivers report only the error. And a server that cannot write its log ends with the SQLSTATE
 * of the system's error. That matters for a PREPARE only if it is staged, because recovery would then commit
 * (parallel_commit.h). */
static bool steps_may_hide_success(const struct txn_branch *b, const struct conn_reply *reply)
{
    const char *code = reply->sqlstate;
    enum steps_stage stage = ((const struct steps_link *)b->link)->stage;
    bool ends_branch = b->op == OP_PREPARE || b->op == OP_COMMIT || b->op == OP_COMMIT_READ_ONLY;
    bool may_be_crash = strncmp(code, "53", 2) == 0 || strcmp(code, "42501") == 0 || strcmp(code, "42809") == 0;

    /* The driver may have repeated a PREPARE that had succeeded. */
    if (strstr(reply->text, GUARD_MOVED) != NULL)
        return true;
    return ends_branch && stage == STAGE_COMMAND &&
           (strcmp(code, "57014") == 0 || (may_be_crash && (b->op == OP_COMMIT || steps_is_staged(b))));
}

bool pg_steps_read(const struct conn_reply *reply, bool has_row, struct pg_response *r)
{
    if (reply->kind == TX_REPLY_OK && (!has_row || guard_read_row(reply->text, r)))
        return true;
    r->rows = false;
    r->is_malformed = reply->kind == TX_REPLY_OK;
    r->lost = r->is_malformed || steps_is_lost(reply);
    if (reply->kind == TX_REPLY_ERROR)
        memcpy(r->sqlstate, reply->sqlstate, sizeof r->sqlstate);
    pg_first_line(r->text, sizeof r->text,
                  reply->kind == TX_REPLY_OK ? "the reply lacks the query's value; check the driver's abilities"
                                             : reply->text);
    return false;
}

bool steps_read(struct txn_branch *b, const struct conn_reply *reply, bool has_row)
{
    struct pg_response *r = &((struct steps_link *)b->link)->response;

    if (pg_steps_read(reply, has_row, r))
        return true;
    if (strcmp(r->sqlstate, "42501") == 0 && b->exchange->conn != NULL) /* the token's rights may be gone */
        steps_memory(b)->version = 0;
    r->lost = r->lost || steps_may_hide_success(b, reply);
    if (r->lost)
        conn_close(b);
    return false;
}

/* Delegations to the agent */

static void steps_start_delegation(struct txn_branch *b, enum delegation_kind kind, uint64_t deadline_ms)
{
    struct steps_link *l = b->link;

    l->target.identity = l->branch.identity;
    l->target.xid = l->branch.xid;
    l->target.incarnation = l->branch.incarnation;
    l->target.level = l->branch.level;
    l->stage = kind == DELEGATION_LOOK_UP ? STAGE_LOOK_UP : STAGE_CONFIRM;
    delegation_start(&l->delegation, b, kind, &l->target, deadline_ms);
}

static void steps_end_delegation(struct txn_branch *b, enum branch_answer answer)
{
    struct steps_link *l = b->link;
    struct tx_error first;

    if (l->stage == STAGE_CONFIRM && answer != ANSWER_YES)
        pg_branch_explain_unconfirmed(b);
    else if (answer == ANSWER_NO)
        pg_branch_explain_uncommitted(b);
    first = b->cause;
    if (answer == ANSWER_LOST && !l->has_delegation_failed)
        err_set(&b->cause, first.code, "%s (%s)", first.msg, l->delegation.error.msg);
    l->has_delegation_failed = answer == ANSWER_LOST;
    steps_end(b, answer);
}

/* Commands */

void steps_send_query(struct txn_branch *b, enum steps_stage stage, const char *select)
{
    bool is_plain = steps_memory(b)->session.pgpool == PGPOOL_ABSENT;
    char sql[CONN_SQL_SIZE + sizeof PGPOOL_ON_PRIMARY];

    snprintf(sql, sizeof sql, "%s%s", select, is_plain ? "" : PGPOOL_ON_PRIMARY);
    steps_send(b, stage, TX_QUERY, sql);
}

/* Returns whether the command runs inside the branch's transaction. */
static bool steps_needs_guard(const struct txn_branch *b)
{
    return b->op != OP_COMMIT_PREPARED && b->op != OP_ROLLBACK_PREPARED;
}

/* Returns whether the driver reads a value that follows other statements in a script. */
static bool steps_takes_prefix(const struct txn_branch *b)
{
    return steps_can(b, TX_SCRIPT_VALUE) || (steps_can(b, TX_COPY_VALUE) && steps_can(b, TX_LATE_COPY));
}

/* The other branches have committed by the time that a held reader does. So a check could only lose a statement
 * that has strayed into it, and it commits like a writer. */
static enum branch_op steps_guarded_op(const struct txn_branch *b)
{
    return b->op == OP_COMMIT_READ_ONLY && b->may_notify ? OP_COMMIT : b->op;
}

/* `prefix` is "", or ends with a semicolon and needs steps_takes_prefix(). A staged vote without
 * a marker sets its savepoint after the guard, so that a new session fails with GUARD_MOVED and counts as lost.
 */
static void steps_send_guarded(struct txn_branch *b, const char *prefix, const struct guard_mark *mark)
{
    struct steps_link *l = b->link;
    const struct pg_command *c = &l->command;
    const char *separator = *c->statement != '\0' ? "; " : "";
    char guard[GUARD_SQL_SIZE], sql[CONN_SQL_SIZE];

    if (steps_is_staged(b) && !mark->is_set) {
        prefix = "";
        separator = "; " SHORTCUT_SAVE;
    }
    guard_sql(mark, steps_is_staged(b) ? l->branch.hints.pid : 0, steps_guarded_op(b), c->columns, guard);
    if (*prefix == '\0' && *c->statement == '\0') {
        steps_send_query(b, STAGE_COMMAND, guard);
    } else if (*c->columns == '\0' || steps_can(b, TX_SCRIPT_VALUE)) {
        snprintf(sql, sizeof sql, "%s%s%s%s", prefix, guard, separator, c->statement);
        steps_send(b, STAGE_COMMAND, TX_SCRIPT, sql);
    } else if (steps_can(b, TX_COPY_VALUE)) {
        snprintf(sql, sizeof sql, "%sCOPY (%s) TO STDOUT%s%s", prefix, guard, separator, c->statement);
        l->is_copied = true;
        steps_send(b, STAGE_COMMAND, TX_SCRIPT, sql);
    } else {
        steps_send_query(b, STAGE_COLUMNS, guard);
    }
}

static void steps_send_shortcut(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    enum shortcut_form form = steps_can(b, TX_SCRIPT_VALUE) ? FORM_VALUE : FORM_COPY;
    char sql[SHORTCUT_SQL_SIZE];

    shortcut_sql(&l->branch.history->shortcuts, &b->txn->local_id, &l->command, form,
                 l->mark.is_set ? l->mark.gid : NULL, sql);
    l->is_copied = form == FORM_COPY && *l->command.columns != '\0';
    steps_send(b, STAGE_COMMAND, TX_SCRIPT, sql);
}

/* Commits after a question that has found the connection in the branch. It sends no guard without a marker,
 * because nothing has come between the two. Otherwise it prefers the question's savepoint, which is cheaper. */
static void steps_send_commit(struct txn_branch *b)
{
    const struct steps_link *l = b->link;
    char released[sizeof SHORTCUT_RELEASE + PG_STATEMENT_SIZE];

    strcpy(stpcpy(released, SHORTCUT_RELEASE), l->command.statement);
    if (!l->mark.is_set)
        steps_send(b, STAGE_COMMAND, TX_SCRIPT, l->command.statement);
    else if (!l->has_savepoint)
        steps_send_guarded(b, "", &l->mark);
    else if (steps_guarded_op(b) == OP_COMMIT)
        steps_send(b, STAGE_COMMAND, TX_SCRIPT, released);
    else
        steps_send_guarded(b, SHORTCUT_RELEASE, &(const struct guard_mark){.is_set = false});
}

static void steps_send_command(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    bool saves_for_trial = l->branch.hints.tries_wal && steps_takes_prefix(b);

    l->is_copied = false;
    if (!steps_needs_guard(b))
        steps_send(b, STAGE_COMMAND, TX_SCRIPT, l->command.statement);
    else if (l->command.shortcut != SHORTCUT_NONE)
        steps_send_shortcut(b);
    else if (b->op == OP_COMMIT || b->op == OP_COMMIT_READ_ONLY)
        steps_send_commit(b);
    else if (l->branch.must_undo)
        steps_send_guarded(b, SHORTCUT_UNDO, &l->mark);
    else
        steps_send_guarded(b, l->mark.is_set && !saves_for_trial ? "" : SHORTCUT_SAVE, &l->mark);
}

/* Sends a command that follows the end of the branch's transaction, and so has no guard. */
static void steps_send_following(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    const struct pg_command *c = &l->command;
    char sql[CONN_SQL_SIZE];

    memset(&l->response, 0, sizeof l->response);
    if (*c->statement == '\0') {
        guard_row_sql(c->columns, sql);
        steps_send_query(b, STAGE_FOLLOW, sql);
    } else {
        snprintf(sql, sizeof sql, "SELECT %s; %s", c->columns, c->statement);
        steps_send(b, STAGE_FOLLOW, TX_SCRIPT, sql);
    }
}

static void steps_take_response(struct txn_branch *b)
{
    struct steps_link *l = b->link;

    pg_branch_take(b, &l->response);
    l->stage = STAGE_OVER;
    if (pg_standby_follow(b, &l->command))
        steps_send_following(b);
}

/* Closes the connection behind Pgpool-II, because no rollback follows that would end the standby's transaction.
 */
static void steps_take_failed_wait(struct txn_branch *b)
{
    struct steps_link *l = b->link;

    b->keeps_settings |= b->op == OP_PREPARE && l->has_setting;
    if (l->branch.must_end_standby)
        conn_close(b);
    l->branch.must_end_standby = false;
    steps_take_response(b);
}

static void steps_take_following(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;

    if (!steps_read(b, reply, *l->command.statement == '\0')) {
        steps_take_failed_wait(b);
        return;
    }
    strcpy(l->response.tag, "CALL");
    steps_take_response(b);
}

static void steps_take_failure(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    bool was_guarded = steps_needs_guard(b) && !l->response.lost;

    if (pg_standby_has_failed(b, &l->response)) {
        steps_take_failed_wait(b);
        return;
    }
    l->branch.must_end_standby = false; /* another command or the rollback follows */
    if (l->stage != STAGE_UNDO_TRIAL && pg_branch_suspects_hidden_wal(b, &l->response)) {
        steps_send(b, STAGE_UNDO_TRIAL, TX_SCRIPT, SHORTCUT_UNDO "RELEASE " SHORTCUT_SAVEPOINT);
        return;
    }
    steps_take_response(b);
    if (b->answer == ANSWER_MISSED)
        return;
    if (strstr(l->response.text, GUARD_MOVED) != NULL)
        branch_refuse(b, "prepare: " GUARD_MOVED "; enlist a new connection after each reconnect");
    if (l->response.lost && (b->op == OP_ASK || b->op == OP_PREPARE || l->branch.shortcut == SHORTCUT_READER))
        steps_explain_loss(b);
    if (!was_guarded)
        return;
    l->found = guard_read_error(l->response.sqlstate);
    b->was_ended |= l->found == FOUND_LEFT;
    if (l->found == FOUND_LEFT && strstr(l->response.text, GUARD_LEFT) == NULL)
        l->found = FOUND_FAILED; /* another check, or a deferred trigger, has the guard's SQLSTATE */
    if (shortcut_has_left(&l->response)) {
        l->found = FOUND_LEFT;
        b->was_ended = true;
    }
    if (l->found == FOUND_LEFT)
        branch_refuse(b, GUARD_LEFT ", or was reset" PG_ENDED_REMEDY);
    else if (strstr(l->response.text, GUARD_STRAYED) != NULL)
        branch_refuse(b, GUARD_STRAYED "; finish all its statements first");
}

static void steps_take_save(struct txn_branch *b, const struct conn_reply *reply)
{
    if (steps_read(b, reply, false))
        steps_send_command(b);
    else
        steps_take_failure(b);
}

/* If the savepoint is gone, the trial's own error counts. */
static void steps_take_undo_trial(struct txn_branch *b, const struct conn_reply *reply)
{
    if (reply->kind == TX_REPLY_OK) {
        pg_track_confirm(&steps_memory(b)->track);
        pg_branch_repeat_without_wal(b, true);
        steps_end(b, b->answer);
        return;
    }
    if (steps_is_lost(reply))
        conn_close(b);
    steps_take_failure(b);
}

static void steps_take_columns(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;

    if (!steps_read(b, reply, true)) {
        steps_take_failure(b);
        return;
    }
    l->command.columns[0] = '\0';
    steps_send_command(b);
}

/* The server has a synchronous standby, and may have stopped waiting for it. A caller reports any warning, not
 * only that one. So a warning proves nothing, and the agent decides. */
static void steps_check_standby(struct txn_branch *b, bool warned)
{
    struct steps_link *l = b->link;
    bool can_hear = steps_can(b, TX_WARNINGS);

    if (b->op == OP_PREPARE && can_hear && !warned && l->command.shows_level && !b->is_pooled &&
        !l->branch.hints.has_pgpool) {
        steps_send(b, STAGE_SHOW, TX_QUERY, "SHOW synchronous_commit");
        return;
    }
    l->response.early = warned && b->op == OP_COMMIT_PREPARED;
    steps_take_response(b);
    if (b->op == OP_PREPARE && warned)
        steps_start_delegation(b, DELEGATION_CONFIRM, MIN(l->deadline_ms, clock_now_ms() + WARNED_CONFIRM_MS));
    else if (b->op != OP_COMMIT_PREPARED && (warned || !can_hear))
        steps_start_delegation(b, DELEGATION_CONFIRM, l->deadline_ms);
}

static void steps_take_command(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;
    struct pg_response *r = &l->response;
    enum pg_level level = l->branch.level;
    struct conn_reply copied;

    if (reply->kind == TX_REPLY_OK && l->is_copied) {
        copied = *reply;
        guard_unescape_copy(reply->text, copied.text);
        reply = &copied;
    }
    if (!steps_read(b, reply, *l->command.columns != '\0')) {
        steps_take_failure(b);
        return;
    }
    if (l->has_stray && (b->op == OP_COMMIT || b->op == OP_COMMIT_READ_ONLY)) {
        r->lost = true; /* a bare COMMIT also succeeds after a stray's ROLLBACK, so ask the agent */
        steps_take_response(b);
        return;
    }
    pg_track_confirm(&steps_memory(b)->track);
    if (l->branch.standby_stage == STANDBY_EXAMINES_FIRST) {
        steps_take_response(b);
        return;
    }
    pg_set_success(b->op, r);
    b->keeps_settings |= b->op == OP_PREPARE && l->has_setting;
    l->has_savepoint = b->op == OP_ASK && l->command.shortcut != SHORTCUT_NONE;
    if (b->op == OP_PREPARE)
        level = pg_level_parse(r->column[PREPARE_STANDBY_NAMES], r->column[PREPARE_LEVEL]);
    if (level != PG_LEVEL_UNSTATED && pg_must_last(b->op))
        steps_check_standby(b, reply->warned && steps_can(b, TX_WARNINGS));
    else
        steps_take_response(b);
}

/* The branch is prepared, whatever this reply is. Without the setting, its commit is left to the agent. */
static void steps_take_show(struct txn_branch *b, const struct conn_reply *reply)
{
    struct pg_response *r = &((struct steps_link *)b->link)->response;

    if (reply->kind == TX_REPLY_OK)
        snprintf(r->shown, sizeof r->shown, "%.15s", reply->text);
    else if (steps_is_lost(reply))
        conn_close(b);
    steps_take_response(b);
}

static void steps_send_operation(struct txn_branch *b)
{
    struct steps_link *l = b->link;

    if (b->op == OP_ROLLBACK)
        steps_roll_back(b);
    else if (!pg_branch_start(b, &l->command))
        return;
    else if (l->branch.hints.tries_wal && !steps_takes_prefix(b))
        steps_send(b, STAGE_SAVE, TX_SCRIPT, "SAVEPOINT " SHORTCUT_SAVEPOINT);
    else
        steps_send_command(b);
}

static void steps_take_check(struct txn_branch *b, const struct conn_reply *reply)
{
    struct steps_link *l = b->link;

    if (!steps_read(b, reply, false) && b->op != OP_ROLLBACK) {
        l->branch.shortcut = SHORTCUT_NONE;
        steps_take_failure(b);
        if (l->response.lost)
            steps_explain_loss(b);
        return;
    }
    if (strcmp(l->response.sqlstate, "25P02") == 0)
        l->found = FOUND_FAILED;
    steps_send_operation(b);
}

/* The operation has its answer, whatever this reply is. */
static void steps_take_standby_end(struct txn_branch *b, const struct conn_reply *reply)
{
    if (reply->kind != TX_REPLY_OK)
        conn_close(b);
    steps_end(b, b->answer);
}

/* Returns false if the operation has left no transaction open behind Pgpool-II. */
static bool steps_end_standby(struct txn_branch *b)
{
    struct steps_link *l = b->link;

    if (!l->branch.must_end_standby)
        return false;
    l->branch.must_end_standby = false;
    steps_send(b, STAGE_END_STANDBY, TX_SCRIPT, b->op == OP_ROLLBACK ? "ROLLBACK" : PGPOOL_COMMIT);
    return true;
}

/* The operations of struct branch_driver */

static void (*const steps_takers[])(struct txn_branch *b, const struct conn_reply *reply) = {
    [STAGE_SESSION] = steps_take_session,
    [STAGE_OPEN] = steps_take_open,
    [STAGE_PROBE] = steps_take_probe,
    [STAGE_BEGIN] = steps_take_begin,
    [STAGE_UNDO_BEGIN] = steps_take_undo_begin,
    [STAGE_CHECK] = steps_take_check,
    [STAGE_SAVE] = steps_take_save,
    [STAGE_UNDO_TRIAL] = steps_take_undo_trial,
    [STAGE_COLUMNS] = steps_take_columns,
    [STAGE_COMMAND] = steps_take_command,
    [STAGE_SHOW] = steps_take_show,
    [STAGE_FOLLOW] = steps_take_following,
    [STAGE_GUARDED_ROLLBACK] = steps_take_rollback,
    [STAGE_ROLLBACK] = steps_take_rollback,
    [STAGE_END_STANDBY] = steps_take_standby_end,
    [STAGE_FATE] = steps_take_fate,
};

static bool steps_has_delegation(const struct steps_link *l)
{
    return l->stage == STAGE_CONFIRM || l->stage == STAGE_LOOK_UP;
}

/* Returns whether the caller has not even sent BEGIN. */
static bool steps_is_empty(const struct txn_branch *b)
{
    const struct steps_link *l = b->link;

    return steps_has_flag(b, TXN_ANNOUNCED) && !l->has_statement && l->status == BLOCK_UNKNOWN &&
           !b->exchange->has_written;
}

/* Behind Pgpool-II a query can fail on the standby alone, and the primary would then commit. */
static bool steps_has_failed_behind_pgpool(const struct txn_branch *b)
{
    const struct steps_link *l = b->link;

    return l->branch.hints.has_pgpool && l->status == BLOCK_FAILED &&
           (steps_can(b, TX_TAGS) || steps_has_flag(b, TXN_ANNOUNCED));
}

static bool steps_ready(struct txn_branch *b)
{
    b->is_empty = steps_is_empty(b);
    if (!conn_is_usable(b))
        return branch_refuse_for_now(b, "the connection is lost");
    if (steps_has_failed_behind_pgpool(b))
        return branch_refuse(b, PG_IGNORED_FAILURE);
    return !pg_track_has_ended(&steps_memory(b)->track) || branch_refuse(b, GUARD_LEFT PG_ENDED_REMEDY);
}

/* Returns whether the server has refused every write, and the transaction is intact. An announced statement
 * that could lift READ ONLY sets the marker. */
static bool steps_is_certain_reader(const struct txn_branch *b)
{
    const struct steps_link *l = b->link;

    return steps_has_flag(b, TXN_READ_ONLY) && !l->mark.is_set && l->status == BLOCK_OPEN;
}

/* Excludes a staged vote, because that needs the full guard. */
static bool steps_takes_shortcuts(const struct txn_branch *b)
{
    return steps_takes_prefix(b) && !steps_is_staged(b);
}

static bool steps_expects_reader(struct txn_branch *b)
{
    const struct steps_link *l = b->link;

    return steps_is_certain_reader(b) || (steps_takes_shortcuts(b) && !l->may_write && !b->txn->has_notified &&
                                          pg_expects_reader(l->branch.history));
}

/* Refuses the commit if only an agent could confirm that the standby has it. */
static bool steps_refuse_in_outage(struct txn_branch *b)
{
    const struct steps_link *l = b->link;

    if (txn_is_cut_off(b->txn) && l->branch.level != PG_LEVEL_UNSTATED && b->exchange->conn != NULL &&
        !steps_can(b, TX_WARNINGS))
        b->needs_agent = "a synchronous standby with this driver";
    return b->needs_agent != NULL;
}

static void steps_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct steps_link *l = b->link;

    l->deadline_ms = deadline_ms;
    l->branch.hints.wrote = b->exchange->has_written || b->wrote;
    l->branch.hints.takes_shortcuts = op != OP_BEGIN && b->exchange->conn != NULL && steps_takes_shortcuts(b);
    l->branch.was_asked |= op == OP_COMMIT_READ_ONLY && steps_is_certain_reader(b);
    l->stage = STAGE_OVER;
    memset(&l->response, 0, sizeof l->response);
    if (op == OP_BEGIN)
        steps_start_begin(b);
    else if (steps_is_empty(b))
        steps_end(b, op == OP_ASK ? ANSWER_READ_ONLY : ANSWER_YES);
    else if (op == OP_COMMIT && steps_refuse_in_outage(b))
        steps_end(b, ANSWER_NO);
    else if (op == OP_STATUS)
        steps_start_delegation(b, DELEGATION_LOOK_UP, deadline_ms);
    else if (l->branch.hints.has_pgpool && !l->has_started_end && l->status != BLOCK_OPEN)
        steps_send(b, STAGE_CHECK, TX_SCRIPT, PGPOOL_CHECK);
    else
        steps_send_operation(b);
    l->has_started_end = op != OP_BEGIN;
}

static bool steps_step(struct txn_branch *b)
{
    struct steps_link *l = b->link;
    const struct conn_reply *reply;
    enum branch_answer answer;

    while (l->stage != STAGE_OVER || steps_end_standby(b)) {
        if (steps_has_delegation(l) && delegation_step(&l->delegation, &answer))
            steps_end_delegation(b, answer);
        else if (!steps_has_delegation(l) && (reply = conn_receive(b)) != NULL)
            steps_takers[l->stage](b, reply);
        else
            return false;
    }
    return true;
}

static size_t steps_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    const struct steps_link *l = b->link;

    (void)fd;
    if (steps_has_delegation(l))
        *until_ms = MIN(*until_ms, delegation_due_ms(&l->delegation));
    return 0;
}

static void steps_abandon(struct txn_branch *b)
{
    struct steps_link *l = b->link;

    /* A blocking caller may have spent all the time on another server. This server is healthy, and has not
     * received the PREPARE. */
    if (b->op == OP_PREPARE && l->stage == STAGE_COMMAND && conn_withdraw(b)) {
        branch_refuse(b, "prepare: no time was left to send it, see the transaction timeout");
        b->detail = cause_of_code(TX_ETIMEOUT);
        l->branch.must_end_standby = false;
        steps_end(b, ANSWER_NO);
    } else if (l->stage != STAGE_OVER && !steps_has_delegation(l)) {
        conn_close(b);
        (void)steps_step(b);
    }
    if (steps_has_delegation(l)) {
        delegation_end(&l->delegation);
        steps_end_delegation(b, ANSWER_LOST);
    }
    if (l->branch.must_end_standby)
        conn_close(b);
}

static bool steps_writes(struct txn_branch *b)
{
    return b->exchange->has_written;
}

static const char *steps_session(struct txn_branch *b)
{
    return pg_find_backend(&steps_memory(b)->system, &steps_memory(b)->session, clock_now_ms());
}

static const char *steps_identity(struct txn_branch *b)
{
    return steps_memory(b)->system.identity;
}

static uint64_t steps_server_start(struct txn_branch *b)
{
    return steps_memory(b)->system.start_us;
}

static bool steps_is_volatile(struct txn_branch *b)
{
    return steps_memory(b)->system.is_volatile;
}

static void steps_cancel(void *link, uint64_t statement)
{
    const struct steps_link *l = link;
    const struct delegation_target target = {
        .identity = "", .backend = l->target.backend, .stamp = l->target.stamp};

    delegation_cancel(l->owner, &target, statement);
}

static void steps_release(struct txn_branch *b)
{
    delegation_end(&((struct steps_link *)b->link)->delegation);
    free(b->link);
}

static const struct branch_driver steps_driver = {
    .ready = steps_ready,
    .start = steps_start,
    .step = steps_step,
    .wants = steps_wants,
    .abandon = steps_abandon,
    .release = steps_release,
    .session = steps_session,
    .identity = steps_identity,
    .server_start = steps_server_start,
    .is_volatile = steps_is_volatile,
    .writes = steps_writes,
    .expects_reader = steps_expects_reader,
    .cancel = steps_cancel,
};

const struct conn_kind pg_conn_kind = {
    .driver = &steps_driver,
    .link_size = sizeof(struct steps_link),
    .memory_size = sizeof(struct steps_memory),
    .flags = TXN_ADOPT | TXN_BEGUN | TXN_IDLE | TXN_READ_ONLY | TXN_ANNOUNCED | TXN_OPTIONAL,
    .snapshot = &pg_snapshot_steps,
    .announce = steps_announce,
};
