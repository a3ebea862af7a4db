/* recovery: decides what happens to the prepared branches that agents' scans discover (docs/architecture.md,
 * "Recovery"). */
#ifndef ASSENT_LEADER_RECOVERY_H
#define ASSENT_LEADER_RECOVERY_H

#include "coordinator/leader/leader_internal.h"

/* The key includes the resource. Otherwise an agent's report on a branch in its own resource could pass for
 * one on a branch of the same number in another resource. */
struct discovered_key {
    struct txid id;
    uint64_t branch;
    char resource[NAME_LIMIT + 1]; /* padded with zeros */
};

/* A branch that an agent's scan saw prepared. */
struct discovered_branch {
    struct discovered_key key;
    struct discovered_txn *parent;
    struct discovered_branch *prev, *next;             /* links in parent.branches */
    struct discovered_branch *heard_prev, *heard_next; /* links in leader.recovery.by_age */
    uint64_t age_ms, heard_ms;     /* the branch's age at its latest report, and the time of that report */
    char reporter[NAME_LIMIT + 1]; /* the agent that sent that report */
    char *problem;
    uint8_t began; /* enum began; only for a session from before a restore */
    uint8_t kind;  /* enum task_kind */
    /* These three are for a branch whose outcome the ledger has forgotten (lineage.h). */
    uint64_t check;      /* the check of its server that it waits for; 0: none */
    bool is_doubted;     /* its server had a problem */
    enum verdict choice; /* an operator's verdict, which is not logged */
    /* A copy of the branch's evidence, because the ledger's record may be gone when the task is sent. */
    char evidence[EVIDENCE_LIMIT + 1];
    struct task task; /* used if no transaction handles the branch */
    UT_hash_handle hh;
};

/* Handles a report that a branch is prepared. If there is a decision, hands it out. If there is none and the
 * branch is too old, proposes ABORT. If the transaction is staged, the report counts as a vote. */
void recovery_take_report(struct leader *ld, const struct known_agent *a, const struct wire_report *r);
/* Returns NULL if no scan saw the branch. */
struct discovered_branch *recovery_find_branch(const struct leader *ld, const struct txid *id, uint16_t branch,
                                               const char *resource);
/* Forgets a finished branch. Returns whether a scan had seen it. */
bool recovery_forget_branch(struct leader *ld, const struct txid *id, uint16_t branch, const char *resource);
/* Forgets all branches of the transaction that this RECORD_END ends. Call it before transactions_ended(). */
void recovery_forget_ended(struct leader *ld, const struct record *r);
/* Returns all branches of the transaction, linked by `next`; may be NULL. */
struct discovered_branch *recovery_branches_of(const struct leader *ld, const struct txid *id);
/* Lists the branches of the transaction that scans saw, as direct ones, at most BRANCH_LIMIT. Returns how
 * many there are. Their strings are borrowed until one of the branches is finished. */
size_t recovery_collect_branches(const struct leader *ld, const struct txid *id, struct branch_ref *out);
/* Returns the resource of a discovered branch that commits before this turn, or NULL. Skips the branches of
 * `listed`, which may be NULL. */
const char *recovery_awaited(const struct leader *ld, const struct txid *id, const struct commit_fsm *listed,
                             enum commit_turn turn);

/* Returns whether the branch waits for an operator, because its server lacks commits. */
bool recovery_needs_choice(const struct leader *ld, const struct discovered_branch *discovered);
/* Has agents finish those branches of the transaction as an operator says. Returns false if there are none. */
bool recovery_choose(struct leader *ld, const struct txid *id, enum verdict verdict);

void recovery_tick(struct leader *ld);
void recovery_clear(struct leader *ld);

#endif
