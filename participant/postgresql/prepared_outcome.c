/* prepared_outcome: asks PostgreSQL what became of a branch; see commit_prepared.h.
 *
 * If the server doesn't find the branch (42704), it may have been committed, rolled back, never prepared, or
 * not be prepared yet. Then pg_xact_status() shows what became of its xid, provided that the xid still means
 * the same transaction (timeline.c). A commit found that way counts only once the standby has it too. The
 * same holds if the server stopped waiting for the standby (standby.c). If a failover undoes a rollback,
 * the rollback is repeated. */
#include <stdio.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/util/utf8.h"
#include "participant/postgresql/commit_prepared.h"
#include "participant/postgresql/marker.h"

/* SQL to which one more column must be appended. */
#define XID_STATUS_SQL "SELECT pg_catalog.pg_xact_status($1::pg_catalog.xid8), "

static enum pg_xact commit_prepared_read_status(const PGresult *r)
{
    return pg_xact_read(PQresultErrorField(r, PG_DIAG_SQLSTATE),
                        PQresultStatus(r) == PGRES_TUPLES_OK ? rm_pg_text(r, 0) : NULL);
}

/* Waiting for the standby */

void commit_prepared_ask_standby(struct pg_commit_prepared *p)
{
    if (commit_prepared_reset_role(p, commit_prepared_ask_standby))
        return;
    p->phase = PHASE_STANDBY;
    rm_pg_standby_ask(p->conn, p->awaits_streaming ? PG_ANY_STANDBY : PG_SYNCHRONOUS_STANDBY);
}

void commit_prepared_take_standby(struct pg_commit_prepared *p, enum pg_standby standby)
{
    if (standby == PG_STANDBY_HAS)
        commit_prepared_end(p, RM_DONE, NULL);
    else if (standby == PG_STANDBY_LACKS)
        commit_prepared_end(p, RM_UNKNOWN, strcpy(p->text, p->conn->wait.error));
}

/* A branch that COMMIT PREPARED or ROLLBACK PREPARED did not find */

static void commit_prepared_ask_xid_status(struct pg_commit_prepared *p)
{
    const char *xid = p->vote.xid;
    struct rm_statement s = {.text = p->conn->hides_wal ? XID_STATUS_SQL "NULL"
                                                        : XID_STATUS_SQL
                                         "pg_catalog.pg_current_wal_insert_lsn()",
                             .n_values = 1,
                             .values = &xid};

    if (commit_prepared_reset_role(p, commit_prepared_ask_xid_status))
        return;
    p->phase = PHASE_XID_STATUS;
    rm_pg_send_statement(p->conn, &s);
}

static void commit_prepared_ask_history(struct pg_commit_prepared *p)
{
    char question[96];

    if (commit_prepared_reset_role(p, commit_prepared_ask_history))
        return;
    p->phase = PHASE_HISTORY;
    rm_pg_timeline_question(p->conn, question);
    rm_pg_send(p->conn, question);
}

static void commit_prepared_ask_marker(struct pg_commit_prepared *p)
{
    const char *const batch[] = {pg_markers_sql, PG_RECOVERY_END_SQL};

    if (commit_prepared_reset_role(p, commit_prepared_ask_marker))
        return;
    p->phase = PHASE_MARKER;
    rm_pg_send_batch(p->conn, batch, rm_pg_has_history_of(p->conn, p->vote.timeline) ? 2 : 1);
}

/* Ends the operation for a branch that is not prepared, when nothing proves what became of it. */
static void commit_prepared_without_evidence(struct pg_commit_prepared *p, const char *why)
{
    if (p->commit)
        commit_prepared_end(p, RM_HAZARD, why);
    else
        commit_prepared_end(p, RM_NOT_FOUND, NULL);
}

void commit_prepared_not_there(struct pg_commit_prepared *p)
{
    bool ask = false;
    const char *why = "not prepared, and without an xid its outcome is unknown";

    if (pg_xid_info_parse(p->evidence, &p->vote))
        why = rm_pg_timeline_check(p->conn, &p->vote, &ask, p->text);
    if (why != NULL)
        commit_prepared_without_evidence(p, why);
    else if (ask && rm_pg_has_history_of(p->conn, p->vote.timeline))
        commit_prepared_ask_history(p);
    else if (ask)
        commit_prepared_ask_marker(p);
    else
        commit_prepared_ask_xid_status(p);
}

