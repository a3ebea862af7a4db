/* branch: collects a running branch's rows and evidence, and passes its results to the agent's callbacks. */
#include "participant/rm/branch.h"

#include <stdlib.h>
#include <string.h>

enum {
    ROWS_KEPT = 64 << 10,            /* a row buffer of more bytes than this is freed after its statement */
    CELLS_LIMIT = ROWS_LIMIT - 1024, /* maximum bytes of rows; leaves room for the rest of the message */
};

void rm_branch_release(struct rm_branch_common *c)
{
    rm_branch_free_statement(c);
    buf_release(&c->cells);
}

/* The copy is a single allocation: the array of values first, then their types, then all strings. */
int rm_branch_keep_statement(struct rm_branch_common *c, const struct rm_statement *s, struct tx_error *e)
{
    size_t n_types = s->types != NULL ? (size_t)s->n_values : 0;
    size_t size = (size_t)s->n_values * sizeof(char *) + n_types + strlen(s->text) + 1;
    const uint8_t *types;
    const char **values;
    char *p;

    for (int i = 0; i < s->n_values; i++)
        size += s->values[i] == NULL ? 0 : strlen(s->values[i]) + 1;
    values = malloc(size);
    if (values == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the statement");
    p = (char *)(values + s->n_values);
    types = n_types > 0 ? memcpy(p, s->types, n_types) : NULL;
    p += n_types;
    for (int i = 0; i < s->n_values; i++) {
        values[i] = s->values[i] == NULL ? NULL : p;
        if (s->values[i] != NULL)
            p = stpcpy(p, s->values[i]) + 1;
    }
    c->statement = *s;
    c->statement.text = strcpy(p, s->text);
    c->statement.values = values;
    c->statement.types = types;
    c->statement_memory = values;
    return TX_OK;
}

void rm_branch_free_statement(struct rm_branch_common *c)
{
    free(c->statement_memory);
    c->statement_memory = NULL;
}

void rm_branch_expect_rows(struct rm_branch_common *c, rm_rows_cb done, void *arg)
{
    c->rows_done = done;
    c->rows_arg = arg;
    c->has_evidence = false;
    c->n_rows = 0;
    c->n_columns = 0;
    c->refused = NULL;
    c->wrote = TXN_WROTE_UNKNOWN;
    c->cause = WIRE_CAUSE_REFUSED;
    buf_reset(&c->cells);
}

void rm_branch_refuse_rows(struct rm_branch_common *c, const char *why)
{
    c->refused = why;
    buf_release(&c->cells);
}

void rm_branch_count_row(struct rm_branch_common *c)
{
    c->n_rows++;
    if (c->cells.failed || c->cells.len > CELLS_LIMIT)
        rm_branch_refuse_rows(c, "the rows are too large for one message; ask for fewer at a time");
}

/* The callback may free `c` or begin the next statement, so a large buffer is detached before the call. */
static void branch_answer_statement(struct rm_branch_common *c, struct wire_rows *rows, bool lost)
{
    rm_rows_cb done = c->rows_done;
    char *transcript = c->transcript;
    struct buf large = {0};

    if (transcript != NULL && rows->cells_len + strlen(transcript) <= CELLS_LIMIT)
        rows->transcript = transcript;
    c->transcript = NULL;
    if (c->cells.cap > ROWS_KEPT) {
        large = c->cells;
        buf_init(&c->cells);
    }
    rm_branch_free_statement(c);
    c->rows_done = NULL;
    if (done != NULL)
        done(c->rows_arg, rows, lost);
    buf_release(&large);
    free(transcript);
}

void rm_branch_answer_rows(struct rm_branch_common *c, uint64_t affected, const char *early_vote, bool lost)
{
    struct wire_rows rows = {.code = TX_OK,
                             .affected = affected,
                             .n_rows = c->n_rows,
                             .n_columns = c->n_columns,
                             .cells = c->cells.data,
                             .cells_len = c->cells.len,
                             .early_vote = early_vote,
                             .wrote = (uint8_t)c->wrote};

    branch_answer_statement(c, &rows, lost);
}

void rm_branch_answer_error(struct rm_branch_common *c, int code, const char *text, bool lost)
{
    branch_answer_statement(c, &(struct wire_rows){.code = code, .text = text, .cause = c->cause}, lost);
}

/* TX_EUNKNOWN (a broken connection) is reported as TX_EROLLBACK, because the server then rolls the open
 * transaction back. */
void rm_branch_end_statement(struct rm_branch_common *c, int code, const char *text)
{
    bool abandoned = c->abandoned, is_heuristic = code == TX_EHEURISTIC;

    rm_branch_answer_error(c, code == TX_EUNKNOWN ? TX_EROLLBACK : code, text, !abandoned);
    if (abandoned) /* if the branch was not abandoned, the callback has freed `c` */
        rm_branch_answer(c, is_heuristic ? RM_HEURISTIC_COMMIT : RM_DONE, is_heuristic ? text : NULL, NULL);
}

const char *rm_branch_evidence(const struct rm_branch_common *c)
{
    return c->evidence[0] == '\0' ? NULL : c->evidence;
}

void rm_branch_answer_evidence(struct rm_branch_common *c, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, outcome == RM_DONE ? rm_branch_evidence(c) : NULL, c->cause, NULL};
    rm_answer_cb done = c->evidence_done;

    c->has_evidence = outcome == RM_DONE;
    c->evidence_done = NULL;
    if (done != NULL)
        done(c->evidence_arg, &a);
}

static void branch_refuse_evidence(struct rm_branch_common *c, const char *text)
{
    rm_branch_answer_evidence(c, RM_REFUSED, text);
    if (c->abandoned)
        rm_branch_answer(c, RM_DONE, NULL, NULL);
    else
        c->lost(c->lost_arg, text);
}

void rm_branch_answer(struct rm_branch_common *c, enum rm_outcome outcome, const char *text,
                      const char *evidence)
{
    struct rm_answer a = {outcome, text, evidence, c->cause, c->damage};
    rm_answer_cb done = c->done;

    c->done = NULL;
    if (done != NULL)
        done(c->arg, &a);
}

void rm_branch_answer_dropped(struct rm_branch_common *c, enum rm_branch_phase phase, int code,
                              const char *text)
{
    if (code == TX_EUNKNOWN || code == TX_EUNREACHABLE)
        c->cause = WIRE_CAUSE_UNAVAILABLE;
    switch (phase) {
    case RM_BRANCH_READY:
        c->lost(c->lost_arg, text);
        return;
    case RM_BRANCH_WAITING:
    case RM_BRANCH_EXECUTING:
    case RM_BRANCH_CHECKING:
        rm_branch_end_statement(c, code, text);
        return;
    case RM_BRANCH_COUNTING:
    case RM_BRANCH_GETTING_EVIDENCE:
        branch_refuse_evidence(c, text);
        return;
    case RM_BRANCH_PREPARING:
        rm_branch_answer(c, RM_UNKNOWN, text, NULL);
        return;
    case RM_BRANCH_COMMITTING: /* without evidence the branch wrote nothing, so its outcome doesn't matter */
        rm_branch_answer(c, rm_branch_evidence(c) != NULL ? RM_UNKNOWN : RM_REFUSED, text,
                         rm_branch_evidence(c));
        return;
    case RM_BRANCH_ABANDONING: /* if the branch is prepared after all, the next scan discovers it */
        rm_branch_answer(c, RM_DONE, NULL, NULL);
        return;
    default: /* no write was prepared or committed, so the server rolls everything back */
        rm_branch_answer(c, RM_REFUSED, text, NULL);
    }
}
