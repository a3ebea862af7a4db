/* ledger: the state machine that the log replicates: sessions, decisions, locks, resources, nodes and keys.
 * Pure: it uses no clock and no I/O, and writes no log lines. The same records in the same order give the same
 * state on every node; even the snapshots are equal byte for byte.
 *
 * A decision is a write-once register: the first RECORD_DECIDE of a transaction wins, and every later one
 * returns the first. Before that, the register may say STAGED, which is no decision yet: the transaction is
 * committed as soon as all its branches are prepared. So that record stays until a decision replaces it, even
 * if the session ends or the client acknowledges it (docs/internals/architecture.md, "Parallel commit").
 *
 * The record of a decision is removed when every branch is finished (RECORD_END), the client has acknowledged
 * it, and no heuristic outcome waits for an operator. So the ledger's size depends on what is in flight, not
 * on history (docs/internals/architecture.md, "A decision is a write-once register in the log").
 *
 * Only `leader` changes the ledger; everybody else reads it.
 */
#ifndef ASSENT_LEDGER_H
#define ASSENT_LEDGER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "coordinator/ledger/record.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/ranges.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/err.h"

struct ledger;

enum session_state { SESSION_OPEN, SESSION_CLOSED, SESSION_EXPIRED };

/* A client's session in the ledger. Pointers to it are valid until the next ledger_apply(). */
struct session {
    uint64_t id, nonce;
    enum session_state state;
    uint32_t session_timeout_ms, transaction_timeout_ms;
    /* When the session was opened, and when it was closed or expired, by the leader's wall clock. */
    uint64_t opened_ms, ended_ms;
    bool retention_over;
    const char *name;
    uint8_t owner[KEY_SIZE]; /* the client's key; zeros: opened without a key */
    size_t n_decisions;      /* how many decisions of this session the ledger holds */
    const struct ranges *acknowledged;
};

struct decision_branch {
    uint16_t number;
    uint8_t kind;                                     /* enum branch_kind */
    uint8_t heuristic;                                /* enum heuristic */
    const char *resource, *evidence, *heuristic_text; /* evidence and heuristic_text may be NULL */
};

/* A transaction's record in the ledger. Pointers to it are valid until the next ledger_apply(). */
struct decision {
    struct txid id;       /* the full id, including the group's number */
    enum verdict verdict; /* VERDICT_STAGED: no decision yet */
    enum origin origin;
    bool agents_finish;
    bool ended, acknowledged;
    uint64_t at_ms, index;    /* when the transaction was decided or staged, and the log index of that entry */
    const char *reason;       /* may be NULL */
    enum heuristic heuristic; /* the worst heuristic outcome among the branches */
    size_t n_branches;
    const struct decision_branch *branches;
};

struct ledger_resource {
    const char *name, *kind;
    const char *settings; /* what agents open the resource with; "" unless an operator declared it */
    /* True if an operator declared the resource, false if an agent registered it. */
    bool declared;
    uint64_t added_ms, altered_ms; /* altered_ms: 0 if never */
};

/* The server on which a resource's branches were last committed (leader/recovery/lineage.h). */
struct ledger_position {
    const char *text;    /* only agents interpret it; "": none */
    const char *problem; /* why an operator must accept the server; "": no need */
};

/* A coordinator of the group, and where it listens for clients. */
struct ledger_node {
    uint64_t id;
    const char *address;
};

/* A key and what it permits. A revoked key stays revoked. */
struct ledger_key {
    uint8_t key[KEY_SIZE];
    const char *name;
    const char *grant; /* the resources that an agent may serve, for grant_has(); "": none */
    unsigned roles;    /* 0 if the key was revoked without ever being added */
    bool revoked;
    uint64_t added_ms, revoked_ms;     /* wall clock; 0: never */
    struct statement_grant statements; /* the same for all unrevoked keys of a name */
};

struct ledger *ledger_new(uint64_t group);
void ledger_free(struct ledger *l);
/* Sets the group of a ledger that was created with group 0 because the node did not know it yet. */
void ledger_set_group(struct ledger *l, uint64_t group);

