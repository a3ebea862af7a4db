/* operator: what operators can change, and their questions to agents. Each change is proposed for the log, and
 * reports its result to `done`. */
#ifndef ASSENT_LEADER_OPERATOR_OPERATOR_H
#define ASSENT_LEADER_OPERATOR_OPERATOR_H

#include "coordinator/leader/core/interface.h"

/* Proposes an operator's decision. `done` is called once, later: with TX_OK and the final verdict, which may
 * differ from the requested one, or with TX_EUNKNOWN. If this function returns an error, `done` is not called.
 * TX_EREFUSED: the transaction is decided already, or its client is committing it, or COMMIT would leave out an
 * open branch. Also TX_ENOTFOUND, TX_EBUSY, TX_ENOTLEADER. */
int leader_resolve(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, enum verdict verdict,
                   leader_done_cb done, void *arg, struct tx_error *e);
/* Takes a lock away from the owners whose fencing token is at most `token`. TX_ENOTFOUND: there is no such
 * owner. TX_EREFUSED: all of them are decided transactions. Also TX_EBUSY, TX_ENOTLEADER. */
int leader_break_lock(struct leader *ld, uint64_t now, uint64_t wall, const char *name, uint64_t token,
                      leader_done_cb done, void *arg, struct tx_error *e);
/* Deletes the record of a heuristic outcome. TX_EREFUSED: the transaction has no heuristic outcome, or a
 * branch may still need the record. Also TX_ENOTFOUND, TX_EBUSY, TX_ENOTLEADER. */
int leader_forget(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, leader_done_cb done,
                  void *arg, struct tx_error *e);
/* Sets and returns the error for an operator's COMMIT that must stay, because the resource cannot be scanned.
 */
int leader_refuse_unscanned(const struct leader *ld, const char *resource, struct tx_error *e);

/* An operator's definition of a resource. It is borrowed for the call; the caller has checked its strings. */
struct leader_declaration {
    /* `kind` is only used by leader_add_resource(). */
    const char *name, *kind, *settings;
};
/* Adds a resource to the registry. TX_EREFUSED: a resource of this name exists. */
int leader_add_resource(struct leader *ld, uint64_t now, uint64_t wall,
                        const struct leader_declaration *declaration, leader_done_cb done, void *arg,
                        struct tx_error *e);
/* Changes a resource's settings. A resource that was registered by an agent counts as declared from then on.
 * TX_ENOTFOUND. */
int leader_alter_resource(struct leader *ld, uint64_t now, uint64_t wall,
                          const struct leader_declaration *declaration, leader_done_cb done, void *arg,
                          struct tx_error *e);
/* Removes a resource; agents that opened it with the registry's settings close it. TX_EREFUSED: an agent
 * serves it by its own configuration, or it has unfinished branches. TX_ENOTFOUND. */
int leader_remove_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name,
                           leader_done_cb done, void *arg, struct tx_error *e);

/* Records that the group from before the restore is gone. TX_EREFUSED: this group was never
 * restored. */
int leader_confirm_restore(struct leader *ld, uint64_t now, uint64_t wall, leader_done_cb done, void *arg,
                           struct tx_error *e);

/* Begins a drain (drains.h), or ends it. TX_ENOTFOUND. */
int leader_drain_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name, bool is_draining,
                          leader_done_cb done, void *arg, struct tx_error *e);

struct leader_given_up {
    size_t n_committed, n_aborted; /* branches that were given up, by their decision */
    size_t n_undecided;            /* branches that must get a decision first */
};
/* Gives up the unfinished branches of all decided transactions in a resource that is lost. Those of a COMMIT
 * become hazards. TX_EREFUSED: an agent reaches the resource. */
int leader_give_up(struct leader *ld, uint64_t now, uint64_t wall, const char *resource,
                   struct leader_given_up *out, leader_done_cb done, void *arg, struct tx_error *e);

/* Accepts the resource's server, although it lacks commits. TX_EREFUSED: it lacks none, no agent reaches it, or
 * a branch in it waits for an operator. TX_ENOTFOUND. */
int leader_accept_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name,
                           leader_done_cb done, void *arg, struct tx_error *e);

/* Adds a key to the group's keys, one change at a time. The entry is borrowed for the call; the caller has
 * checked its strings. If the key exists, this adds the missing resources to it and to all keys of the same
 * name.
 * TX_EREFUSED: the key exists and lacks nothing, or was revoked, or another key of this name has other roles
 * or resources. TX_EBUSY: another change of the keys is under way,
 * or KEY_LIMIT is reached. */
int leader_add_key(struct leader *ld, uint64_t now, uint64_t wall, const struct key_entry *entry,
                   leader_done_cb done, void *arg, struct tx_error *e);

/* Returns whether the key is active with the entry's name and roles, and has all of its resources. */
bool leader_has_key(const struct leader *ld, const struct key_entry *entry);
/* Changes the resources to which the client keys of this name may send statements. TX_ENOTFOUND: no active
 * client has this name. TX_EBUSY: another change of the keys is under way. Also the errors of
 * statement_grant_change(). */
int leader_change_grant(struct leader *ld, uint64_t now, uint64_t wall, const char *name,
                        enum grant_change change, const char *resources, leader_done_cb done, void *arg,
                        struct tx_error *e);

/* A node that is up, and the key that it uses towards other nodes. */
struct leader_live_node {
    uint64_t node;
    uint8_t key[KEY_SIZE];
};

struct leader_revocation {
    const uint8_t *key; /* KEY_SIZE bytes */
    /* The name to record if the ledger does not know the key. With NULL or "", the key's text serves as its
     * name. */
    const char *name;
    bool force;
    /* The key of the operator who requests this; NULL if unknown. */
    const uint8_t *asker;
    const struct leader_live_node *live_nodes;
    size_t n_live_nodes;
};
/* Revokes a key for good. Sessions that were opened with it expire, and its agents are disconnected.
 * TX_EREFUSED: the key is revoked already, or the group still needs it (keys.c). TX_EBUSY: another
 * change of the keys is under way, or KEY_LIMIT is reached. */
int leader_revoke_key(struct leader *ld, uint64_t now, uint64_t wall,
                      const struct leader_revocation *revocation, leader_done_cb done, void *arg,
                      struct tx_error *e);

/* Sends a question to an agent of the resource (TASK_INSPECT). `answer` is called once, later, with the agent's
 * JSON, or with NULL if it did not answer in time. If this function returns an error, `answer` is not called.
 * TX_ENOTFOUND: no live agent serves the resource. Also TX_EBUSY, TX_ENOTLEADER. */
int leader_inspect(struct leader *ld, uint64_t now, const struct leader_inspection *q, leader_answer_cb answer,
                   void *arg, struct tx_error *e);

enum { LEADER_AGENT_TEXT_SIZE = NAME_LIMIT + sizeof " at " + ADDRESS_LIMIT };
/* Writes "NAME at ADDRESS" for a live agent that serves the resource by its own configuration, or only the name
 * if it does not listen. Returns `out`, or NULL if there is no such agent. */
const char *leader_local_agent(struct leader *ld, uint64_t now, const char *resource,
                               char out[LEADER_AGENT_TEXT_SIZE]);

#endif
