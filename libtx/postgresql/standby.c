/* standby: chooses the commands that wait for an asynchronous standby, and judges their responses. */
#include "libtx/postgresql/standby.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/branch.h"
#include "libtx/txn/core/txn.h"
#include "libtx/txn/requests/identify.h"

#define OTHER_SERVER_TEXT "the connection leads to another server now"
/* Fails unless the server has the start in the argument. A pooler can change servers between two requests, and
 * the new one's standbys prove nothing. */
#define SAME_SERVER_COLUMN                                                \
    "CASE WHEN " PG_SERVER_START " OPERATOR(pg_catalog.<>) '%" PRIu64 "'" \
    " THEN pg_catalog.current_setting('" OTHER_SERVER_TEXT "') END"

static void standby_write_examination(const struct pg_branch *l, struct pg_command *out)
{
    static_assert(PG_EXAMINE_SIZE <= sizeof out->columns, "the examination must fit");
    pg_sql_clear(out);
    snprintf(out->columns, sizeof out->columns, "%s", pg_standbys_examination(&l->session->standbys));
}

bool pg_standby_precede(struct txn_branch *b, struct pg_command *out)
{
    struct pg_branch *l = b->link;
    bool must_examine = b->op == OP_PREPARE && l->session->must_examine && !l->must_undo;

    l->standby_stage = must_examine ? STANDBY_EXAMINES_FIRST : STANDBY_IS_OVER;
    l->standby_step = STANDBY_SKIP;
    if (must_examine)
        standby_write_examination(l, out);
    return must_examine;
}

void pg_standby_extend(struct txn_branch *b, struct pg_command *vote)
{
    struct pg_branch *l = b->link;

    if (b->op != OP_PREPARE || !l->session->standbys.is_awaited)
        return;
    l->standby_stage = STANDBY_WAITS_IN_VOTE;
    strcat(vote->statement, "; " PG_AWAIT_STANDBY);
}

bool pg_standby_note_vote(struct txn_branch *b, const struct pg_response *r)
{
    struct pg_branch *l = b->link;
    enum pg_standby_step step =
        pg_standbys_judge(&l->session->standbys, r->column[PREPARE_STANDBY_NAMES], r->column[PREPARE_SENDERS]);

    l->is_streamed = step != STANDBY_SKIP;
    l->standby_step = l->standby_stage == STANDBY_WAITS_IN_VOTE ? STANDBY_SKIP : step;
    return l->is_streamed;
}

bool pg_standby_has_failed(struct txn_branch *b, const struct pg_response *r)
{
    struct pg_branch *l = b->link;

    if (l->standby_stage != STANDBY_WAITS_IN_VOTE)
        return false;
    return pg_standbys_take_error(&l->session->standbys, r->sqlstate, r->text) ||
           (strcmp(r->tag, "PREPARE TRANSACTION") == 0 && (r->lost || *r->sqlstate != '\0'));
}

/* Responses */

static void standby_fail(struct txn_branch *b, const struct pg_response *r)
{
    b->answer = ANSWER_LOST;
    pg_branch_explain(b, r);
    b->detail.is_temporary |=
        strcmp(r->sqlstate, PG_STANDBY_IS_LATE) == 0 || strstr(r->text, OTHER_SERVER_TEXT) != NULL;
}

static void standby_take_examination(struct txn_branch *b, const struct pg_response *r, bool is_prepared)
{
    struct pg_branch *l = b->link;
    const char *column[EXAMINE_COLUMNS];
    enum pg_standby_step step;

    for (size_t i = 0; i < EXAMINE_COLUMNS; i++)
        column[i] = r->column[i];
    step = pg_standbys_learn(&l->session->standbys, column);
    if (step == STANDBY_REFUSE && identify_promotes_no_standby(b)) {
        step = STANDBY_SKIP;
        l->is_streamed = false;
    }
    l->session->must_examine = step == STANDBY_REFUSE || step == STANDBY_EXAMINE;
    if (step == STANDBY_REFUSE) {
        identify_expire(b); /* so that the next commit notices a new never_promoted=all */
        b->answer = is_prepared ? ANSWER_LOST : ANSWER_NO;
        branch_refuse(b, "prepare: " PG_NO_PROCEDURE_TEXT "; " PG_NO_PROCEDURE_REMEDY);
    } else if (!is_prepared) {
        b->answer = ANSWER_MISSED;
    } else if (strtoull(column[EXAMINE_SERVER_START], NULL, 10) != l->system->start_us) {
        b->answer = ANSWER_LOST;
        branch_refuse_for_now(b, "prepare: " OTHER_SERVER_TEXT);
    } else {
        l->standby_step = step;
    }
}

bool pg_standby_take(struct txn_branch *b, const struct pg_response *r)
{
    struct pg_branch *l = b->link;
    bool has_failed = r->lost || *r->sqlstate != '\0';

    switch (l->standby_stage) {
    case STANDBY_IS_OVER:
        return false;
    case STANDBY_WAITS_IN_VOTE:
        if (!pg_standby_has_failed(b, r))
            return false;
        standby_fail(b, r);
        return true;
    case STANDBY_EXAMINES_FIRST:
        if (has_failed || !r->rows)
            return false;
        standby_take_examination(b, r, false);
        return true;
    case STANDBY_EXAMINES_AFTER:
        l->session->must_examine = true;
        if (has_failed || !r->rows)
            standby_fail(b, r);
        else
            standby_take_examination(b, r, true);
        return true;
    case STANDBY_WAITS_AFTER:
        (void)pg_standbys_take_error(&l->session->standbys, r->sqlstate, r->text);
        if (has_failed || strcmp(r->tag, "CALL") != 0)
            standby_fail(b, r);
        return true;
    }
    return false;
}

bool pg_standby_follow(struct txn_branch *b, struct pg_command *out)
{
    struct pg_branch *l = b->link;
    enum pg_standby_step step = l->standby_step;

    if (b->op == OP_COMMIT_PREPARED && l->standby_stage == STANDBY_IS_OVER && l->is_streamed &&
        b->txn->awaits_standbys)
        step = STANDBY_AWAIT;
    l->standby_step = STANDBY_SKIP;
    if (b->answer != ANSWER_YES || step == STANDBY_SKIP)
        return false;
    l->shortcut = SHORTCUT_NONE;
    if (step == STANDBY_EXAMINE) {
        l->standby_stage = STANDBY_EXAMINES_AFTER;
        standby_write_examination(l, out);
        return true;
    }
    l->standby_stage = STANDBY_WAITS_AFTER;
    pg_sql_clear(out);
    snprintf(out->columns, sizeof out->columns, SAME_SERVER_COLUMN, l->system->start_us);
    strcpy(out->statement, PG_AWAIT_STANDBY);
    return true;
}
