/* wire: every message between application, agent, operator and coordinator: its struct, and functions to encode
 * and decode it.
 *
 * Requests and replies travel in frames (frame.h). A frame's head says which reply belongs to which
 * request, so a message does not repeat this. Every request is idempotent: it may be lost, duplicated or late.
 * The first bytes of a message are 'A', version, type, 0.
 *
 * A decoded message borrows its data: strings point into the input, arrays into the caller's struct
 * wire_scratch.
 */
#ifndef ASSENT_PROTOCOL_WIRE_H
#define ASSENT_PROTOCOL_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/protocol/lock_request.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/standing.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/protocol/wire_version.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/err.h"

enum { WIRE_HEADER_SIZE = 4 };

/* The numbers go over the wire, so a new type comes last. Each type has a row in wire_table.h. */
enum wire_type {
    /* application -> coordinator, and the answer */
    WIRE_OPEN_SESSION = 1,
    WIRE_SESSION,
    WIRE_DECIDE,
    WIRE_DECIDED,
    WIRE_HEARTBEAT,
    WIRE_HEARTBEAT_OK,
    WIRE_CLOSE_SESSION,
    WIRE_CLOSED,
    WIRE_OUTCOME,
    WIRE_OUTCOME_IS,
    WIRE_LOCATE,
    WIRE_LOCATED,
    /* agent -> coordinator. One PULL can get several answers, until the next PULL */
    WIRE_PULL,
    WIRE_WORK,
    /* txadmin -> coordinator */
    WIRE_ADMIN,
    WIRE_ADMIN_REPLY,
    /* application -> agent */
    WIRE_EXEC,
    WIRE_ROWS,
    WIRE_FINISH,
    WIRE_FINISHED,
    /* the answer to any request that the receiver cannot serve */
    WIRE_ERROR,
    /* application -> coordinator, and the answer */
    WIRE_IDENTIFY,
    WIRE_IDENTITY,
    /* application -> coordinator, and the answer */
    WIRE_PAUSE,
    WIRE_PAUSED,
    /* application -> coordinator: the client has finished the transaction's direct branches. The leader does
     * not answer, because the client's next acknowledgements repeat this. */
    WIRE_RESOLVED,
    /* application -> coordinator, and the answer */
    WIRE_LOCK,
    WIRE_LOCKED,
    /* application -> coordinator, which asks an agent and answers with WIRE_FINISHED */
    WIRE_DELEGATION,
    /* service -> coordinator, and the answer */
    WIRE_JOIN,
    WIRE_JOINED,
    /* service -> coordinator */
    WIRE_VOTING,
    WIRE_LAST = WIRE_VOTING,
};

/* Acknowledgements that a client attaches to its requests. `acknowledged` lists the transactions that it will
 * never ask about again, and `resolved` those whose direct branches it has finished. The client repeats them
 * until a request that carried them is answered. */
struct wire_acks {
    size_t n_acknowledged, n_resolved; /* at most RANGE_LIMIT each */
    const struct range *acknowledged, *resolved;
    /* Single branches of transactions that are not in `resolved` yet. */
    size_t n_finished; /* at most BRANCH_LIMIT */
    const struct finished_branch *finished;
};

/* A label is a transaction's business name (txn_set_name()): up to NAME_LIMIT bytes of UTF-8 without control
 * characters. NULL and "" both mean no label, and are decoded as NULL. */
struct wire_label {
    uint64_t sequence;
    char text[NAME_LIMIT + 1];
};

enum { LABEL_LIMIT = 32 /* labels in a heartbeat */ };

struct wire_open_session {
    /* Random. A duplicate request with the same nonce gets the same session, as long as that is open. */
    uint64_t nonce;
    uint32_t session_timeout_ms, transaction_timeout_ms;
    const char *name; /* see wire_application_name_valid() */
    uint64_t group;   /* the group of the client's earlier sessions; 0: none */
};

/* The addresses where the group's coordinators listen for clients, so that a client that knows one learns all
 * of them; and the keys that identify them as coordinators. */
struct wire_nodes {
    size_t n; /* at most NODE_LIMIT; 0: not known yet */
    const char *const *addresses;
    size_t n_keys;       /* at most NODE_KEY_LIMIT; 0: the keys known already remain valid */
    const uint8_t *keys; /* n_keys times KEY_SIZE bytes */
};

