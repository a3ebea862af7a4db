/* branch: the part of a struct rm_branch that all database drivers share. It stores the agent's callbacks, and
 * collects the rows and the evidence to pass to them.
 *
 * Each call is answered once. An answer that says that the branch is over may free the branch, and this struct
 * with it. */
#ifndef ASSENT_PARTICIPANT_RM_BRANCH_H
#define ASSENT_PARTICIPANT_RM_BRANCH_H

#include "libtx/libtx_step.h"
#include "libtx/shared/util/buf.h"
#include "participant/rm/rm.h"

enum rm_branch_phase {
    RM_BRANCH_NEW,
    RM_BRANCH_WAITING, /* the first statement waits for a connection */
    RM_BRANCH_READY,   /* between statements */
    RM_BRANCH_EXECUTING,
    RM_BRANCH_CHECKING,  /* exec(): asks for warnings, or whether a procedure has ended the branch (MariaDB) */
    RM_BRANCH_ASKING,    /* prepare(): asks whether the branch is read-only */
    RM_BRANCH_PREPARING, /* prepare(): the command is sent */
    RM_BRANCH_COMMITTING_READS, /* prepare(): commits a read-only branch instead */
    RM_BRANCH_COUNTING,         /* get_evidence(): asks whether the branch has written (MariaDB) */
    RM_BRANCH_GETTING_EVIDENCE, /* get_evidence(): fetches the xid, or writes the receipt */
    RM_BRANCH_COMMITTING,       /* one_phase(): the command is sent */
    RM_BRANCH_REFUSING,         /* prepare() or one_phase() has failed; waits for the rollback */
    RM_BRANCH_ABANDONING,       /* abandon(): the rollback is sent */
    RM_BRANCH_OVER,             /* the branch has given up its connection */
};

/* A zeroed struct is ready for use. */
struct rm_branch_common {
    void (*lost)(void *arg, const char *why);
    rm_rows_cb rows_done;
    /* get_evidence() has a callback of its own, because abandon() can be called while it is under way. */
    rm_answer_cb done, evidence_done;
    void *lost_arg, *rows_arg, *arg, *evidence_arg;
    bool abandoned;    /* abandon() was called; the rollback follows the request under way */
    bool has_evidence; /* `evidence` is valid for a commit in one phase */
    /* The cause that is reported with a failure. It is a plain refusal, unless the driver has set it since the
     * last exec(). */
    struct wire_cause cause;
    const char *damage; /* reported with the branch's end; see struct rm_answer */
    char evidence[EVIDENCE_LIMIT + 1];
    struct rm_statement statement; /* the copy that rm_branch_keep_statement() made */
    void *statement_memory;
    struct buf cells; /* the names of the columns, then the values of each row */
    uint32_t n_rows;
    uint16_t n_columns;
    const char *refused;  /* if set, further rows are dropped for this reason */
    enum txn_wrote wrote; /* reported with the rows */
    char *transcript;     /* reported with the rows or the error, and then freed; may be NULL */
};

void rm_branch_release(struct rm_branch_common *c);
/* Call this if the branch has lost its connection in `phase`, or cannot get one. It answers the calls under
 * way, or calls `lost`. `code` and `text` are those of rm_operation.dropped(). */
void rm_branch_answer_dropped(struct rm_branch_common *c, enum rm_branch_phase phase, int code,
                              const char *text);

/* Helpers for rm_ops.exec() */

/* Copies the statement to c->statement, where it stays until it is answered. TX_ENOMEM. */
int rm_branch_keep_statement(struct rm_branch_common *c, const struct rm_statement *s, struct tx_error *e);
/* Frees c->statement before the answer, if the driver no longer needs it. */
void rm_branch_free_statement(struct rm_branch_common *c);
/* Clears the previous rows, and stores the callback of the next statement. */
void rm_branch_expect_rows(struct rm_branch_common *c, rm_rows_cb done, void *arg);
/* Counts a row that the driver has added to `cells`. Refuses the rows if they no longer fit into a message. */
void rm_branch_count_row(struct rm_branch_common *c);
/* Drops the rows collected so far, and all further ones. `why` must be a constant. */
void rm_branch_refuse_rows(struct rm_branch_common *c, const char *why);
/* These complete exec(), with the collected rows or with an error. `early_vote` may be NULL. */
void rm_branch_answer_rows(struct rm_branch_common *c, uint64_t affected, const char *early_vote, bool lost);
void rm_branch_answer_error(struct rm_branch_common *c, int code, const char *text, bool lost);
/* Completes exec() with an error when the branch has ended during the statement. Also completes abandon(), if
 * that was called: with RM_HEURISTIC_COMMIT for TX_EHEURISTIC, and otherwise with RM_DONE. */
void rm_branch_end_statement(struct rm_branch_common *c, int code, const char *text);

/* Helpers for rm_ops.get_evidence() */

/* Returns the evidence, or NULL if the branch has written nothing. */
const char *rm_branch_evidence(const struct rm_branch_common *c);
void rm_branch_answer_evidence(struct rm_branch_common *c, enum rm_outcome outcome, const char *text);

/* Helpers for rm_ops.prepare(), one_phase() and abandon() */

void rm_branch_answer(struct rm_branch_common *c, enum rm_outcome outcome, const char *text,
                      const char *evidence);

#endif
