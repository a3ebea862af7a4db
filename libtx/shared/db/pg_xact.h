/* pg_xact: interprets the answers of PostgreSQL's pg_xact_status(), for libtx and for the agent. Pure. */
#ifndef ASSENT_PG_XACT_H
#define ASSENT_PG_XACT_H

enum pg_xact {
    PG_XACT_COMMITTED,
    PG_XACT_ABORTED,
    PG_XACT_OPEN,      /* still running or prepared: ask again later */
    PG_XACT_FORGOTTEN, /* so old that the server has deleted its status */
    PG_XACT_UNISSUED,  /* the server has never issued this xid, or has lost the end of its log */
    PG_XACT_AMBIGUOUS, /* committed, but that may be another transaction with the same xid */
    PG_XACT_ERROR,     /* the query failed: ask again later */
};

/* `status` is the function's result: "" if that is null, and NULL if the query failed. `sqlstate` may be NULL.
 * Never returns PG_XACT_AMBIGUOUS: the caller must make sure that the xid is still its own (pg_proof.h). */
enum pg_xact pg_xact_read(const char *sqlstate, const char *status);

/* Returns the outcome of a one-phase commit, given the status that a primary reports for its xid. `then` and
 * `now` are the server's incarnations (pg_proof.h) before the commit and at present; "" means unknown.
 *
 * After a crash or a failover, the server can issue an xid again if it had not reached the disk. So "committed"
 * counts only within the same incarnation. An xid that the server has never issued has left nothing there, and
 * counts as aborted. */
enum pg_xact pg_xact_one_phase_outcome(enum pg_xact status, const char *then, const char *now);

#endif