void commit_prepared_take_history(struct pg_commit_prepared *p, const PGresult *r)
{
    bool again = false;
    const char *why = rm_pg_timeline_answer(p->conn, &p->vote, r, &again, p->text);

    if (rm_pg_is_history_denied(r))
        commit_prepared_ask_marker(p);
    else if (again)
        commit_prepared_end(p, RM_UNKNOWN, why);
    else if (why != NULL)
        commit_prepared_without_evidence(p, why);
    else
        commit_prepared_ask_xid_status(p);
}

/* Asks for the status of a commit's xid even if it is unproven, because any other than "committed" shows a
 * loss. */
void commit_prepared_take_markers(struct pg_commit_prepared *p, const struct pg_reply *reply)
{
    const PGresult *markers = rm_pg_result(reply, 0);
    enum pg_descent descent;

    if (PQresultStatus(markers) != PGRES_TUPLES_OK && !rm_pg_is_sqlstate(markers, "42501")) {
        rm_pg_error_text(markers, p->text, sizeof p->text);
        commit_prepared_end(p, RM_UNKNOWN, p->text);
        return;
    }
    descent = rm_pg_timeline_descent(p->conn, &p->vote, markers, rm_pg_result(reply, 1), p->text);
    p->is_unproven = descent == PG_DESCENT_UNPROVEN && p->commit;
    if (descent == PG_DESCENT_PROVEN || p->is_unproven)
        commit_prepared_ask_xid_status(p);
    else
        commit_prepared_without_evidence(p, p->text);
}

/* Whether the WAL is shorter than it was at the vote. That happens only if the server was restored to an older
 * state. */
static bool commit_prepared_log_was_cut(const struct pg_commit_prepared *p, const PGresult *r)
{
    const char *end = rm_pg_value(r, 1);

    return end != NULL && pg_lsn_parse(end) < p->vote.lsn;
}

void commit_prepared_take_xid_status(struct pg_commit_prepared *p, const PGresult *r)
{
    enum pg_xact status = commit_prepared_read_status(r);

    if (p->is_unproven && status != PG_XACT_ERROR) {
        p->is_unproven = status == PG_XACT_COMMITTED && !commit_prepared_log_was_cut(p, r);
        commit_prepared_end(p, RM_HAZARD, p->text);
        return;
    }
    if (commit_prepared_log_was_cut(p, r)) {
        commit_prepared_without_evidence(
            p, "not prepared, and the server was restored to a state from before the vote");
        return;
    }
    switch (status) {
    case PG_XACT_COMMITTED:
        if (p->commit)
            commit_prepared_ask_standby(p);
        else
            commit_prepared_end(p, RM_HEURISTIC_COMMIT,
                                "somebody committed it by hand (pg_xact_status: committed)");
        return;
    case PG_XACT_ABORTED:
        if (p->commit && p->vote.timeline != 0 && !rm_pg_is_on_timeline(p->conn, p->vote.timeline))
            commit_prepared_end(
                p, RM_HAZARD,
                "rolled back: its PREPARE was lost in a failover, or somebody rolled it back by hand");
        else if (p->commit)
            commit_prepared_end(p, RM_HEURISTIC_ROLLBACK,
                                "somebody rolled it back by hand (pg_xact_status: aborted)");
        else
            commit_prepared_end(p, RM_NOT_FOUND, NULL);
        return;
    case PG_XACT_OPEN: /* about to be prepared, or another session is just finishing it */
        if (p->commit)
            commit_prepared_end(p, RM_UNKNOWN, "its PREPARE is still under way");
        else
            commit_prepared_end(p, RM_NOT_FOUND, NULL);
        return;
    case PG_XACT_FORGOTTEN:
    case PG_XACT_UNISSUED:
        commit_prepared_without_evidence(p, "not prepared, and the server no longer knows its xid");
        return;
    default:
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_UNKNOWN, p->text);
    }
}

/* A commit in one phase, and a client's delegation */

/* Returns the SQL for a value to compare with p->epoch. */
static const char *commit_prepared_incarnation(const struct pg_commit_prepared *p)
{
    return pg_incarnation(PQserverVersion(p->conn->pg),
                          p->conn->hides_wal || pg_incarnation_hides_wal(p->epoch));
}

void commit_prepared_ask_status(struct pg_commit_prepared *p)
{
    const char *xid = p->xid;
    char sql[512];
    struct rm_statement s = {.text = sql, .n_values = 1, .values = &xid};

    snprintf(sql, sizeof sql, XID_STATUS_SQL "%s", commit_prepared_incarnation(p));
    rm_pg_send_statement(p->conn, &s);
}

