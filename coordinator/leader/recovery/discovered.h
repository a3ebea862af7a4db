/* discovered: the table of the prepared branches that scans have discovered. Only the files that implement
 * recovery.h use this header. */
#ifndef ASSENT_LEADER_RECOVERY_DISCOVERED_H
#define ASSENT_LEADER_RECOVERY_DISCOVERED_H

#include "coordinator/leader/core/tasks.h"
#include "coordinator/leader/recovery/recovery.h"

/* The key includes the resource. Otherwise an agent's report on a branch in its own resource could pass for
 * one on a branch of the same number in another resource. */
struct discovered_key {
    struct txid id;
    uint64_t branch;
    char resource[NAME_LIMIT + 1]; /* padded with zeros */
};

/* Why a branch of this group was left to an operator. Only the operator's `choice` finishes such a branch. */
enum left_reason {
    LEFT_NONE,
    LEFT_GIVEN_UP,   /* see ledger_was_given_up() */
    LEFT_UNPROVABLE, /* the branch is in a broker, and its outcome is forgotten */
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
    uint8_t began;         /* enum began; only for a session from before a restore */
    uint8_t kind;          /* enum task_kind */
    uint8_t left;          /* enum left_reason */
    bool is_foreign;       /* its status was STATUS_FOREIGN at its latest report; only `choice` finishes it */
    bool is_in_broker;     /* an instance has reported it */
    bool awaits_witnesses; /* see RECOVERY_AWAIT_WITNESSES */
    /* These three are for a branch whose outcome the ledger has forgotten (lineage.h). */
    uint64_t check;      /* the check of its server that it waits for; 0: none */
    bool is_doubted;     /* its server was found to lack commits while it waited */
    enum verdict choice; /* an operator's decision, which is not logged */
    /* A copy of the branch's evidence, because the ledger's record may be gone when the task is sent. */
    char evidence[EVIDENCE_LIMIT + 1];
    struct task task; /* used if no transaction handles the branch */
    UT_hash_handle hh;
};

/* A transaction with prepared branches that scans have discovered. */
struct discovered_txn {
    struct txid id;
    uint64_t since_ms; /* when this leader first heard of the transaction */
    char *label;       /* from txn_set_name(), or NULL; a copy, since it must outlive the session */
    struct discovered_branch *branches;
    UT_hash_handle hh;
};

struct resource_recovery {
    size_t n_discovered; /* branches that scans have discovered in the resource */
};

struct recovery {
    /* The prepared branches that scans have discovered. by_age orders them by their latest report. */
    struct discovered_branch *branches, *by_age;
    struct discovered_txn *txns;
    size_t n_unchecked;           /* branches that wait for a `check` */
    size_t n_foreign, n_awaiting; /* branches with `is_foreign`, and with `awaits_witnesses` */
    size_t n_in_brokers;
};

/* Sets one of a branch's flags, and updates the number of branches that have it. */
static inline void discovered_set_counted(bool *flag, size_t *n, bool value)
{
    *n -= *flag;
    *flag = value;
    *n += *flag;
}

/* These return NULL if no scan has seen the branch, or any branch of the transaction. */
struct discovered_branch *discovered_find(const struct leader *ld, const struct txid *id, uint16_t branch,
                                          const char *resource);
struct discovered_txn *discovered_txn_find(const struct leader *ld, const struct txid *id);
struct discovered_branch *discovered_branches_of(const struct leader *ld, const struct txid *id);

/* Adds the reported branch, or updates it. Returns NULL if the table has no room; a later scan reports the
 * branch again. */
struct discovered_branch *discovered_note(struct leader *ld, const struct wire_report *r);
/* Makes the branch wait for this check of its server; 0: for none. */
void discovered_set_check(struct leader *ld, struct discovered_branch *discovered, uint64_t check);
/* Returns whether the branch waits for an operator, because its server lacks commits. */
bool discovered_needs_choice(const struct leader *ld, const struct discovered_branch *discovered);
/* Cancels the branch's task, and frees the branch. Frees its transaction too if that has no other branch. */
void discovered_free(struct leader *ld, struct discovered_branch *discovered);

#endif
