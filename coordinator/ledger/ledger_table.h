/* ledger_table: stores the ledger's sessions, decisions, resources, nodes and keys. It also has the rules
 * for removing a decision or a session. Only this folder uses this header.
 *
 * Every table is walked in the order in which its items were added. That order depends only on the records,
 * not on hashes or addresses, and a snapshot keeps it, so it is the same on every node.
 */
#ifndef ASSENT_LEDGER_LEDGER_TABLE_H
#define ASSENT_LEDGER_LEDGER_TABLE_H

/* When memory runs out, uthash then leaves hh.tbl NULL instead of calling exit(). */
#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "coordinator/ledger/ledger.h"
#include "coordinator/ledger/ledger_locks.h"
#include "libtx/shared/protocol/ranges.h"

struct decision_entry;

struct session_entry {
    struct session s; /* s.name and s.acknowledged point into this entry */
    struct ranges acknowledged;
    /* The entry is a placeholder: an operator or an agent made a record after the session was removed, and
     * every record needs a session. It is CLOSED with its retention over, and is removed with its last record.
     * The nonce is not known any more (s.nonce is 0), so every nonce is accepted. */
    bool gone;
    struct decision_entry *decisions; /* the session's records, in the order in which they were added */
    UT_hash_handle hh, hh_nonce;      /* keyed by s.id, and by s.nonce while the session is open */
    char name[];
};

struct decision_entry {
    struct decision d; /* its strings and d.branches are in this allocation */
    struct session_entry *session;
    /* RECORD_HEURISTIC made this record when the outcome was no longer known. It means ABORT for branches, but
     * it does not answer look-ups. */
    bool presumed;
    struct decision_entry *prev, *next;
    struct decision_entry *unsettled_prev, *unsettled_next; /* the first is NULL outside of that list */
    UT_hash_handle hh;                                      /* keyed by d.id.session and d.id.sequence */
    struct decision_branch branches[];
};

struct resource_entry {
    struct ledger_resource r;
    char name[NAME_LIMIT + 1], kind[NAME_LIMIT + 1], settings[SETTINGS_LIMIT + 1];
    char position[TEXT_LIMIT + 1], problem[TEXT_LIMIT + 1]; /* see struct ledger_position */
    enum drain_state drain;
    size_t n_heuristic; /* branches in this resource with a heuristic outcome */
    UT_hash_handle hh;
};

enum { GIVEN_UP_LIMIT = 1 << 18 }; /* the oldest entry makes room for a further one */

/* A branch of a COMMIT that an operator has given up. */
struct given_up_entry {
    struct given_up_key {
        uint64_t session, sequence, branch;
    } key;
    UT_hash_handle hh;
};

struct node_entry {
    struct ledger_node n;
    char address[ADDRESS_LIMIT + 1];
    UT_hash_handle hh; /* keyed by n.id */
};

struct known_key {
    /* The key's strings are part of this allocation. An agent's key has room for the longest list of
     * resources. */
    struct ledger_key k;
    UT_hash_handle hh; /* keyed by k.key */
    char text[];
};

struct ledger {
    uint64_t group, next_session;
    struct session_entry *sessions, *open_by_nonce;
    struct decision_entry *decisions;
    struct decision_entry *unsettled; /* see ledger_each_unsettled() */
    struct resource_entry *resources;
    struct given_up_entry *given_up;
    struct node_entry *nodes;
    struct known_key *keys;
    uint64_t keys_version, join_term;
    struct lock_table locks;
    size_t n_heuristic; /* decisions with a heuristic outcome */
    /* Sessions that may have continued after the restored backup was made, so some of their decisions may be
     * missing. */
    struct ranges lost;
    bool is_confirmed;   /* see ledger_awaits_confirmation() */
    bool is_old_image;   /* see ledger_is_old_image() */
    struct buf incoming; /* the pieces of a backup that RECORD_RESTORE has delivered so far */
};

/* Empties the tables, but keeps group and next_session. */
void ledger_clear(struct ledger *l);

/* Sessions */

struct session_entry *ledger_find_session(const struct ledger *l, uint64_t id);
struct session_entry *ledger_find_open(const struct ledger *l, uint64_t nonce);
/* Adds a copy of *s without acknowledgements. Its id must be new, and if it is open also its nonce. NULL: out
 * of memory, nothing has changed. */
struct session_entry *ledger_add_session(struct ledger *l, const struct session *s, bool gone);
/* Returns the entry of the record's session, or creates a placeholder if the session is gone. NULL: out of
 * memory. */
struct session_entry *ledger_get_session(struct ledger *l, const struct record *r);
/* Sets the state of an open session to closed or expired. */
void ledger_end_session(struct ledger *l, struct session_entry *s, enum session_state state, uint64_t ended_ms);
/* Removes the session and its records. */
void ledger_remove_session(struct ledger *l, struct session_entry *s);

/* Decisions */

struct decision_entry *ledger_find_decision(const struct ledger *l, uint64_t session, uint64_t sequence);
/* Adds a copy of *d, with its branches and strings, to session s. Sets the fields that follow from others:
 * the id, whether it is acknowledged, and the worst heuristic outcome. The sequence number must have no
 * record. NULL: out of memory, nothing has changed. */
struct decision_entry *ledger_add_decision(struct ledger *l, struct session_entry *s, const struct decision *d,
                                           bool presumed);
/* Like ledger_add_decision(), but if memory runs out it also removes the session's placeholder. Returns 0 or
 * TX_ENOMEM. */
int ledger_make_record(struct ledger *l, struct session_entry *s, const struct decision *d, bool presumed);
/* Replaces e by a copy of *d, which may borrow from e. The copy becomes the last one in the table's order.
 * NULL: out of memory, and e may be gone. */
