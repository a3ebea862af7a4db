/* question: the questions that the leader asks an agent about a resource, and their answers. Both are JSON
 * objects: a question travels in a TASK_INSPECT, its answer in a REPORT_ANSWER.
 *
 * A new question needs a kind before QUESTION_UNKNOWN, a case in question_form() and in the agent's
 * question_handler(), and a higher WIRE_VERSION. The reader recognises a kind by the JSON member that its form
 * names, so no other question may have that member. The leader asks with leader_inspect(). */
#ifndef ASSENT_PROTOCOL_QUESTION_H
#define ASSENT_PROTOCOL_QUESTION_H

#include <cjson/cJSON.h>

#include "libtx/shared/protocol/wire.h"

enum question_kind {
    QUESTION_BRANCH,     /* describes a prepared branch, its locks, and who waits for it */
    QUESTION_RECALL,     /* asks what the resource and the agent remember of a transaction */
    QUESTION_SCAN,       /* is answered when the agent has reported all prepared branches */
    QUESTION_DIAGNOSE,   /* lists the resource's problems */
    QUESTION_IDENTIFY,   /* asks which database the agent serves; see ANSWER_IDENTITY */
    QUESTION_MOMENT,     /* asks how far the database has numbered its transactions; see ANSWER_MOMENT */
    QUESTION_LINEAGE,    /* asks whether the server has the commits that were finished in this resource */
    QUESTION_POINT,      /* takes one step of a restore point or snapshot */
    QUESTION_WAITS,      /* asks who waits for whose locks */
    QUESTION_DELEGATION, /* passes on a client's WIRE_DELEGATION */
    QUESTION_TEST,       /* tries the resource's definition and rights */
    QUESTION_DRAIN,      /* passes on the drain state, and asks what is left in the resource */
    QUESTION_WITNESS,    /* reads and raises the count that the database keeps for this log */
    QUESTION_VERIFY,     /* asks whether the server has these branches of committed transactions */
    QUESTION_UNKNOWN,    /* the reader knows no such question; this kind stays last */
};

/* What a database remembers of one log, for one resource (coordinator/leader/recovery/witness.h). Each number
 * is at most INT64_MAX, and only the leader interprets `log` and `seal`. */
struct witness_count {
    uint64_t log;
    uint64_t count; /* 0: none */
    uint64_t seal;
};

/* It borrows its strings. The comments say which kinds have each field. */
struct agent_question {
    enum question_kind kind;
    const char *resource;
    struct txid id;  /* BRANCH, RECALL */
    uint16_t branch; /* BRANCH */
    /* POINT, DELEGATION, VERIFY: a plain name for this attempt, which the answer repeats. The question's number
     * is not enough to match an answer, because each leader counts from 1. */
    const char *target;
    const char *step; /* POINT: from point_step_name() */
    struct {
        const char *position; /* from an earlier answer, by any agent; may be "" */
        /* The new reference commit and the evidence from its vote. If `gid` is NULL, the question carries
         * `reconnects` instead, and the reader gets "" for both. */
        const char *gid, *evidence;
        bool reconnects; /* the agent must connect anew before it checks */
        bool confirms;   /* it must fail unless an asynchronous standby has all that the server has now */
    } lineage;
    struct {
        const cJSON *branches; /* an array of up to VERIFY_LIMIT items from asked_branch_write() */
        uint64_t now_ms;       /* by the clock of the branches' times */
    } verify;
    struct wire_delegation delegation; /* DELEGATION; the writer ignores its `resource` */
    enum drain_state drain;            /* DRAIN */
    struct witness_count
        witness;           /* WITNESS: the agent stores it, unless the database has at least this count */
    bool repeats_resource; /* SCAN: the writer also adds the member "resource", which agents ignore */
};

/* Returns the question's JSON, which the caller frees. Ends the program if memory runs out, because a missing
 * member would change the question.
 *
 * libtx/xa/answers.c reads this text without a JSON library. So the member that names the kind must come first
 * and have a string as its value, and the text must have no white space between its tokens. */
char *question_write(const struct agent_question *q);
/* Reads a question, which borrows from `json`; that may be NULL. Always sets `kind`, and `resource` (NULL if it
 * is missing). Returns NULL, or the error to answer with if the question is unknown or malformed. */
const char *question_read(const cJSON *json, struct agent_question *q);

enum { VERIFY_LIMIT = 1000 };

/* A branch in a QUESTION_VERIFY. It borrows its strings. */
struct asked_branch {
    const char *gid;
    const char *evidence; /* from its vote; "": none */
    uint64_t decided_ms;
    uint64_t doubted_ms; /* when the leader first doubted the resource's server after that; 0: never */
    bool is_late;        /* an operator or recovery has decided it, perhaps long after its vote */
};

/* Returns an item that the caller frees; NULL: out of memory. */
cJSON *asked_branch_write(const struct asked_branch *b);
/* Returns false if the item is malformed. */
bool asked_branch_read(const cJSON *item, struct asked_branch *b);

/* Answers. Those to BRANCH, DIAGNOSE, POINT, WAITS and TEST come from the driver; see struct rm_ops. */

#define ANSWER_ERROR "error"       /* any answer: why the question has failed */
#define ANSWER_JOURNAL "journal"   /* DIAGNOSE: true if the service uses libtx's journal */
#define ANSWER_TARGET "target"     /* repeats question.target */
#define ANSWER_IDENTITY "identity" /* from rm_ops.identify() */
#define ANSWER_MOMENT "moment"     /* from rm_ops.moment() */