void commit_prepared_take_one_phase_status(struct pg_commit_prepared *p, const PGresult *r)
{
    switch (pg_xact_one_phase_outcome(commit_prepared_read_status(r), p->epoch, rm_pg_text(r, 1))) {
    case PG_XACT_COMMITTED:
        commit_prepared_ask_standby(p);
        return;
    case PG_XACT_AMBIGUOUS:
        snprintf(p->text, sizeof p->text,
                 "the server crashed or was replaced during COMMIT: its xid %s proves nothing any "
                 "more; compare the data to find out whether it committed",
                 p->xid);
        commit_prepared_end(p, RM_HAZARD, p->text);
        return;
    case PG_XACT_ABORTED:
        commit_prepared_end(p, RM_REFUSED, "the agent or its connection was lost before COMMIT was done");
        return;
    case PG_XACT_OPEN:
        commit_prepared_end(p, RM_UNKNOWN, "its transaction is still open");
        return;
    case PG_XACT_FORGOTTEN:
        commit_prepared_end(p, RM_HAZARD, "the server no longer knows its xid");
        return;
    default:
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_UNKNOWN, p->text);
    }
}

void commit_prepared_ask_database(struct pg_commit_prepared *p)
{
    char sql[768];

    snprintf(sql, sizeof sql, "SELECT " PG_DATABASE_NUMBER ", pg_catalog.current_database(), %s",
             commit_prepared_incarnation(p));
    rm_pg_send(p->conn, sql);
}

/* The operation continues on the same connection, so it stays in this database and incarnation. A later
 * incarnation may have lost the branch, and its standby would confirm nothing about it. */
void commit_prepared_take_database(struct pg_commit_prepared *p, const PGresult *r)
{
    char here[PG_IDENTITY_SIZE];

    identity_format_pg(p->conn->system, rm_pg_text(r, 0), rm_pg_text(r, 1), here);
    if (rm_pg_value(r, 0) == NULL) {
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_UNKNOWN, p->text);
    } else if (!identity_same(here, p->identity)) {
        utf8_format(p->text, sizeof p->text, RM_OTHER_DATABASE_TEXT, identity_name(p->identity));
        commit_prepared_end(p, RM_NOT_FOUND, p->text);
    } else if (!p->only_confirms && p->xid[0] == '\0') {
        commit_prepared_end(p, RM_HAZARD, "without an xid its outcome is unknown; check the data yourself");
    } else if (!p->only_confirms) {
        p->phase = PHASE_ONE_PHASE;
        commit_prepared_ask_status(p);
    } else if (p->epoch[0] == '\0' || strcmp(p->epoch, rm_pg_text(r, 2)) != 0) {
        commit_prepared_end(p, RM_NOT_FOUND,
                            "the server may have crashed or been replaced meanwhile, so its standby proves "
                            "nothing; check the data yourself");
    } else {
        commit_prepared_ask_standby(p);
    }
}

/* Whether a branch is prepared */

void commit_prepared_ask_prepared(struct pg_commit_prepared *p)
{
    char alive[256], sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {alive, sql};

    /* First asks whether the backend still exists, and then whether the branch is prepared. In this order, "no"
     * to both is final. */
    snprintf(alive, sizeof alive, "SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE %s",
             p->backend[0] == '\0' ? "false" : p->backend);
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", p->gid);
    rm_pg_send_batch(p->conn, batch, 2);
}

void commit_prepared_take_prepared(struct pg_commit_prepared *p, const struct pg_reply *reply)
{
    const char *alive = reply->n == 2 ? rm_pg_value(reply->results[0], 0) : NULL;
    const PGresult *prepared = reply->n == 2 ? reply->results[1] : NULL;

    if (alive == NULL || PQresultStatus(prepared) != PGRES_TUPLES_OK) {
        commit_prepared_end(p, RM_UNKNOWN, "cannot be looked up");
    } else if (PQntuples(prepared) > 0) {
        commit_prepared_take_evidence(p, prepared);
        commit_prepared_ask_standby(p);
    } else if (strcmp(alive, "0") != 0) {
        commit_prepared_end(p, RM_UNKNOWN, "the backend that prepares it is still running");
    } else {
        commit_prepared_end(p, RM_NOT_FOUND, NULL);
    }
}
