/* open_txn: a transaction that its client has reported for deadlock detection. deadlock.c owns these, and lends
 * them to the graph of waits for one round. Other parts of the leader use deadlock.h. */
#ifndef ASSENT_LEADER_OPEN_TXN_H
#define ASSENT_LEADER_OPEN_TXN_H

#include "coordinator/leader/deadlock.h"
#include "coordinator/leader/leader_internal.h"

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

/* Looks in `table`, the hash table of all reported transactions. Returns NULL if `id` is not in it. */
static inline struct open_txn *open_txn_find(struct open_txn *table, const struct txid *id)
{
    struct open_txn *t;

    HASH_FIND(hh, table, id, sizeof *id, t);
    return t;
}

#endif
