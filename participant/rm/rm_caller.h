/* rm_caller: the calls of rm.h that a branch's work has yet to answer, and the rows and proof for the answers.
 * It is the same for every database.
 *
 * Each call is answered once. An answer that says that the work is over may free the work, and this struct with
 * it.
 */
#ifndef ASSENT_RM_CALLER_H
#define ASSENT_RM_CALLER_H

#include "libtx/shared/util/buf.h"
#include "participant/rm/rm.h"

/* Zeros are its initial state. */
struct rm_caller {
    void (*lost)(void *arg, const char *why);
    rm_rows_cb rows_done;
    rm_answer_cb done, proved_done; /* two, because abandon() can come during prove() */
    void *lost_arg, *rows_arg, *arg, *proved_arg;
    bool abandoned; /* during a statement or prove(): the rollback comes next */
    bool proved;    /* `proof` is valid for a commit in one phase */
    char proof[PROOF_LIMIT + 1];
    struct rm_statement statement; /* see rm_caller_keep_statement() */
    void *statement_memory;
    struct buf cells; /* the names of the columns, then the values of each row */
    uint32_t n_rows;
    uint16_t n_columns;
    const char *refused; /* why the other rows are read and dropped; NULL: they are needed */
};

void rm_caller_release(struct rm_caller *c);

/* exec() */

/* Copies the statement to c->statement, where it stays until it is answered. TX_ENOMEM. */
int rm_caller_keep_statement(struct rm_caller *c, const struct rm_statement *s, struct tx_error *e);
/* Frees that copy earlier. */
void rm_caller_free_statement(struct rm_caller *c);
/* A statement begins. */
void rm_caller_expect_rows(struct rm_caller *c, rm_rows_cb done, void *arg);
/* The driver has added a row to `cells`. Refuses the rows if they no longer fit into a message. */
void rm_caller_count_row(struct rm_caller *c);
/* Frees the rows so far. `why` must be a constant. */
void rm_caller_refuse_rows(struct rm_caller *c, const char *why);
/* Answer with the rows, or with an error. */
void rm_caller_answer_rows(struct rm_caller *c, uint64_t affected, bool lost);
void rm_caller_answer_error(struct rm_caller *c, int code, const char *text, bool lost);
/* The work has ended during the statement. Answers abandon(), too, if that was called. */
void rm_caller_end_statement(struct rm_caller *c, int code, const char *text);

/* prove() */

/* NULL: the work has written nothing. */
const char *rm_caller_proof(const struct rm_caller *c);
void rm_caller_answer_proof(struct rm_caller *c, enum rm_outcome outcome, const char *text);
/* The connection broke during prove(). Refuses, and then answers abandon() or calls `lost`. */
void rm_caller_end_proving(struct rm_caller *c, const char *text);

/* prepare(), one_phase(), abandon() */

void rm_caller_answer(struct rm_caller *c, enum rm_outcome outcome, const char *text, const char *proof);

#endif