/* A list of encoded entries; see wire_list.h. */
struct wire_list {
    const uint8_t *data;
    size_t len;
};

/* What the leader asks of a client to detect deadlocks. */
struct wire_detection {
    uint32_t timeout_ms; /* the client reports transactions older than this; 0: detection is off */
    uint32_t pace_ms;    /* time between two reports */
    struct wire_list victims;
    /* Further victims, which wait for another part of their own transaction. */
    struct wire_list self_blocked;
};

/* What a client needs to call services (call_context.h). */
struct wire_leader {
    uint64_t term;    /* the leader's join term; never 0 */
    uint64_t wall_ms; /* its wall clock */
};

struct wire_session {
    uint64_t group, session;
    struct wire_nodes nodes;
    struct wire_detection detection;
    struct wire_leader leader;
};

struct wire_heartbeat_ok {
    struct wire_nodes nodes;
    struct wire_detection detection;
    struct wire_leader leader;
};

/* Says when the coordinator answers a WIRE_DECIDE. */
enum wire_wait {
    WAIT_DECIDED,   /* answer as soon as the decision is in the log */
    WAIT_COMPLETED, /* answer when the decision is logged and every remote branch is finished */
    /* Like WAIT_COMPLETED, but waits only for the branches of RANK_WRITER that are not in Redis. */
    WAIT_WRITERS,
    /* Like WAIT_COMPLETED, but waits for no branch in Redis or a broker. */
    WAIT_DATABASES,
};

struct wire_decide {
    struct txid id;
    /* COMMIT, ABORT or STAGED. ABORT hands over prepared branches that the client could not reach. STAGED means
     * that all branches are direct and are being prepared now. */
    uint8_t verdict;
    uint8_t wait;          /* enum wire_wait */
    uint8_t agents_finish; /* 1: the client leaves the direct branches to the agents, who start at once */
    size_t n_branches;
    /* Direct branches are prepared already. A remote branch still has to vote, unless it has an `early_vote`.
     * Its `evidence` has the format of a FINISH_EVIDENCE request. */
    const struct branch_ref *branches;
    struct wire_acks acks;
    const char *label; /* the name from txn_set_name(); may be NULL */
};

enum wire_reason {
    WIRE_REASON_UNSTATED,    /* nothing has failed, or only the error's code is known */
    WIRE_REASON_REFUSED,     /* nothing is known beyond the error's code or the database's */
    WIRE_REASON_UNAVAILABLE, /* a connection, server, agent or session was lost, or takes no work for now */
    WIRE_REASON_CONFLICT,    /* the database has rolled the branch back in favour of another transaction */
    /* The server shows a missing branch's xid as committed, but may have issued that xid again. Only
       REPORT_HAZARD carries it. Other messages send WIRE_REASON_UNSTATED instead. */
    WIRE_REASON_UNPROVEN,
};

/* Why a statement, branch or transaction has failed. */
struct wire_cause {
    uint8_t reason;   /* enum wire_reason */
    char sqlstate[6]; /* PostgreSQL's code; "": none */
    uint32_t number;  /* MariaDB's or MySQL's code; 0: none */
};

struct wire_decided {
    uint8_t verdict;    /* the decision in the log; never NONE. STAGED only if the request was STAGED */
    uint8_t completed;  /* 1: every remote branch is finished */
    uint8_t heuristic;  /* enum heuristic: the worst of all branches so far */
    const char *reason; /* why the verdict is ABORT; for COMMIT, what explains `heuristic`; may be NULL */
    /* 1 asks the client to report its finished direct branches at once, because a snapshot or a Redis branch
     * may be waiting for them. */
    uint8_t report_at_once;
    /* 1 asks the client to report a branch with PG_LEVEL_STREAMED only when a standby has its commit. */
    uint8_t await_standbys;
    struct wire_cause cause; /* why the verdict is ABORT, as codes */
    const char *resource;    /* the resource to blame for an ABORT; may be NULL */
    /* For an ABORT: a bit for each of the client's calls that a service has joined. It has CALL_LIMIT / 8
     * bytes, and may be NULL. */
    const uint8_t *joined_calls;
};

