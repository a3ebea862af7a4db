/* protocol: the terms and limits of the protocol, for messages, log records and state machines. */
#ifndef ASSENT_PROTOCOL_PROTOCOL_H
#define ASSENT_PROTOCOL_PROTOCOL_H

#include <stdbool.h>
#include <stdint.h>

/* All limits of the protocol. */
enum {
    NAME_LIMIT = 63,        /* bytes of a resource's, agent's or application's name */
    ADDRESS_LIMIT = 127,    /* bytes of an address */
    TEXT_LIMIT = 255,       /* bytes of a reason or an error in a message or record */
    SETTINGS_LIMIT = 1023,  /* bytes of a resource's settings in the registry */
    EVIDENCE_LIMIT = 127,   /* bytes of a resource manager's evidence */
    IDENTITY_LIMIT = 255,   /* bytes that identify a database */
    KEY_SIZE = 32,          /* bytes of a public key */
    KEY_LIMIT = 4096,       /* keys of a group, including revoked ones */
    BRANCH_LIMIT = 64,      /* branches of a transaction */
    CALL_LIMIT = 256,       /* calls to services in a transaction */
    JOIN_BRANCH_LIMIT = 16, /* branches that a service adds in one call, without those of nested calls */
    KEEP_MS = 1000,         /* how long a service keeps a connection for the verdict */
    KEEP_IDLE_S = 2,        /* how long its server lets that session be idle */
    JOIN_TERMS = 15,        /* join terms for which a transaction's contexts are valid */
    KEY_GRANT_LIMIT = 511,  /* bytes of a list of names: a key's resources, or a service's callers */
    RANGE_LIMIT = 64,       /* ranges of sequence numbers in a message */
    REPORT_LIMIT = 256,     /* reports or tasks in a message */
    RESOURCE_LIMIT = 64,    /* resources of an agent */
    LOCATED_LIMIT = 16,     /* agents of a resource that a client learns of */
    WEIGHT_LIMIT = 1000,    /* an agent's weight */
    NODE_LIMIT = 16,        /* coordinators in a message or ledger; a group has at most five */
    NODE_KEY_LIMIT = 64,    /* coordinators' keys in a message */
    OUTSTANDING_LIMIT =
        64, /* unanswered requests on a connection, so that their replies fit into the server's buffer */
    LOCK_NAME_LIMIT = 127,     /* bytes of a lock's name */
    LOCK_QUEUE_LIMIT = 1024,   /* owners and waiters of a lock */
    LOCK_SESSION_LIMIT = 1024, /* locks that a session holds or waits for */
    LOCK_GROUP_LIMIT = 100000, /* locks that all sessions together hold or wait for */
    VALUE_LIMIT = 65535,       /* parameters of a statement */
    MESSAGE_LIMIT = 1 << 20,   /* bytes of a message to or from a coordinator */
    WORK_LIMIT = 4 << 20,      /* bytes of a WORK message, which can carry every client's grant */
    ROWS_LIMIT = 16 << 20,     /* bytes of a message between application and agent */
};

#define TEXT_NOT_CONNECTED \
    "not connected yet" /* a resource's error before the agent's first attempt has ended */
#define TEXT_UNKNOWN_QUESTION "the agent does not understand the question"

/* VERDICT_STAGED is not a decision yet. It is used in parallel commit, where a transaction is committed as soon
 * as it is staged and all its branches are prepared (docs/internals/architecture.md, "Parallel commit"). */
enum verdict { VERDICT_NONE, VERDICT_COMMIT, VERDICT_ABORT, VERDICT_STAGED };

/* Who proposed the decision in the log. */
enum origin {
    ORIGIN_CLIENT,      /* the application asked to commit, or to roll back branches that it cannot reach */
    ORIGIN_COORDINATOR, /* a branch voted no or did not answer in time, or the request cannot be served */
    ORIGIN_RECOVERY,    /* a branch in doubt is older than the transaction's timeout, or its session is over */
    ORIGIN_OPERATOR,    /* txadmin resolve; a heuristic decision */
    ORIGIN_INSPECTION,  /* the leader checked whether all branches of a staged transaction are prepared */
};