struct decision_entry *ledger_replace_decision(struct ledger *l, struct decision_entry *e,
                                               const struct decision *d);
/* Notes that all the decision's branches are finished. */
void ledger_end_decision(struct ledger *l, struct decision_entry *e);
/* Removes the heuristic outcomes of all the decision's branches. */
void ledger_clear_heuristic(struct ledger *l, struct decision_entry *e);
void ledger_remove_decision(struct ledger *l, struct decision_entry *e);
/* Does nothing if the branch is listed already. Returns 0 or TX_ENOMEM. */
int ledger_add_given_up(struct ledger *l, const struct given_up_key *key);

/* Resources and nodes */

bool ledger_has_drains(const struct ledger *l);
struct resource_entry *ledger_find_resource(const struct ledger *l, const char *name);
/* Adds the resource, or replaces all fields of an existing one. NULL: out of memory, nothing has changed. */
struct resource_entry *ledger_put_resource(struct ledger *l, const struct ledger_resource *r);
/* Does nothing if the resource does not exist. */
void ledger_put_position(struct ledger *l, const char *resource, const struct ledger_position *p);
void ledger_remove_resource(struct ledger *l, struct resource_entry *r);

struct node_entry *ledger_find_node(const struct ledger *l, uint64_t id);
/* Adds the node, or replaces the address of an existing one. NULL: out of memory, nothing has changed. */
struct node_entry *ledger_put_node(struct ledger *l, const struct ledger_node *n);
void ledger_remove_node(struct ledger *l, struct node_entry *n);

/* What a missing record means (ledger_status.c) */

bool ledger_never_opened(const struct ledger *l, uint64_t session);
/* Returns the session; NULL if its outcomes are no longer known because it is gone or its retention time is
 * over. */
struct session_entry *ledger_known_session(const struct ledger *l, uint64_t id);
/* Returns whether a restore from a backup may have lost the transaction's decision. That cannot be the case if
 * its client had acknowledged it before the backup. */
bool ledger_is_lost(const struct ledger *l, uint64_t session, uint64_t sequence);
/* Returns whether the transaction was staged when the backup was made. Then its decision, if there was one,
 * is in the lost log. */
bool ledger_staged_lost(const struct ledger *l, const struct decision_entry *e);

/* Removing records and sessions */

/* These say whether a record or a session can be removed without changing any answer
 * (docs/internals/architecture.md, "A decision is a write-once register in the log"). */
bool ledger_decision_may_go(const struct decision_entry *e);
bool ledger_session_may_go(const struct session_entry *s);
/* Removes those of the session's records that are no longer needed, and then possibly the session. Call it
 * after a change of the session's state. */
void ledger_collect_session(struct ledger *l, struct session_entry *s);

/* Keys (ledger_keys.c) */

struct known_key *ledger_find_key(const struct ledger *l, const uint8_t key[KEY_SIZE]);
/* Adds a copy of the key, which must be new. NULL: out of memory, nothing has changed. */
struct known_key *ledger_put_key(struct ledger *l, const struct ledger_key *k);
void ledger_remove_key(struct ledger *l, struct known_key *e);
/* Applies RECORD_ADD_KEY. Does nothing if the key is known, even if it is revoked, if its name belongs to a
 * key with other rights, or if there are KEY_LIMIT keys. */
int ledger_add_key(struct ledger *l, uint64_t index, const struct record *r);
/* Applies RECORD_REVOKE_KEY to the keys. Does nothing if the key is revoked already, or if it is unknown and
 * there are KEY_LIMIT keys. */
int ledger_revoke_key(struct ledger *l, uint64_t index, const struct record *r);
/* Applies RECORD_GRANT_KEY to all keys of the same name. Does nothing if the key is revoked or unknown. A
 * list of resources that would become too long stays as it is. */
void ledger_grant_key(struct ledger *l, uint64_t index, const struct record *r);
/* Applies RECORD_STATEMENT_GRANT to all keys of the same name. Does nothing if the key is no active client's,
 * or if statement_grant_change() fails. */
void ledger_change_statement_grant(struct ledger *l, uint64_t index, const struct record *r);

/* Locks (ledger_locks.c) */

/* These two apply RECORD_LOCK and RECORD_BREAK_LOCK. */
int ledger_apply_lock(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result);
int ledger_apply_break(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result);
/* Returns the name of a lock that an operator took from the transaction; NULL: there is none. */
const char *ledger_lost_lock(const struct ledger *l, uint64_t session, uint64_t sequence);
/* Releases the locks of transactions and handles that the record has ended. Call it after every record. */
void ledger_collect_locks(struct ledger *l, const struct record *r);
/* Returns false if a transaction or handle has ended and is still in the lock table. */
bool ledger_locks_collected(const struct ledger *l);

/* Decisions and restores (ledger_decide.c, ledger_adopt.c, ledger_snapshot.c) */

/* Applies RECORD_DECIDE. */
int ledger_decide(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result);

/* Replaces the ledger by a backup's snapshot, and accounts for the loss of the log after that backup. */
int ledger_adopt(struct ledger *l, const void *data, size_t len, uint64_t at_ms);
/* Applies RECORD_OLD_IMAGE: the ledger becomes its own restored backup. Returns 0 or TX_ENOMEM. */
int ledger_restore_in_place(struct ledger *l, uint64_t at_ms);
/* Returns whether ledger_snapshot_rewind() has marked this valid snapshot. */
bool ledger_snapshot_is_rewound(const uint8_t *snapshot);

#endif
