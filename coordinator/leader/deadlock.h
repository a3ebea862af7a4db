/* deadlock: detects deadlocks across databases (docs/deadlocks.md). While clients report old transactions with
 * several branches, or waits for named locks, it asks the agents again and again who waits for whom. It writes
 * nothing to the log: the victim's client rolls back (libtx/client/open_txns.h). */
#ifndef ASSENT_LEADER_DEADLOCK_H
#define ASSENT_LEADER_DEADLOCK_H

#include "coordinator/leader/leader_internal.h"
#include "libtx/shared/protocol/wire_list.h"

void deadlock_tick(struct leader *ld);
/* Call pending_clear() first, because pending inspections point into the detector's memory. */
void deadlock_clear(struct leader *ld);

/* The transactions that clients have reported as older than deadlock_timeout. A tx_lock handle that
 * waits counts as a transaction without branches. */

struct open_txn_branch {
    char resource[NAME_LIMIT + 1];
    uint64_t backend; /* the branch's database session, according to the client; 0: a remote branch */
    uint64_t stamp;   /* see struct wire_stamp; 0: unknown */
    uint16_t number;
};

struct open_txn {
    struct txid id;
    /* The session that reports it; another one if its own has ended. */
    const struct client_session *client_session;
    uint64_t reported_sequence;    /* how that session's client names it */
    uint64_t thread, lock_request; /* see struct wire_detail */
    char name[NAME_LIMIT + 1];
    enum open_state state;
    uint64_t heard_ms, age_ms; /* when the transaction was last reported, and its age then */
    size_t n_branches;
    struct open_txn_branch *branches;
    unsigned choices;   /* how often this leader has chosen the transaction as a victim */
    uint64_t chosen_ms; /* when the transaction was last chosen as a victim */
    struct wire_victim victim;
    /* The direct branch that runs the victim's statement; zero if there is none. It is a copy, because the
     * client can report other sessions afterwards. */
    struct open_txn_branch victim_branch;
    char reason[TEXT_LIMIT + 1]; /* the text that `victim` points to */
    struct lock_wait *waits;     /* the transaction's lock waits; valid only while a round is evaluated */
    bool is_listed; /* set only during deadlock_take_report(): the new list contains this transaction */
    struct open_txn *prev, *next; /* links in client_session.open */
    UT_hash_handle hh;
};

/* Replaces the session's transactions by those in the heartbeat. */
void deadlock_take_report(struct leader *ld, struct client_session *cs, const struct wire_heartbeat *m);
/* Adds the stamps to the branches that the same heartbeat has reported. */
void deadlock_take_stamps(struct leader *ld, const struct client_session *cs, const struct wire_list *list);
/* Returns NULL if no client has reported the transaction. */
struct open_txn *deadlock_find_txn(const struct leader *ld, const struct txid *id);
/* The time between two reports of a client, and between two rounds of detection. */
uint32_t deadlock_pace_ms(const struct leader *ld);
/* Returns the reporting intervals and the victims for this session's client, valid until the next call.
 * `cs` may be NULL. */
struct wire_detection deadlock_answer(struct leader *ld, const struct client_session *cs);

/* The latest deadlocks, for operators */

enum {
    DEADLOCKS_KEPT = 100,
    DEADLOCK_WAITS_KEPT = 32, /* limit of recorded waits for one cycle */
    DEADLOCK_QUERY_SIZE = 256,
};

struct deadlock_wait {
    char transaction[TXID_TEXT_SIZE]; /* "": the session belongs to no reported transaction */
    char application[NAME_LIMIT + 1], name[NAME_LIMIT + 1], resource[NAME_LIMIT + 1];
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
