/* deadlock: detects deadlocks across databases (docs/guide/transactions.md). Clients report their old
 * transactions that have several branches, call services, or wait for named locks. While there are any, the
 * leader keeps asking the agents who waits for whom. It writes nothing to the log: the victim's client rolls
 * back (libtx/client/session/open_txns.h). */
#ifndef ASSENT_LEADER_DEADLOCK_DEADLOCK_H
#define ASSENT_LEADER_DEADLOCK_DEADLOCK_H

#include "coordinator/leader/core/interface.h"
#include "libtx/shared/protocol/wire_list.h"

struct client_session;

extern const struct leader_part deadlock_part;

/* The transactions that clients have reported as older than deadlock_timeout. A tx_lock handle that
 * waits counts as a transaction without branches. */

struct open_txn_branch {
    char resource[NAME_LIMIT + 1];
    uint64_t backend; /* the branch's database session, according to the client; 0: a remote branch */
    uint64_t stamp;   /* see struct wire_stamp; 0: unknown */
    uint16_t number;
};

/* A reported transaction with all its parts, valid until the next call into the leader. */
struct open_txn_view {
    uint64_t age_ms, heard_ms; /* its age at its latest report, and the time of that report */
    const char *label;         /* from txn_set_name(); may be NULL */
    const char *reason;        /* why it is a victim; NULL if it is not one */
    bool spans_services;       /* it has opened a call */
    size_t n_branches;
    const struct open_txn_branch *branches;
};

/* The statement that a victim was running when the leader chose it. */
struct deadlock_victim {
    uint64_t session; /* the session that has reported the transaction */
    uint64_t statement;
    struct open_txn_branch branch;
};

/* Replaces the session's transactions by those in the heartbeat. */
void deadlock_take_report(struct leader *ld, struct client_session *cs, const struct wire_heartbeat *m);
/* Adds the stamps to the branches that the same heartbeat has reported. */
void deadlock_take_stamps(struct leader *ld, const struct client_session *cs, const struct wire_list *list);
/* Notes which of the heartbeat's transactions span services, and puts the joined ones under their roots. */
void deadlock_take_parts(struct leader *ld, const struct client_session *cs, const struct wire_list *list);
/* Returns false if no client has reported a part of the transaction. */
bool deadlock_view_txn(const struct leader *ld, const struct txid *id, struct open_txn_view *out);
/* Calls f with the id of each reported transaction. */
void deadlock_each_txn(const struct leader *ld, void (*f)(void *arg, const struct txid *id), void *arg);
/* Returns false unless the transaction was chosen as a victim while it waited in a direct branch. A service's
 * part has the id from its own session here. */
bool deadlock_find_victim(const struct leader *ld, const struct txid *id, struct deadlock_victim *out);
/* Returns the reporting intervals and the victims for this session's client, valid until the next call.
 * `cs` may be NULL. */
struct wire_detection deadlock_answer(struct leader *ld, const struct client_session *cs);
/* Returns the longest pause that deadlock_answer() allows a client with a branch; 0: clients do not report. */
uint32_t deadlock_report_ms(const struct leader *ld);

/* The latest deadlocks, for operators */

enum {
    DEADLOCKS_KEPT = 100,
    DEADLOCK_WAITS_KEPT = 32, /* limit of recorded waits for one cycle */
    DEADLOCK_QUERY_SIZE = 256,
};

struct deadlock_wait {
    char transaction[TXID_TEXT_SIZE]; /* "": the session belongs to no reported transaction */
    char application[NAME_LIMIT + 1], label[NAME_LIMIT + 1], resource[NAME_LIMIT + 1];
    char lock[LOCK_NAME_LIMIT + 1]; /* the named lock that it waits for; "": it waits in `resource` */
    uint64_t backend;
    char query[DEADLOCK_QUERY_SIZE];
};

struct deadlock {
    uint64_t number; /* counts this node's deadlocks, from 1 */
    uint64_t at_ms;  /* wall clock */
    size_t length, n_waits;
    /* The cycle, starting at the victim; each waits for the next. */
    struct deadlock_wait waits[DEADLOCK_WAITS_KEPT];
    struct deadlock *prev, *next;
};

/* Returns the list of the deadlocks that this leader keeps, the newest first. */
const struct deadlock *deadlock_history(const struct leader *ld);

#endif
