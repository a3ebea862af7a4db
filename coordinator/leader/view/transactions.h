/* view/transactions: shows operators the transactions and their branches, and counts those in doubt. */
#ifndef ASSENT_LEADER_VIEW_TRANSACTIONS_H
#define ASSENT_LEADER_VIEW_TRANSACTIONS_H

#include "coordinator/leader/core/interface.h"
#include "coordinator/leader/view/state.h"

/* A branch of a transaction, as far as the leader knows it. */
struct leader_branch {
    uint16_t number;
    uint8_t kind;      /* enum branch_kind */
    uint8_t heuristic; /* enum heuristic */
    const char *resource;
    char service[NAME_LIMIT + 1]; /* the service that made a joined branch; "": none, or not known */
    enum view_branch_state state;
    /* The last error that an agent reported for the branch; may be NULL. */
    const char *problem;
    /* How long the branch had been prepared at its agent's last scan; 0 if no scan has seen it. */
    uint64_t prepared_ms;
    const char *owning_agent; /* the agent that has reported the branch as open; may be NULL */
    /* In X/Open's terms a branch is in doubt from its prepare until it is finished. If its agent or resource is
     * down, nobody can see whether it is prepared, so every unfinished branch counts. */
    bool is_in_doubt;
    /* How long it has been in doubt, at least. 0 if it only waits for another branch's commit: operators alert
     * on this age, and such a branch is no fault of its resource. */
    uint64_t in_doubt_ms;
};

/* A transaction as operators see it. It is under way, has a record in the ledger, or is known only from agents'
 * scans or its client's reports. Borrowed during the callback. */
struct leader_transaction {
    struct txid id;
    enum view_txn_state state;
    enum verdict verdict; /* VERDICT_NONE if undecided; never VERDICT_STAGED */
    enum origin origin;
    enum heuristic heuristic;
    bool suspect; /* because of its heuristic outcome, its databases may disagree */
    uint64_t age_ms;
    const char *reason;      /* why the transaction was aborted; may be NULL */
    const char *application; /* the name of the client's session; may be NULL */
    const char *label;       /* from txn_set_name(); NULL: none, or not known */
    enum session_state session_state;
    bool session_known;
    /* One sentence: what will happen next, and who does it. */
    const char *next;
    size_t n_branches;
    const struct leader_branch *branches; /* sorted by number */
    /* The leader has no request or record that lists the branches, so there may be more. */
    bool is_incomplete;
    /* The group was restored from a backup, and the decision may have been in the part of the log that is
     * lost. Also set while recovery_find_returned() or recovery_find_unprovable() finds a branch. */
    bool left_to_operator;
    bool is_foreign; /* it is left to an operator because this log never issued its session */
    /* Or else it is left to an operator because its record is dropped, and this resource's server lacks
     * commits. Otherwise NULL. */
    const char *lacking_resource;
    const char *doubt;        /* why its rollback waits for witness counts (restart.h); NULL: it does not */
    bool awaits_confirmation; /* it is rolled back only after leader_confirm_restore() */
};

struct leader_filter {
    const struct txid *after; /* begin past this id; NULL: at the first */
    const char *id_part;      /* only ids that begin or end like this; NULL: any */
    bool skips_finished;      /* the cost then does not grow with the kept outcomes */
};

/* Calls f for each transaction that passes the filter (NULL: all), ordered by session and sequence number,
 * until f returns false. */
void leader_each_transaction(struct leader *ld, uint64_t now, uint64_t wall, const struct leader_filter *filter,
                             bool (*f)(void *arg, const struct leader_transaction *t), void *arg);
/* Calls f for this transaction only. Returns false if nothing is known of it. */
bool leader_show(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id,
                 void (*f)(void *arg, const struct leader_transaction *t), void *arg);

/* Counts the branches in doubt of each resource, for leader_each_listed_resource(). They are those that
 * leader_each_transaction() shows. The cost grows with the unfinished transactions only. */
void leader_count_doubts(struct leader *ld, uint64_t now);
/* Returns the branches that the last count could not assign to a registered resource. */
struct leader_doubts leader_unlisted_doubts(const struct leader *ld);

#endif