/* The result of applying a record. */
struct ledger_result {
    /* OPEN_SESSION: the number of the new session, or of the open one with the same nonce. 0: the client's key
     * is revoked, or the nonce belongs to another client's session. */
    uint64_t session;
    /* DECIDE: the ledger's verdict now; may be STAGED. NONE: the ledger no longer knows it, because the client
     * has acknowledged the transaction, the retention time is over, or a restore lost the log. */
    enum verdict verdict;
    bool first; /* DECIDE: this record has set the verdict. OLD_IMAGE: it is no duplicate */
    /* DECIDE: the record asked for COMMIT or STAGED, but the session is over, so the result is ABORT. No record
     * was made. */
    bool fenced;
    size_t n_expired; /* REVOKE_KEY: how many sessions expired with the key */
};

/* Applies one record of the entry at `index`. Every record can be applied in every state: a late or duplicate
 * one changes nothing (the code describes each case). The only error is TX_ENOMEM; then the node must stop. */
int ledger_apply(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result);

/* A transaction's status in the ledger. If the id has a wrong nonce, the transaction is FOREIGN. */
enum ledger_status {
    STATUS_COMMIT, /* the record has the verdict COMMIT */
    /* The record has the verdict ABORT. Or there is no record, and the session is over or the number
     * acknowledged: then abort is presumed. */
    STATUS_ABORT,
    STATUS_OPEN, /* there is no record and the session is open, so the transaction may still commit or abort */
    /* The transaction is staged, and may still commit or abort. Neither its age nor the end of its session
     * aborts it. */
    STATUS_STAGED,
    /* Finished and acknowledged, or past the retention time. Only ledger_outcome() returns this. */
    STATUS_FORGOTTEN,
    /* Another group, a session that was never opened, or a wrong nonce. Its branches must not be touched. */
    STATUS_FOREIGN,
    /* The transaction may have been decided after the backup from which this ledger was restored. An operator
     * must decide, unless it is proved that the transaction began after the restore. Only
     * ledger_branch_status() returns this. */
    STATUS_LOST,
};

/* Returns what must happen to a prepared branch that a scan has discovered (docs/internals/architecture.md,
 * "Recovery"). */
enum ledger_status ledger_branch_status(const struct ledger *l, const struct txid *id);
/* ◆ Returns whether the decision is a COMMIT that lacks this branch, such as that of a duplicate request to a
 * service. The branch must be rolled back. Only the number counts, because two resources may see one branch. An
 * operator's COMMIT omits nothing: it lists only what scans have seen. `d` may be NULL. */
bool decision_omits_branch(const struct decision *d, uint16_t number);
/* ◆ Returns whether an operator has given up this branch of a COMMIT. The ledger remembers that after the
 * transaction's record and the resource are gone, because only an operator may finish the branch if it returns.
 */
bool ledger_was_given_up(const struct ledger *l, const struct txid *id, uint16_t branch);
/* Returns the evidence of this branch in the transaction's record, or NULL. */
const char *ledger_branch_evidence(const struct ledger *l, const struct txid *id, uint16_t branch,
                                   const char *resource);
/* Returns the outcome for a look-up. It never reports a forgotten outcome as an abort. */
enum ledger_status ledger_outcome(const struct ledger *l, const struct txid *id);

/* Returns whether this ledger was ever restored, from a backup or in place. */
bool ledger_was_restored(const struct ledger *l);
/* Returns a number that rises with each restore, and so orders the logs of a group: the last session number
 * that the latest restore skipped. 0: never restored. */
uint64_t ledger_generation(const struct ledger *l);
/* Returns the time of the latest restore, by the wall clock of its leader. */
uint64_t ledger_restored_ms(const struct ledger *l);
/* Returns whether this ledger was restored, and no operator has said since that the original group is gone. */
bool ledger_awaits_confirmation(const struct ledger *l);
/* Returns whether the restore that awaits confirmation was one in place (RECORD_OLD_IMAGE). */
bool ledger_is_old_image(const struct ledger *l);
/* ◆ Returns whether the group that this one was restored from may still commit the transaction, or may have. A
 * restore can be a rehearsal whose agents reach that group's databases, so this holds for every undecided
 * transaction of an earlier session until the confirmation. */
bool ledger_original_may_run(const struct ledger *l, const struct txid *id);
/* Returns whether a restore from a backup may have lost decisions of this session. */
bool ledger_session_lost(const struct ledger *l, uint64_t session);

uint64_t ledger_group(const struct ledger *l);
/* NULL if the session was never opened or is gone. If a record was made after its session was gone (for a
 * heuristic outcome, or by an operator after a restore), a placeholder is returned: CLOSED, retention over,
 * no name. */