/* Keeps the session alive, and carries acknowledgements if no other request does. Also used for
 * WIRE_CLOSE_SESSION. */
struct wire_heartbeat {
    uint64_t session, nonce;
    struct wire_acks acks;
    size_t n_labels; /* number of labels of open transactions; at most LABEL_LIMIT */
    const struct wire_label *labels;
    /* The client's long-running transactions. Each list replaces the previous one. */
    struct wire_list open;
    struct wire_list details; /* adds to `open`, and replaces entries of it */
    struct wire_list stamps;  /* of the direct branches in `open` */
    struct wire_list parts;   /* the transactions that span services */
    uint64_t next_sequence;   /* no transaction with this number or a higher one has begun yet; 0: unstated */
};

struct wire_outcome {
    struct txid id;
};

struct wire_outcome_is {
    uint8_t outcome; /* enum tx_outcome */
};

/* Asks where the agent of a resource listens for statements. As WIRE_IDENTIFY, asks which database the agent
 * serves. */
struct wire_locate {
    const char *resource;
    uint64_t group; /* the group that an agent works for; 0: none yet, or a client */
};

struct wire_located_agent {
    const char *address; /* where the agent listens */
    const uint8_t *key;  /* the only key to trust for this agent, KEY_SIZE bytes; NULL: insecure */
    uint16_t weight;     /* 0: it may still hold branches, but takes no new ones */
};

struct wire_located {
    const char *kind; /* the resource's kind, as in struct wire_resource */
    size_t n_agents;  /* 1 to LOCATED_LIMIT; the first is the leader's choice */
    const struct wire_located_agent *agents;
};

struct wire_identity {
    const char *identity; /* from rm_ops.identify(); NULL if no agent can answer now */
};

/* Asks the leader to pause commits in the listed resources. A request without resources ends the pause. */
struct wire_pause {
    uint64_t token;     /* random; the same when the pause begins and when it ends */
    uint64_t index;     /* to end a pause: wire_paused.index from when it began, or 0 to abandon it */
    size_t n_resources; /* at most BRANCH_LIMIT */
    const char *const *resources;
};

struct wire_paused {
    /* TX_OK means that commits are paused or, when the pause ends, that they were paused throughout. Any other
     * code means that this pause has failed for good, and `text` says why. */
    int32_t code;
    const char *text;
    uint64_t index;
};

struct wire_lock {
    struct txid id; /* identifies the transaction or the tx_lock handle */
    struct lock_request request;
};

struct wire_locked {
    uint8_t state;  /* enum lock_state */
    uint64_t token; /* the fencing token of the requester's first lock; 0: it holds none */
    /* The lock's name for LOCK_BROKEN, the exceeded limit for LOCK_FULL. Any text with LOCK_DEADLOCK means that
     * the cycle is unconfirmed, so the client should make a new request. Otherwise NULL. */
    const char *text;
};

enum wire_delegation_op {
    DELEGATION_OP_LOOK_UP = 1, /* establishes the outcome of a one-phase commit whose answer was lost */
    DELEGATION_OP_CONFIRM,     /* waits until the synchronous standby has all that the server has done so far */
    DELEGATION_OP_CANCEL,      /* cancels the statement of a deadlock's victim */
};

enum { DELEGATION_ANSWER_MS = 6000 /* the leader answers WIRE_DELEGATION after this time at the latest */ };
enum { DELEGATION_LEVEL_LIMIT = 2 };

/* Asks an agent of the resource for work on a direct branch that needs a second database connection. The
 * answer's code is TX_OK (committed, confirmed, or the statement no longer waits), TX_EROLLBACK (not committed,
 * and never will be), TX_EINDOUBT (ask again) or TX_EHAZARD (asking again cannot help). No string is NULL;
 * 0 and "" mean unknown. */
struct wire_delegation {
    uint8_t op; /* enum wire_delegation_op */
    struct txid id;
    uint16_t branch;
    const char *resource;
    const char *identity;    /* the branch's database (identity.h); unused by DELEGATION_OP_CANCEL */
    uint64_t backend, stamp; /* the branch's database session, as in wire_list.h */
    uint64_t statement;      /* DELEGATION_OP_CANCEL: from struct wire_victim */
    uint64_t age_ms;         /* time since the transaction began */
    /* PostgreSQL only (postgresql.h) */
    const char *xid, *incarnation;
    uint8_t level; /* enum pg_level; at most DELEGATION_LEVEL_LIMIT */
};

