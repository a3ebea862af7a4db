/* leader: two-phase commit at the group's leader. It receives requests from applications and agents, appends
 * records to the log, and sends answers and tasks.
 *
 * The files of this folder:
 *
 *   the core         leader.c leader_internal.c pending.c nodes.c trust.c
 *   clients          sessions.c quota.c lookups.c locate.c identify.c delegations.c locks.c joins.c
 *   transactions     decide.c transactions.c leader_txn.c commit_fsm.c parallel_commit.c txn_name.c
 *                    decision_facts.c txn_events.c
 *   agents           agents.c name_clash.c denials.c resources.c reports.c open_branches.c
 *                    tasks.c task_lists.c routes.c balance.c rendezvous.c
 *   after a failure  recovery.c original.c restore_xid.c lineage.c position.c primary.c
 *   deadlocks        deadlock.c wait_graph.c named_waits.c cycles.c
 *   commit pauses    commit_pause.c client_pause.c backlog.c
 *   operators        operator.c operator_keys.c drains.c give_up.c transient.c suspects.c
 *                    view_transactions.c view_next.c view_state.c view_resources.c view_agents.c
 *                    view_obstacle.c
 *
 * The leader owns the ledger, and one struct commit_fsm for each transaction under way, whose steps it turns
 * into messages and log records. All records that it proposes in one turn of the event loop go into one log
 * entry (leader_flush()). The server passes it decoded requests and sends its answers; the replicated log calls
 * it with committed entries.
 *
 * Every node has a struct leader, but on a follower it only applies entries and answers look-ups. Apart from
 * the ledger, everything here is lost when this node stops leading. Clients and agents resend their requests to
 * the next leader.
 *
 * The leader does no I/O, reads no clock and writes no log lines, so the daemon and the simulator run the
 * same code. Time is an argument, in milliseconds: `now` is monotonic, `wall` counts since 1970.
 */
#ifndef ASSENT_LEADER_LEADER_H
#define ASSENT_LEADER_LEADER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/view_state.h"
#include "coordinator/ledger/ledger.h"
#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/question.h"
#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/util/err.h"

struct leader;
struct deadlock;
struct txn_event;

struct leader_options {
    /* How long to wait for an agent's vote on a remote branch [10000]. */
    unsigned vote_timeout_ms;
    /* How long a client may take to finish its direct branches before agents get them [1000]. */
    unsigned grace_ms;
    /* An agent that is silent for longer counts as gone [10000]. */
    unsigned agent_timeout_ms;
    /* How long to keep the commits of an expired session that its client has not acknowledged [1 day]. */
    unsigned retention_ms;
    /* The age from which transactions are checked for deadlocks [0: never]. */
    unsigned deadlock_timeout_ms;
    /* Limit of open sessions. The ledger also keeps up to this many ended ones for look-ups [10000]. */
    size_t max_sessions;
    /* Limit of open sessions for all keys of one name together [1000]. */
    size_t max_sessions_per_key;
    /* Limit of transactions that are being prepared, decided or finished [100000]. */
    size_t max_transactions;
    size_t max_agents; /* limit of known agents; the default is 1000 */
    uint64_t node_id;
    /* Where this node listens for clients; clients are sent this address. Borrowed. */
    const char *address;
    /* This node's keys file, for keys that the ledger does not know; NULL: none. Borrowed. */
    const struct keyring *bootstrap;
    /* Names of the clients that may open snapshots, as a list for grant_has(); NULL: none. Borrowed. */
    const char *snapshot_clients;
};

struct leader_ops {
    void *ctx;
    /* Sends an answer, or drops it if that is not possible now: a sender that gets no answer repeats its
     * request. */
    void (*reply)(void *ctx, const struct reply_to *to, const struct wire_message *m);
    /* Proposes one log entry and takes ownership of it. The caller must report the end of the proposal with
     * leader_proposed(proposal id); if the entry was committed, only after leader_apply(). */
    void (*propose)(void *ctx, uint8_t *entry, size_t len, uint64_t proposal_id);
    /* The leader has chosen the victim of a deadlock (deadlock.h). May be NULL. */
    void (*deadlock)(void *ctx, const struct deadlock *k);
    /* A transaction has ended (txn_events.h). May be NULL. */
    void (*transaction)(void *ctx, const struct txn_event *event);
};

/* Options that are 0 get their defaults. If the group is not known yet, pass 0 and call leader_set_group()
 * before anything is applied or restored. */
int leader_new(struct leader **out, uint64_t group, const struct leader_options *options,
               const struct leader_ops *ops, struct tx_error *e);
void leader_free(struct leader *ld);
void leader_set_group(struct leader *ld, uint64_t group);

