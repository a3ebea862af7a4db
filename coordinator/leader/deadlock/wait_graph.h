/* wait_graph: one round of deadlock detection, with the lock waits of all databases. It joins the agents'
 * answers (report.h) and the clients' reports into a graph.
 *
 * The nodes are the database sessions that wait. An edge leads to a lock's holder if that one waits too. If the
 * holder is a branch, edges also lead to its transaction's other waiting sessions. No database sees these
 * edges, and only they can yield a victim. So a cycle within one database is left to that database. And a
 * transaction that merely waits in a lock's queue is never the victim: the next one would take its place.
 *
 * The waits of all parts of a transaction count as its own (struct open_root). A part that waits for another
 * part needs no further edge: that lock stays until the whole transaction ends.
 *
 * A request that waits for a named lock is a node too. Its edges lead to the waits of the lock's owners.
 *
 * The answers come from different moments, so their waits may never have existed together. So an edge counts
 * only if the previous round had it too, for the same statement. All such waits coexisted between the
 * rounds. */
#ifndef ASSENT_LEADER_DEADLOCK_WAIT_GRAPH_H
#define ASSENT_LEADER_DEADLOCK_WAIT_GRAPH_H

#include <cjson/cJSON.h>

#include "coordinator/leader/deadlock/cycles.h"
#include "coordinator/leader/deadlock/gaps.h"
#include "coordinator/leader/deadlock/open_txn.h"

enum {
    ROUND_QUESTIONS = 4000, /* 1,000 resources with four agents each */
    ROUND_WAITS = 4096,
    ROUND_ANSWER_WAITS = 512, /* an agent cuts its list of waits off at this length */
    ROUND_HOLDERS = 64,       /* limit of holders for one wait */
    ROUND_EDGES = 1 << 17,
};

struct backend_key {
    uint64_t server; /* a hash of the server's name */
    uint64_t backend;
};

struct lock_holder {
    uint64_t backend;     /* the holder's database session; 0: a prepared branch */
    struct txid prepared; /* the holder's transaction, if the holder is a prepared branch */
    uint16_t branch;      /* the number of that branch */
    uint64_t since_ms;    /* every round since this time has seen the holder */
};

struct lock_wait {
    struct backend_key key;
    size_t node;
    uint64_t statement, since_ms;
    const char *resource, *query;
    /* For a wait for a named lock, `key` holds the session and the sequence number, and `statement` the
     * request's number. `claim` is then set, and valid only while the round is evaluated. */
    const struct lock_claim *claim;
    size_t n_holders;
    struct lock_holder holders[ROUND_HOLDERS];
    /* The next four are valid only while the round is evaluated. */
    struct open_txn *txn; /* NULL: the session belongs to no reported transaction */
    uint16_t branch;
    bool is_self_blocked;        /* it waits for another part of its transaction, and may be chosen for that */
    struct lock_wait *root_next; /* link in the list txn->root->waits */
    UT_hash_handle hh;
};

struct waits_question {
    struct leader *leader;
    char resource[NAME_LIMIT + 1];
    cJSON *answer;   /* the agent's answer, owned; NULL if none came */
    uint64_t server; /* a hash of the server's name; 0 if unknown */
    bool has_locks;  /* the resource is of a kind that reports lock waits */
    struct waits_question *prev, *next;
    UT_hash_handle hh;
};

struct lock_round {
    struct waits_question *questions;   /* a list, in which those of one resource are adjacent */
    struct waits_question *by_resource; /* a table of the first question of each resource */
    /* For each cause, a resource in which something was left out, or NULL. Valid only while the round is
     * evaluated. */
    const char *gaps[GAP_CAUSES];
    size_t n_questions, n_unanswered;
    uint64_t begun_ms, ended_ms;
    uint32_t pace_ms;    /* the time between two reports of a client, when the round is evaluated */
    uint64_t slowest_ms; /* how long the round's slowest answer took */
    /* The tables of reported transactions; borrowed while the round is evaluated. */
    struct open_txn *txns;
    struct open_root *roots;
    struct backend_stamp *stamps;
    uint64_t next_token; /* named locks with a lower token were granted before the round ended */
    struct backend_owner *owners;
    struct lock_wait *waits, *nodes[ROUND_WAITS];
    struct cycle_graph graph;
};

/* Returns a new question, which the round owns. Add all questions of a resource in a row. */
struct waits_question *wait_graph_add_question(struct lock_round *round, const char *resource);
/* Builds the graph, when all questions have ended and the round has its tables. Changes nothing in those
 * but `waits`. `before` is the previous round, or NULL. */
void wait_graph_build(struct leader *ld, struct lock_round *round, const struct lock_round *before);
/* `round` may be NULL. */
void wait_graph_free(struct lock_round *round);

#endif