/* Asks to take part in the transaction that the context names. */
struct wire_join {
    struct txid id;      /* a new id of the service's own session; it distinguishes a resend from a duplicate */
    const char *context; /* as the service received it */
    const char *callers; /* the keys that may have signed it, in the format of grant_has(); NULL: all */
};

struct wire_joined {
    int32_t code; /* TX_OK; or an error of txn_join(), and `text` and `cause` say why */
    const char *text;
    struct wire_cause cause; /* WIRE_REASON_UNAVAILABLE: the caller may run its transaction again */
    /* The rest is only for TX_OK. */
    uint16_t first_branch; /* the first of the service's JOIN_BRANCH_LIMIT numbers */
    uint32_t left_ms;      /* time until the context expires */
    const char *owner;     /* the name of the service's key; NULL: insecure */
};

/* Reports the branches that a service has prepared, so that the leader can have them rolled back even if the
 * vote is lost. That gets no answer. Without branches, it asks whether preparing is still of use: the answer is
 * WIRE_OUTCOME_IS, with TX_OUTCOME_PENDING if the transaction is open.
 *
 * If the service keeps connections, the report gets that answer too, as soon as it is their turn:
 * TX_OUTCOME_COMMITTED or TX_OUTCOME_ABORTED to finish their branches, and any other to disconnect. A last
 * message, with `has_let_go`, gets none. */
struct wire_voting {
    struct txid id, root; /* the id in the service's WIRE_JOIN, and the caller's transaction */
    size_t n_branches;
    const struct branch_ref *branches;
    /* A bit for each of the join's branch numbers: the service keeps its connection. With `has_let_go`: it has
     * finished the branch as the answer said. */
    uint16_t kept;
    bool has_let_go;
};

/* Messages between agent and coordinator */

enum report_kind {
    REPORT_PREPARED = 1, /* votes yes; the report carries the branch's evidence */
    REPORT_READ_ONLY,    /* votes read-only: the agent has committed and forgotten the branch */
    REPORT_REFUSED,      /* votes no: the branch is rolled back; text says why */
    REPORT_COMMITTED,    /* answers a request to commit: the branch is certainly committed */
    REPORT_ROLLED_BACK,  /* answers a request to roll back: the branch is rolled back, or was never prepared */
    REPORT_FOUND,        /* a scan discovered the branch, prepared age_ms ago; the agent asks what to do */
    REPORT_HEURISTIC_COMMIT,
    REPORT_HEURISTIC_ROLLBACK,
    REPORT_HAZARD, /* the branch to commit is missing, and its outcome cannot be established */
    REPORT_STUCK,  /* the agent cannot finish the branch and keeps trying; text says why */
    REPORT_ANSWER, /* answers TASK_INSPECT: its number in id.sequence, JSON in text (up to MESSAGE_LIMIT / 2) */
};

struct wire_report {
    uint8_t kind; /* enum report_kind */
    struct txid id;
    uint16_t branch;
    const char *resource;
    uint64_t age_ms;
    const char *evidence; /* may be NULL */
    const char *text;     /* may be NULL */
    /* REPORT_REFUSED: why the branch has failed, as codes. REPORT_HAZARD: only WIRE_REASON_UNPROVEN is sent. */
    struct wire_cause cause;
};

/* The state of one resource as its agent sees it. The agent sends all of them in its first PULL to a leader,
 * and whenever one changes. */
struct wire_resource {
    const char *name;
    const char *kind;    /* the kind in use, as in rm_find(); NULL if a registry resource is not open */
    uint8_t by_registry; /* 1: the registry defines it; 0: the agent's own configuration does */
    uint64_t definition; /* the wire_definition.hash that the agent received last; 0: none yet */
    uint8_t up;
    uint32_t in_doubt;  /* prepared branches of this group at the last scan */
    uint64_t oldest_ms; /* age of the oldest branch in doubt */
    /* The progress of the current recovery. All three are 0 if none is running. */
    uint32_t found;         /* overdue branches discovered since the recovery began */
    uint32_t resolved;      /* overdue branches finished since the recovery began */
    uint32_t rate;          /* recent rate, in branches finished per second */
    const char *error;      /* why the resource is down, or what is wrong with its definition; may be NULL */
    uint8_t checks_lineage; /* 1: the agent answers the question "lineage" */
    /* The server that the agent reaches. The generation is a new number each time the resource comes up; 0: it
     * is down, or its kind has no servers. */
    struct server_id server;
    uint64_t generation;
    uint8_t standing; /* enum standing: the newest verdict on this generation, from any leader */
};

