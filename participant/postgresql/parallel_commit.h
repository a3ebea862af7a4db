/* parallel_commit: resolves the branches of staged transactions, and names the privileges that this needs. */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_PARALLEL_COMMIT_H
#define ASSENT_PARTICIPANT_POSTGRESQL_PARALLEL_COMMIT_H

#include "participant/rm/rm.h"

/* SQL that needs PG_OWN_NAMES: whether the agent may see and end the sessions of all roles except superusers.
 * If not, it can end only sessions of the roles that it may take on. */
#define PG_MAY_END                                                                      \
    "(SELECT bool_and(pg_has_role(r, 'USAGE')) FROM unnest(ARRAY['pg_signal_backend', " \
    "'pg_read_all_stats']::name[]) r)"
#define PG_MAY_END_SOME_TEXT "the agent can end the sessions of applications whose roles it is a member of"
#define PG_MAY_END_TEXT                                                                          \
    "sessions of roles that it is not a member of cannot be ended: a staged branch that is not " \
    "prepared stays undecided until its session ends"
#define PG_MAY_END_REMEDY                                                                                    \
    "make %.100s a member of the applications' roles; or GRANT pg_signal_backend, pg_read_all_stats TO it, " \
    "as sql/setup-postgresql.sql does"

/* Counts, per minute, how often a client named a backend that did not match the server's session with that pid.
 */
struct pg_wrong_names {
    uint64_t minute_ms; /* start of the current one-minute window */
    unsigned n;
    bool is_logged;
};

/* Implements rm_pg_find_prepared() for a branch of a staged transaction: it also ends a session that could
 * still prepare the branch. */
void rm_pg_resolve_staged(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done, void *arg);

#endif