/* For the server and the replicated log */

/* Handles any request except WIRE_ADMIN. The caller must have checked the permission (authorize_request()). A
 * node that does not lead answers WIRE_ERROR TX_ENOTLEADER with the leader's address; it answers WIRE_OUTCOME
 * itself if the log that it has applied contains the decision, because that never changes. */
void leader_request(struct leader *ld, uint64_t now, uint64_t wall, const struct sender *sender,
                    const struct reply_to *from, const struct wire_message *m);
/* Handles timeouts, resends and expiry. Call it at short intervals: a timeout is noticed only at the next call,
 * and a gap of over 200 ms counts as a stall. */
void leader_tick(struct leader *ld, uint64_t now, uint64_t wall);
/* Ends a turn of the event loop: proposes the gathered records as one entry, and sends tasks to agents whose
 * PULL is waiting for them. */
void leader_flush(struct leader *ld, uint64_t now);
/* Applies a committed entry. Every node calls this. After TX_ECORRUPT, TX_EPROTO or TX_ENOMEM the node must
 * stop. */
int leader_apply(struct leader *ld, uint64_t now, uint64_t index, const void *data, size_t len,
                 struct tx_error *e);
/* Reports the result of the proposal `proposal_id`. If `committed`, its entry was applied just before.
 * Otherwise the log refused it, or its outcome is unknown. */
void leader_proposed(struct leader *ld, uint64_t now, uint64_t proposal_id, bool committed);
void leader_snapshot(const struct leader *ld, struct buf *out);
int leader_restore(struct leader *ld, const void *data, size_t len, struct tx_error *e);
/* Sets whether this node leads now. A new leader restarts the timeout of every session and continues every
 * unfinished decision. leader_id: 0 if unknown. */
void leader_set_role(struct leader *ld, uint64_t now, uint64_t wall, bool leading, uint64_t leader_id);
/* Sets the group's members. The leader removes the addresses of other nodes from the ledger. */
void leader_set_members(struct leader *ld, uint64_t now, const uint64_t *ids, size_t n);
/* Node `id` has reported where it listens for clients. If it is a member, the leader writes the address into
 * the ledger. */
void leader_set_node_address(struct leader *ld, uint64_t now, uint64_t id, const char *address);
/* Node `id` has reported the newest version of log records that it can read (record.h). */
void leader_set_node_version(struct leader *ld, uint64_t id, unsigned version);

/* For operators */

const struct ledger *leader_ledger(const struct leader *ld);
bool leader_is_active(const struct leader *ld);
/* Returns the current leader's address for clients; "" if unknown. */
const char *leader_address(const struct leader *ld);
/* The two clocks, as of the newest call that passed `now`. For callbacks, which get no time. */
uint64_t leader_now(const struct leader *ld);
uint64_t leader_wall(const struct leader *ld);
/* Returns the index of the last entry that leader_apply() got. */
uint64_t leader_applied_index(const struct leader *ld);
/* Returns the current leader's node id; 0 if unknown. */
uint64_t leader_node_id(const struct leader *ld);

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
     * lost. */
    bool left_to_operator;
    /* Or else it is left to an operator because its record is dropped, and this resource's server lacks
     * commits. Otherwise NULL. */
    const char *lacking_resource;
    bool awaits_confirmation; /* it is rolled back only after leader_confirm_restore() */
};

/* Calls f for each transaction, ordered by session and sequence number, starting past `after` (NULL: from the
 * first), until f returns false. */
void leader_each_transaction(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *after,
                             bool (*f)(void *arg, const struct leader_transaction *t), void *arg);
/* Calls f for this transaction only. Returns false if nothing is known of it. */
bool leader_show(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id,
                 void (*f)(void *arg, const struct leader_transaction *t), void *arg);

/* An agent has completed a scan of the resource that was requested at `asked_ms`. Forgets the branches there
 * that were left to an operator and that the scan did not report, because somebody has finished them. */
void leader_scan_ended(struct leader *ld, const char *resource, uint64_t asked_ms);

/* Some branches in doubt, and the age of the oldest. */
struct leader_doubts {
    uint32_t n;
    uint64_t oldest_ms;
};
/* Counts the branches in doubt of each resource, for leader_each_listed_resource(). They are those that
 * leader_each_transaction() shows. The cost grows with the unfinished transactions only. */
void leader_count_doubts(struct leader *ld, uint64_t now);
/* Returns the branches that the last count could not assign to a registered resource. */
struct leader_doubts leader_unlisted_doubts(const struct leader *ld);

