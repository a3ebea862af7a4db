/* vote_rules: what a client does when its direct branches have answered in PHASE_VOTE. Pure. */
#ifndef ASSENT_LIBTX_TXN_COMMIT_VOTE_RULES_H
#define ASSENT_LIBTX_TXN_COMMIT_VOTE_RULES_H

#include <stdbool.h>
#include <stddef.h>

#include "libtx/txn/commit/commit_phase.h"

struct vote_facts {
    size_t writers;  /* direct branches that have written, and are not prepared yet */
    size_t prepared; /* direct branches that have voted yes */
    size_t remote;   /* branches whose votes the leader collects */
    bool has_failed; /* the caller has misused the step-wise interface during the vote */
    bool has_no;     /* a branch has voted no, or its vote was lost */
    /* A prepared branch seems to be in another database than its resource's agent serves. */
    bool has_wrong_database;
    bool is_identified; /* the group was asked about that resource during this commit */
    bool has_locks;     /* the transaction has requested named locks */
    bool needs_log;     /* the decision must be logged, even for one writer */
    bool lacks_session; /* the transaction has begun without a session */
    bool is_failing;    /* the client is in OUTAGE_FAILING (outage.h) */
    bool is_service;    /* the transaction has joined a caller's */
    bool is_too_long;   /* the service's yes vote would not fit into a header */
    bool has_drained;   /* the leader would refuse a branch, because its resource is drained */
    bool can_stage;     /* see commit_can_stage() */
};

enum vote_action {
    VOTE_ADVANCE,
    VOTE_ASK_IDENTITY,
    VOTE_PREPARE_WRITERS,
    /* These differ in the error that the caller gets. */
    VOTE_REFUSE_FAILED,
    VOTE_REFUSE_BRANCH,
    VOTE_REFUSE_OUTAGE,
    VOTE_REFUSE_TOO_LONG,
    VOTE_REFUSE_DRAINED,
};

struct vote_step {
    enum vote_action action;
    enum phase_event event; /* EVENT_NONE: the phase goes on, and the rules apply again after the action */
    const char *reason;
};

struct vote_step vote_rules_apply(const struct vote_facts *facts);

#endif