const struct session *ledger_session(const struct ledger *l, uint64_t id);
const struct decision *ledger_decision(const struct ledger *l, uint64_t session, uint64_t sequence);
const struct ledger_node *ledger_get_node(const struct ledger *l, uint64_t id);
const struct ledger_resource *ledger_get_resource(const struct ledger *l, const char *name);
/* Both strings are "" if the resource is unknown. */
struct ledger_position ledger_get_position(const struct ledger *l, const char *resource);
/* Returns whether a resource has a position. */
bool ledger_has_positions(const struct ledger *l);
enum drain_state ledger_drain_state(const struct ledger *l, const char *resource);
/* Returns whether a restore is confirmed, a resource is draining, or a branch was given up. */
bool ledger_has_switches(const struct ledger *l);
/* Counts the leaders that have admitted joins (leader/calls/joins.h). */
uint64_t ledger_join_term(const struct ledger *l);
/* NULL if the ledger does not know the key. */
const struct ledger_key *ledger_get_key(const struct ledger *l, const uint8_t key[KEY_SIZE]);
/* Returns the first unrevoked key of this name, or NULL. */
const struct ledger_key *ledger_get_named_key(const struct ledger *l, const char *name);
/* Returns a number that changes whenever the keys do. It is the same on all nodes, and never 0. */
uint64_t ledger_keys_version(const struct ledger *l);
/* Returns whether all unrevoked keys of this name have exactly these roles and resources (`grant`). */
bool ledger_key_fits(const struct ledger *l, const char *name, unsigned roles, const char *grant);
bool ledger_session_owned(const struct session *s);

/* Returns the table of named locks, valid until the next ledger_apply(). */
const struct lock_table *ledger_locks(const struct ledger *l);
/* Returns whether the group has ever used a lock. */
bool ledger_uses_locks(const struct ledger *l);

/* These functions walk in a fixed order and stop when the callback returns false. */
void ledger_each_session(const struct ledger *l, bool (*f)(void *arg, const struct session *s), void *arg);
void ledger_each_decision(const struct ledger *l, bool (*f)(void *arg, const struct decision *d), void *arg);
/* Begins at the session `first`, or at the oldest if that one is gone. */
void ledger_each_session_from(const struct ledger *l, uint64_t first,
                              bool (*f)(void *arg, const struct session *s), void *arg);
/* The next two take no time for kept outcomes, of which there may be millions. A decision is unsettled if it
 * has not ended, or has a heuristic outcome. */
void ledger_each_open_session(const struct ledger *l, bool (*f)(void *arg, const struct session *s), void *arg);
void ledger_each_unsettled(const struct ledger *l, bool (*f)(void *arg, const struct decision *d), void *arg);
void ledger_each_resource(const struct ledger *l, bool (*f)(void *arg, const struct ledger_resource *r),
                          void *arg);
void ledger_each_node(const struct ledger *l, bool (*f)(void *arg, const struct ledger_node *n), void *arg);
void ledger_each_key(const struct ledger *l, bool (*f)(void *arg, const struct ledger_key *k), void *arg);

struct ledger_counts {
    size_t sessions, open_sessions, decisions, resources, heuristic;
    size_t keys; /* including the revoked ones */
    uint64_t next_session;
};
void ledger_count(const struct ledger *l, struct ledger_counts *out);
/* How many branches in the resource have a heuristic outcome; 0 if the resource is unknown. */
size_t ledger_heuristic_in(const struct ledger *l, const char *resource);

/* Writes the state as bytes, with a version, and reads it back. ledger_restore() replaces the state. After
 * TX_ECORRUPT, TX_EPROTO or TX_ENOMEM it is unchanged. This form is for backups, and lacks the positions: the
 * databases may be restored too. It needs no join term either, because a
 * restore ends all sessions. It has the branches that were given up. */
void ledger_snapshot(const struct ledger *l, struct buf *out);
/* Like ledger_snapshot(), with the positions, the join term, the drains and a restore's state. */
void ledger_snapshot_whole(const struct ledger *l, struct buf *out);
/* Marks a valid snapshot, in place, as "rewound": the databases were restored to the same moment. A restore
 * from it treats sessions below `next_session` as expired instead of lost. */
void ledger_snapshot_rewind(uint8_t *snapshot, uint64_t next_session);
/* Returns whether a new group can start from this backup's ledger: the counters of sessions, key changes and
 * fencing tokens must be far from overflowing. */
bool ledger_may_begin(const struct ledger *l);
int ledger_restore(struct ledger *l, const void *data, size_t len, struct tx_error *e);

#endif