struct leader_resource {
    /* `agent` is NULL if no agent has reported this resource to the present leader. */
    const char *name, *kind, *settings, *agent, *address, *error;
    /* `listed` is true if the resource is in the ledger, `declared` if an operator added or altered it. */
    bool listed, declared;
    /* The agent took the settings from the registry (the ledger's resources) instead of using its own. */
    bool by_registry;
    /* When the resource was added and last altered, by the wall clock; altered_ms is 0 if it never was. */
    uint64_t added_ms, altered_ms;
    bool alive, up;
    enum drain_state drain; /* with DRAIN_DONE the resource is not up, and has no error */
    bool is_silent; /* the agent is alive, but has missed its last messages; the resource is not up then */
    /* How many live agents serve the resource; `agent` is the one that gets its tasks first. */
    uint32_t agents;
    /* The branches in doubt that the leader knows of. Unless the resource is up, there may be more. */
    uint32_t in_doubt;
    /* The age of the oldest branch in doubt, and the time since the agent's last message. */
    uint64_t oldest_ms, heard_ms;
    /* Progress of the running recovery, see struct wire_resource. All 0 unless the resource is up. */
    uint32_t found, resolved, rate;
    /* Branches that agents must prepare or finish, and have not reported on. */
    size_t unfinished;
    /* Why an agent that offers this resource may not serve it; NULL if there is no such agent. */
    const char *denied;
    const char *lacks;     /* why its server is not trusted to have all commits (lineage.h); may be NULL */
    bool is_loss_unproven; /* see lineage_is_unproven() */
};
/* Returns what a user must start to serve a resource of this kind, to complete the message "start %s". `kind`
 * may be NULL. */
const char *leader_server_of(const char *kind);
/* Returns a name that two running agents share; NULL if there is none. */
const char *leader_clashing_name(struct leader *ld, uint64_t now);
struct leader_name_clash {
    /* The name and address of the agent that started later. Valid until the next call into the leader. */
    const char *name, *address;
};
/* Returns the next agent name that two agents use, for logging; false if there is none. A name is returned
 * again only if a single agent has used it for a while in between. */
bool leader_take_name_clash(struct leader *ld, struct leader_name_clash *out);
/* A resource that an agent offers although its key does not permit it. */
struct leader_denial {
    /* These strings are valid until the next call into the leader. */
    const char *resource, *key_name, *text;
    const uint8_t *key;
};
/* Returns the next denial to write to the audit, or false. Each is returned once, and again only if its agent
 * had been silent for a while in between. */
bool leader_take_denial(struct leader *ld, struct leader_denial *out);
void leader_each_resource(struct leader *ld, uint64_t now,
                          bool (*f)(void *arg, const struct leader_resource *r), void *arg);
/* Like leader_each_resource(), but only for the resources in the ledger. It does not walk the transactions, so
 * `unfinished` is not valid, and the branches in doubt are those of the last leader_count_doubts(). */
void leader_each_listed_resource(struct leader *ld, uint64_t now,
                                 bool (*f)(void *arg, const struct leader_resource *r), void *arg);

/* Adds the key of an operator who is named in another node's keys file to the group's keys. Returns true if
 * it has proposed that. Returns false if the ledger already has the key, if the name belongs to a key with
 * other rights, if another change of the keys is under way, or if this node does not lead. */
bool leader_add_operator(struct leader *ld, uint64_t now, const struct key_entry *entry);

/* A live session or agent whose list of the coordinators' keys is older than a given ledger_keys_version(). It
 * does not trust a node that uses a newer key. */
struct leader_stale_peer {
    uint64_t session; /* 0 for an agent */
    const char *name; /* the application's or the agent's name */
};
void leader_each_stale_peer(struct leader *ld, uint64_t now, uint64_t version,
                            void (*f)(void *arg, const struct leader_stale_peer *u), void *arg);

/* Milliseconds since this leader last heard of the session. */
uint64_t leader_session_silence(const struct leader *ld, uint64_t now, uint64_t session);
/* If a limit has made this node refuse a request in the last `within_ms`, returns the newest such error
 * message; otherwise NULL. Borrowed until the next call into the leader. */
const char *leader_limit_reached(const struct leader *ld, uint64_t now, uint64_t within_ms);

typedef void (*leader_done_cb)(void *arg, int rc, enum verdict verdict);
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
int leader_refuse_unscanned(const char *resource, struct tx_error *e);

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

/* Records that the group from before the restore is gone (original.h). TX_EREFUSED: this group was never
 * restored, or a node is too old. */
int leader_confirm_restore(struct leader *ld, uint64_t now, uint64_t wall, leader_done_cb done, void *arg,
                           struct tx_error *e);