/* The answer to DIAGNOSE has these unless the agent is insecure. */
#define ANSWER_TLS "tls"                 /* tls_mode_name() of its mode */
#define ANSWER_TLS_EXPIRY "tls_expiry_s" /* Unix time at which its tls_cert expires; 0: it has none */
#define ANSWER_TLS_ERROR "tls_error" /* why others would refuse that certificate; absent if they would not */
#define ANSWER_TLS_FILES_ERROR "tls_files_error" /* why its changed files are not in use; may be absent */

/* The answer to RECALL has three arrays of branch numbers, and may have a verdict. */
#define ANSWER_PREPARED "prepared"
#define ANSWER_COMMITTED "committed" /* the resource can prove that these are committed */
#define ANSWER_BEGUN "begun"         /* applications began these at this agent */
#define ANSWER_VERDICT "told"        /* verdict_name() of the decision that the agent got for any branch */

/* The answer to DRAIN. The leader repeats the question until the state is DRAIN_NONE. An agent returns to that
 * state by itself if a leader has not asked for DRAIN_LEASE_MS. */
enum { DRAIN_LEASE_MS = 5000 };
#define ANSWER_HELD "held" /* how many unfinished branches the agent has */
#define ANSWER_LISTED \
    "listed" /* how many branches a scan has seen prepared during the drain; absent if none ran */
#define ANSWER_OTHERS "others"     /* from rm_ops.name_prepared(), once the scan has seen no branch */
#define ANSWER_RELEASED "released" /* true: the agent has no connection to the resource */

/* The answer to VERIFY has a text with one enum branch_finding for each branch. */
#define ANSWER_FINDINGS "found"
#define ANSWER_SERVER "server" /* server_id.run */

enum branch_finding {
    FOUND_COMMITTED = 'a',
    FOUND_PREPARED,
    FOUND_MISSING, /* ◆ only with a proof that the server does not have the commit */
    /* The others prove nothing. */
    FOUND_NO_EVIDENCE,
    FOUND_OTHER_DATABASE,  /* it has another origin, and may have got the data from a dump */
    FOUND_XID_AMBIGUOUS,   /* the xid is committed, but may have been issued again */
    FOUND_XID_FORGOTTEN,   /* the server has deleted the status of so old an xid */
    FOUND_RECEIPT_EXPIRED, /* the receipt may have been deleted for its age */
    FOUND_NO_RECEIPT,      /* it is missing if the server has the receipt of an older branch of this resource */
    FOUND_JOB_GONE,        /* the server lacks the commit, but a worker may have taken the job before */
    FOUND_END,
};

/* The answer to LINEAGE. It borrows its strings. */
struct lineage_answer {
    const char *position; /* names this server and its reference commit */
    const char *lacks;    /* why the server does not continue the question's position; "": it does */
    bool is_successor;    /* the question's position names another server or timeline */
    bool lacks_reference; /* the server lacks the question's new reference commit */
    /* `lacks` is no proof: the server has a history of its own, and may have got the data in another way. */
    bool is_unrelated;
    /* Numbers of the database and of Assent's schema in it. A rename keeps them, and a restored dump gets new
     * ones. 0: unknown. */
    uint32_t database_oid, schema_oid;
};

/* Returns an object that the caller frees. If memory runs out, it is NULL or one that the reader rejects. */
cJSON *lineage_answer_write(const struct lineage_answer *a);
/* Returns false if `json` is NULL, or the agent could not check its server. */
bool lineage_answer_read(const cJSON *json, struct lineage_answer *a);

/* The answer to WITNESS. It borrows its text. */
struct witness_answer {
    struct witness_count stored; /* what the database had before the question */
    const char *unkept;          /* why the database keeps no count; "": it does */
    bool is_table_unusable;      /* with `unkept`: the table exists */
    bool is_declined;            /* with `unkept`: the operator has turned the count off */
    const char *write_error;     /* why the latest write has failed; NULL: it has not */
};

/* Returns an object that the caller frees. If memory runs out, it is NULL or one that the reader rejects. */
cJSON *witness_answer_write(const struct witness_answer *a);
/* Returns false if `json` is NULL, or the agent could not read the count. */
bool witness_answer_read(const cJSON *json, struct witness_answer *a);

enum delegation_result {
    DELEGATION_DONE,
    DELEGATION_ROLLED_BACK,
    DELEGATION_UNKNOWABLE, /* asking again cannot help */
    DELEGATION_LATER,      /* ask again */
    DELEGATION_REFUSED,    /* only another agent can help */
    DELEGATION_UNANSWERED, /* only from the reader: the answer is missing, an error, or for another target */
};

/* The answer to DELEGATION. It borrows its text. */
struct delegation_answer {
    enum delegation_result result;
    const char *text; /* explains the result; for DELEGATION_UNANSWERED it is the error. May be "" */
};

/* Returns an object that the caller frees; NULL: out of memory. The caller adds ANSWER_TARGET. */
cJSON *delegation_answer_write(const struct delegation_answer *a);
/* `json` may be NULL. `target` is the question's. */
struct delegation_answer delegation_answer_read(const cJSON *json, const char *target);

#endif