/* How much new work an agent wants. */
struct wire_availability {
    uint16_t renew_ms; /* the agent sends its next PULL within this time */
    uint16_t weight;   /* at most WEIGHT_LIMIT */
    uint8_t stopping;  /* 1: the agent only finishes the branches that it holds, and then exits */
};

/* Asks for tasks, and reports finished ones. An agent's newest PULL replaces its older ones, which never get an
 * answer. */
struct wire_pull {
    uint64_t instance;   /* random, new for each start of the agent */
    uint64_t number;     /* increases with each PULL, so that the leader can ignore late ones */
    const char *name;    /* the agent's name */
    const char *address; /* where the agent listens for statements; NULL if it does not */
    size_t n_resources;
    const struct wire_resource *resources; /* empty if no resource has changed */
    size_t n_reports;
    const struct wire_report *reports; /* resent until wire_work.received acknowledges them */
    uint64_t keys_version;             /* version of the agent's list of client keys; 0: it has none */
    /* `resources` comes with the open branches that are older than a second, oldest first. */
    struct wire_list unprepared;
    uint8_t is_cut; /* 1: `unprepared` has no room for all of them */
    struct wire_availability availability;
    /* 1: the sender is an application that recovers one broker. Its PULL gets exactly one answer, within
     * INSTANCE_PULL_MS. */
    uint8_t is_instance;
};

enum { INSTANCE_PULL_MS = 500 };

enum task_kind {
    TASK_PREPARE = 1,
    TASK_COMMIT,
    TASK_ROLLBACK,
    /* Resolves a branch of a staged transaction. If it is prepared, the agent votes PREPARED. Otherwise it ends
     * the database session named in `evidence`, checks again, and votes PREPARED or REFUSED. */
    TASK_RESOLVE_STAGED,
    TASK_INSPECT,
};

struct wire_task {
    uint8_t kind;   /* enum task_kind */
    struct txid id; /* TASK_INSPECT: id.sequence is the number of the question */
    uint16_t branch;
    uint8_t branch_kind; /* enum branch_kind */
    const char *resource;
    const char *evidence; /* from the vote; may be NULL */
    const char *text;     /* TASK_INSPECT: the question (question.h); else NULL */
    const char *owner;    /* TASK_PREPARE: name of the client's key; NULL: insecure, any client */
    const char *label;    /* the name from txn_set_name(); may be NULL */
    /* If not 0, the agent carries out the task only while its resource has this generation (struct
     * wire_resource). */
    uint64_t generation;
    bool is_marked; /* TASK_PREPARE: the application has passed the branch to txn_commit_last() */
};

/* The leader's verdict on the server of the resource that has this generation. */
struct wire_standing {
    uint64_t generation;
    uint8_t standing; /* enum standing */
};

/* The registry's entry for a resource that the agent serves. The agent either uses this definition, or has one
 * of its own, possibly of another kind, in its configuration. */
struct wire_definition {
    const char *name;
    uint64_t hash;    /* identifies this version of the definition; never 0 */
    const char *kind; /* NULL: the registry has no such resource, or an agent's own configuration defines it */
    const char *settings; /* NULL if and only if `kind` is NULL */
};

/* A client that may connect to an agent. */
struct wire_client_key {
    const uint8_t *key; /* KEY_SIZE bytes */
    const char *name;
    const char *statements; /* the resources to which it may send statements, for grant_has(); NULL: none */
};