/* Begins a drain (drains.h), or ends it. TX_EREFUSED: a node is too old to read the record. TX_ENOTFOUND. */
int leader_drain_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name, bool is_draining,
                          leader_done_cb done, void *arg, struct tx_error *e);

struct leader_given_up {
    size_t n_committed, n_aborted; /* branches that were given up, by their decision */
    size_t n_undecided;            /* branches that must get a decision first */
};
/* Gives up the unfinished branches of all decided transactions in a resource that is lost. Those of a COMMIT
 * become hazards. TX_EREFUSED: an agent reaches the resource, or a node is too old to read the record. */
int leader_give_up(struct leader *ld, uint64_t now, uint64_t wall, const char *resource,
                   struct leader_given_up *out, leader_done_cb done, void *arg, struct tx_error *e);

/* Accepts the resource's server, although it lacks commits. TX_EREFUSED: it lacks none, no agent reaches it, or
 * a branch in it waits for an operator. TX_ENOTFOUND. */
int leader_accept_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name,
                           leader_done_cb done, void *arg, struct tx_error *e);

/* Adds a key to the group's keys, one change at a time. The entry is borrowed for the call; the caller has
 * checked its strings. If an agent's key exists, this adds the missing resources to it and to all keys of the
 * same name.
 * TX_EREFUSED: the key exists and lacks nothing, or was revoked, or another key of this name has other roles
 * or resources, or a node is too old to read the record. TX_EBUSY: another change of the keys is under way,
 * or KEY_LIMIT is reached. */
int leader_add_key(struct leader *ld, uint64_t now, uint64_t wall, const struct key_entry *entry,
                   leader_done_cb done, void *arg, struct tx_error *e);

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
 * TX_EREFUSED: the key is revoked already, or the group still needs it (operator_keys.c). TX_EBUSY: another
 * change of the keys is under way, or KEY_LIMIT is reached. */
int leader_revoke_key(struct leader *ld, uint64_t now, uint64_t wall,
                      const struct leader_revocation *revocation, leader_done_cb done, void *arg,
                      struct tx_error *e);

typedef void (*leader_answer_cb)(void *arg, const char *json);
struct leader_inspection {
    struct agent_question question;
    const char *agent;   /* the agent to ask; NULL: the one that gets the resource's tasks first */
    unsigned timeout_ms; /* 0 selects the default of 3 seconds */
    uint64_t generation; /* see struct wire_task */
};
/* Sends a question to an agent of the resource (TASK_INSPECT). `answer` is called once, later, with the agent's
 * JSON, or with NULL if it did not answer in time. If this function returns an error, `answer` is not called.
 * TX_ENOTFOUND: no live agent serves the resource. Also TX_EBUSY, TX_ENOTLEADER. */
int leader_inspect(struct leader *ld, uint64_t now, const struct leader_inspection *q, leader_answer_cb answer,
                   void *arg, struct tx_error *e);

/* The name of a live agent that serves the resource by its own configuration; NULL if there is none. */
const char *leader_local_agent(struct leader *ld, uint64_t now, const char *resource);
/* Calls f with the name of each live agent that serves the resource or tries to. */
void leader_each_agent(struct leader *ld, uint64_t now, const char *resource,
                       void (*f)(void *arg, const char *agent), void *arg);

/* Why a transaction was decided. CAUSE_REFUSED and the later values are the leader's own reasons to abort. */
enum decision_cause {
    CAUSE_APPLICATION,
    CAUSE_RECOVERY,
    CAUSE_OPERATOR,
    CAUSE_REFUSED,
    CAUSE_VOTE_NO,
    CAUSE_VOTE_TIMEOUT,
    DECISION_CAUSES
};

struct leader_counters {
    /* A transaction that was staged counts in `staged`, and again in `committed` or `aborted`. */
    uint64_t requests, lookups, staged, committed, aborted, entries, records, sessions_opened, sessions_expired,
        recovered, heuristic, deadlocks;
    /* Counts messages about another group's transactions, and names the group of the last one. */
    uint64_t foreign_messages, foreign_group;
    /* Counts the requests that arrived while this node had no group, from programs that have had one. */
    uint64_t orphan_requests;
    size_t in_flight, agents;
    uint64_t answers;
    /* The part of `requests` and `answers` that concerns PULL and LOCATE. */
    uint64_t agent_requests, agent_answers;
    /* These count only while this node leads, so a sum over all nodes counts nothing twice. */
    struct {
        uint64_t commits[DECISION_CAUSES], aborts[DECISION_CAUSES], heuristic, sessions_expired;
    } led;
};
void leader_count(const struct leader *ld, struct leader_counters *out);

#endif