/* The owner of the connection that works in a branch: the application (direct) or the agent (remote). */
enum branch_kind { BRANCH_DIRECT, BRANCH_REMOTE };

/* Why a resource refuses a branch. The format takes the resource's name twice. */
#define DRAIN_REFUSAL_TEXT "an operator has drained resource %s; try again after txadmin resource resume %s"

/* How far an operator has taken a resource out of service. */
enum drain_state {
    DRAIN_NONE,
    DRAIN_BEGUN, /* new branches are refused, and the others are finished */
    DRAIN_DONE,  /* no branch is left, so agents close their connections */
};

/* How a branch's outcome differs, or may differ, from its transaction's decision (X/Open XA: XA_HEURCOM,
 * XA_HEURRB, XA_HEURHAZ). */
enum heuristic { HEURISTIC_NONE, HEURISTIC_COMMIT, HEURISTIC_ROLLBACK, HEURISTIC_HAZARD };

/* A branch commits after those of a lower rank (docs/internals/architecture.md, "The order of commits"). */
enum branch_rank {
    RANK_WRITER,
    RANK_MARKED, /* the application has passed it to txn_commit_last() */
    RANK_LOCKER, /* it has written nothing, but may hold locks */
    RANK_BROKER, /* only inside the client; the leader goes by the kind of the resource */
};

/* Services that have joined a transaction number their branches from here on (call_context.h). */
enum { JOINED_FIRST = CALL_LIMIT * JOIN_BRANCH_LIMIT };
_Static_assert((JOIN_TERMS + 1) * JOINED_FIRST - 1 <= UINT16_MAX, "a branch's number has 16 bits");

/* Returns whether a service made the branch. Only agents finish it, even if it is direct. */
static inline bool branch_is_joined(unsigned number)
{
    return number >= JOINED_FIRST;
}

/* A branch in a message or record. It borrows the strings. */
struct branch_ref {
    uint16_t number; /* within the transaction, from 1 */
    uint8_t kind;    /* enum branch_kind */
    const char *resource;
    /* Lets the resource manager establish the outcome of a missing branch. For STAGED it names the branch's
     * database session. The leader and the ledger parse only PostgreSQL's forms (postgresql.h), and the agent
     * only the statement count and epoch that it writes itself. May be NULL. */
    const char *evidence;
    /* In a request about a remote branch, the address of the agent that holds its connection. May be NULL. */
    const char *agent;
    /* In a request about a remote branch, the early vote from its agent (struct wire_rows). May be NULL. */
    const char *early_vote;
    uint8_t rank; /* enum branch_rank; only in a request */
    /* These two are only in a request about a joined branch. They may be NULL. */
    const char *service; /* the name of the call that made the branch */
    const char *owner;   /* for a remote branch, the name of the key that sent its statements */
};

/* The sequence numbers from..to, including both. */
struct range {
    uint64_t from, to;
};

/* A direct branch that its client has committed, in the session's transaction with this sequence number. */
struct finished_branch {
    uint64_t sequence;
    uint16_t number;
};

const char *verdict_name(enum verdict v);
const char *origin_name(enum origin o);
const char *branch_kind_name(enum branch_kind k);
const char *heuristic_name(enum heuristic h);

/* Returns whether the text is a plain name, as of a resource, agent or key: 1 to NAME_LIMIT characters of
 * a–z A–Z 0–9 _ . - */
bool wire_name_valid(const char *name);
/* Copies up to NAME_LIMIT bytes of `text`, with `_` for each byte that a plain name must not have. */
void wire_name_make_plain(char out[NAME_LIMIT + 1], const char *text);
/* Returns whether the text is 1 to NAME_LIMIT bytes of UTF-8 without invisible characters (utf8.h). */
bool wire_application_name_valid(const char *name);

#endif