struct wire_work {
    uint64_t group;    /* the agent must not touch branches of any other group */
    uint64_t received; /* number of the newest PULL whose reports the leader has processed */
    uint8_t introduce; /* 1: the leader does not know this agent; send the resources */
    size_t n_items;
    /* The leader resends each item until it gets a report, so expect duplicates. */
    const struct wire_task *items;
    size_t n_definitions; /* at most RESOURCE_LIMIT */
    const struct wire_definition *definitions;
    struct wire_nodes nodes;
    uint64_t keys_version; /* version of `clients`, which is the complete list; 0: unchanged */
    size_t n_clients;      /* at most KEY_LIMIT; 0 without keys_version */
    const struct wire_client_key *clients;
    struct wire_list abandoned; /* the entries of wire_pull.unprepared to roll back */
    size_t n_standings;         /* at most RESOURCE_LIMIT */
    const struct wire_standing *standings;
};

/* Messages between txadmin and coordinator */

struct wire_admin {
    const char *json; /* {"verb": "…", …} */
};

/* Messages between application and agent */

struct wire_exec {
    struct txid id;
    uint16_t branch;
    /* Counts the branch's statements. Number 1 begins the branch. The agent does not execute a duplicate. */
    uint32_t number;
    /* The transaction's timeout. The agent rolls the branch back if it gets no request for this long. */
    uint32_t timeout_ms;
    /* If `epoch` is not 0, this is the branch's last statement, and the agent prepares the branch together with
     * it, unless the statement may be a late duplicate. Statement 1 carries the agent's newest epoch (struct
     * wire_rows). The agent checks that it has forgotten no branch since it gave out this epoch, and refuses
     * the epoch of an earlier process. Later statements carry the epoch from the branch's first answer. */
    uint64_t epoch;
    const char *resource, *statement;
    uint16_t n_values;
    const uint8_t *values; /* n_values strings as buf_put_str() writes them; NULL for an SQL null */
    size_t values_len;
    const char *label; /* the name from txn_set_name(); may be NULL */
    /* One enum txn_type for each value; NULL: all are TXN_TEXT. */
    const uint8_t *types;
    /* The client knows no better agent, so this one should try even if its resource is down. */
    bool insists;
    bool watches;     /* asks for wire_rows.wrote */
    bool awaits_vote; /* the answer to a last statement may wait for its early vote */
    bool transcribes; /* asks for wire_rows.transcript */
    /* The values are further statements, which run until one fails. The rows of all are dropped. */
    bool is_batch;
};

struct wire_rows {
    int32_t code; /* TX_OK; or TX_ESTATEMENT, TX_EREFUSED …, and text says why */
    const char *text;
    uint64_t affected;
    uint32_t n_rows;
    uint16_t n_columns;
    const uint8_t *cells; /* n_columns names, then n_rows * n_columns values, as buf_put_value() writes them */
    size_t cells_len;
    /* The agent's current epoch: it counts the branches that the agent has begun, from a random start. */
    uint64_t epoch;
    /* The branch's evidence if this statement has also prepared the branch, otherwise NULL. It is a yes vote,
     * which the client passes on to the leader. */
    const char *early_vote;
    /* The agent does not begin the branch, because it is stopping or its resource is down. It will never
     * prepare a copy of this statement. The code is TX_EUNREACHABLE. */
    bool is_declined;
    struct wire_cause cause;
    uint8_t wrote;          /* enum txn_wrote */
    const char *transcript; /* see transcript.h; may be NULL */
};

enum wire_finish_op {
    FINISH_ROLLBACK = 1,
    FINISH_ONE_PHASE, /* commits the transaction's only branch; no decision is logged */
    FINISH_STATUS,    /* asks for the outcome of a one-phase commit whose answer was lost, with the evidence */
    /* Precedes FINISH_ONE_PHASE: fetches the evidence for looking up the outcome if the commit's answer is
     * lost. */
    FINISH_EVIDENCE,
};

/* The keywords in the evidence of a FINISH_EVIDENCE request; see wire_finish.evidence. */
#define EVIDENCE_STATEMENTS "statements="
#define EVIDENCE_EPOCH " mark="
/* Begins the evidence in an answer to FINISH_ROLLBACK: no statement that this process executed has ended the
 * branch. The process's age in milliseconds follows. */
#define EVIDENCE_INTACT "intact="

/* WIRE_FINISH goes to the agent that executed the statements; FINISH_STATUS may go to any agent of the
 * resource. */
