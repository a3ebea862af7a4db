/* open_txn: a transaction that its client has reported for deadlock detection. deadlock.c owns these, and lends
 * them to the graph of waits for one round. Other parts of the leader use deadlock.h. */
#ifndef ASSENT_LEADER_DEADLOCK_OPEN_TXN_H
#define ASSENT_LEADER_DEADLOCK_OPEN_TXN_H

#include "coordinator/leader/core/state.h"
#include "coordinator/leader/deadlock/deadlock.h"

/* A whole transaction. Its parts are the caller's and those of the services that have joined it. It ends only
 * after all of them, so each of its locks depends on all of its waits. */
struct open_root {
    struct txid id;          /* the id in the gids of all parts */
    struct open_txn *parts;  /* the reported ones; never empty */
    struct lock_wait *waits; /* the lock waits of all parts; valid only while a round is evaluated */
    UT_hash_handle hh;
};

struct open_txn {
    struct txid id; /* differs from root->id if the transaction is a service's part */
    struct open_root *root;
    bool spans_services;  /* it has joined its root, or has opened a call */
    bool is_self_blocked; /* it was first chosen as a victim because it waited for another part of its root */
    /* The session that reports it; another one if its own has ended. */
    const struct client_session *client_session;
    uint64_t reported_sequence;    /* how that session's client names it */
    uint64_t thread, lock_request; /* see struct wire_detail */
    char label[NAME_LIMIT + 1];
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
    bool is_listed; /* set only during deadlock_take_report(): the new list contains this transaction */
    struct open_txn *prev, *next;           /* links in client_session.open */
    struct open_txn *part_prev, *part_next; /* links in root->parts */
    UT_hash_handle hh;
};

/* Looks in `table`, the hash table of all reported transactions. Returns NULL if `id` is not in it. */
static inline struct open_txn *open_txn_find(struct open_txn *table, const struct txid *id)
{
    struct open_txn *t;

    HASH_FIND(hh, table, id, sizeof *id, t);
    return t;
}

static inline struct open_root *open_root_find(struct open_root *table, const struct txid *id)
{
    struct open_root *root;

    HASH_FIND(hh, table, id, sizeof *id, root);
    return root;
}

#endif
