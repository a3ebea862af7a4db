/* interface: the types that the leader shares with its server, and what the server reads from its core. */
#ifndef ASSENT_LEADER_CORE_INTERFACE_H
#define ASSENT_LEADER_CORE_INTERFACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/ledger/ledger.h"
#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/question.h"
#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/util/err.h"

struct deadlock;
struct leader;
struct leader_part;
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
    /* How long a client may be silent before its undecided transactions are given up [0: no limit]. */
    unsigned silence_timeout_ms;
    /* Limit of open sessions. The ledger also keeps up to this many ended ones for look-ups [10000]. */
    size_t max_sessions;
    /* Limit of open sessions for all keys of one name together [1000]. */
    size_t max_sessions_per_key;
    /* Limit of transactions that are being prepared, decided or finished [100000]. */
    size_t max_transactions;
    size_t max_agents; /* limit of known agents, and a separate one of instances [1000] */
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
    /* Deadlock detection has left something out. `resource` is an example, or "". May be NULL. */
    void (*deadlock_gap)(void *ctx, const char *resource, const char *reason);
    /* This leader has applied RECORD_OLD_IMAGE. `resource` has shown that the log is old; "": an operator has
     * said so. May be NULL. */
    void (*old_image)(void *ctx, const char *resource);
    /* The resource's witness count has stopped following its commits. May be NULL. */
    void (*witness_stall)(void *ctx, const char *resource, const char *cause);
    /* The ledger has applied a record, on a follower too. May be NULL. */
    void (*applied)(void *ctx, uint64_t index, const struct record *r, const struct ledger_result *result);
    /* A transaction has ended (txn_events.h). May be NULL. */
    void (*transaction)(void *ctx, const struct txn_event *event);
};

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
        uint64_t silence_rollbacks;
    } led;
};

/* Some branches in doubt, and the age of the oldest. */
struct leader_doubts {
    uint32_t n;
    uint64_t oldest_ms;
};

/* Reports the end of a proposal: TX_OK if it is applied, TX_EUNKNOWN if it may be lost. */
typedef void (*leader_done_cb)(void *arg, int rc, enum verdict verdict);

/* Passes on an agent's answer, or NULL if none came in time. */
typedef void (*leader_answer_cb)(void *arg, const char *json);
struct leader_inspection {
    struct agent_question question;
    const char *agent;   /* the agent to ask; NULL: the one that gets the resource's tasks first */
    unsigned timeout_ms; /* 0 selects the default of 3 seconds */
    uint64_t generation; /* see struct wire_task */
    /* The question goes to many resources at once. Such questions have their own limit, so that they cannot
     * crowd out recovery and operators. */
    bool is_bulk;
};

/* Returns the current leader's address for clients; "" if unknown. */
const char *leader_address(const struct leader *ld);
/* The two clocks, as of the newest call that passed `now`. For callbacks, which get no time. */
uint64_t leader_now(const struct leader *ld);
uint64_t leader_wall(const struct leader *ld);
/* Milliseconds since this leader last heard of the session. */
uint64_t leader_session_silence(const struct leader *ld, uint64_t now, uint64_t session);
/* If a limit has made this node refuse a request in the last `within_ms`, returns the newest such error
 * message; otherwise NULL. Borrowed until the next call into the leader. */
const char *leader_limit_reached(const struct leader *ld, uint64_t now, uint64_t within_ms);
/* Returns what a user must start to serve a resource of this kind, to complete the message "start %s". `kind`
 * may be NULL. */
const char *leader_server_of(const char *kind);
/* Returns whether the resource is registered as a message broker. */
bool leader_has_broker(const struct leader *ld, const char *resource);
/* Returns advice for a silent agent of this kind of resource. */
const char *leader_silence_remedy(const char *kind);

#endif