struct wire_finish {
    uint8_t op;
    struct txid id;
    uint16_t branch;
    const char *resource;
    /* FINISH_EVIDENCE: "statements=<n> mark=<m>": the number of the branch's statements, and the epoch that
     * came with its first answer (struct wire_rows). FINISH_ONE_PHASE, FINISH_STATUS: the evidence that
     * FINISH_EVIDENCE returned; NULL: the branch has written nothing. FINISH_ONE_PHASE does not commit a branch
     * that has returned other evidence. */
    const char *evidence;
};

struct wire_finished {
    /* TX_OK means done. TX_EROLLBACK means that the branch is rolled back or, for FINISH_EVIDENCE, can only be
     * rolled back. TX_EINDOUBT means that the outcome is unknown; if this answer has evidence, a later
     * FINISH_STATUS may establish it. TX_EHEURISTIC and TX_EHAZARD answer only FINISH_ROLLBACK: the branch
     * is or may be committed. */
    int32_t code;
    const char *text, *evidence;
    struct wire_cause cause;
};

struct wire_error {
    int32_t code; /* enum tx_err */
    const char *text;
    const char *leader; /* the leader's address, with TX_ENOTLEADER; may be NULL */
    /* Why WIRE_LOCATE finds no agent. It is encoded only if stated, so that a refusal is the same in every
     * version. */
    struct wire_cause cause;
    /* ◆ With TX_ENOTLEADER: the node did not lead when this copy of the request arrived, and has proposed
     * nothing for it. A deposed leader's answer lacks this, because its proposal may still win. It is encoded
     * only if set, like `cause`. */
    bool is_unproposed;
};

struct wire_message {
    enum wire_type type;
    union {
        struct wire_open_session open_session;
        struct wire_session session;
        struct wire_decide decide;
        struct wire_decided decided;
        struct wire_heartbeat heartbeat; /* also for WIRE_CLOSE_SESSION */
        struct wire_heartbeat_ok heartbeat_ok;
        struct wire_outcome outcome; /* also for WIRE_RESOLVED */
        struct wire_outcome_is outcome_is;
        struct wire_locate locate; /* also for WIRE_IDENTIFY */
        struct wire_located located;
        struct wire_pull pull;
        struct wire_work work;
        struct wire_admin admin; /* also for WIRE_ADMIN_REPLY */
        struct wire_exec exec;
        struct wire_rows rows;
        struct wire_finish finish;
        struct wire_finished finished;
        struct wire_error error;
        struct wire_identity identity;
        struct wire_pause pause;
        struct wire_paused paused;
        struct wire_lock lock;
        struct wire_locked locked;
        struct wire_delegation delegation;
        struct wire_join join;
        struct wire_joined joined;
        struct wire_voting voting;
    };
};

/* Memory for the arrays of a decoded message; the caller can reuse it for the next one. */
struct wire_scratch {
    struct branch_ref branches[BRANCH_LIMIT];
    struct range acknowledged[RANGE_LIMIT], resolved[RANGE_LIMIT];
    struct finished_branch finished[BRANCH_LIMIT];
    struct wire_resource resources[RESOURCE_LIMIT];
    struct wire_report reports[REPORT_LIMIT];
    struct wire_task items[REPORT_LIMIT];
    struct wire_definition definitions[RESOURCE_LIMIT];
    struct wire_standing standings[RESOURCE_LIMIT];
    struct wire_located_agent agents[LOCATED_LIMIT];
    const char *nodes[NODE_LIMIT];
    const char *paused[BRANCH_LIMIT];
    struct wire_client_key clients[KEY_LIMIT];
    struct wire_label labels[LABEL_LIMIT];
};

/* Appends the message to `out`. Returns TX_ENOMEM, or TX_ETOOBIG if it exceeds a limit of protocol.h. */
int wire_encode(const struct wire_message *m, struct buf *out);

/* Decodes one whole message. TX_EPROTO: malformed; the error's text names the field. It never reads outside of
 * `data`, never trusts a length or count in it, and checks all enumerated fields. */
int wire_decode(struct wire_message *m, const void *data, size_t len, struct wire_scratch *scratch,
                struct tx_error *e);

const char *wire_type_name(enum wire_type t);

#endif
