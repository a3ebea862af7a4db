/* rm: the interface between the agent and a resource manager. Each kind of resource manager implements struct
 * rm_ops in files of its own, and has a line in the table in participant/drivers.c.
 *
 * All its functions are asynchronous, and run on the agent's loop. Each call gets one callback, never from
 * inside the call, and never after rm_ops.close() has ended. Strings in an answer are borrowed for the duration
 * of the callback.
 */
#ifndef ASSENT_PARTICIPANT_RM_RM_H
#define ASSENT_PARTICIPANT_RM_RM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "libtx/shared/db/restore_point.h"
#include "libtx/shared/protocol/question.h"
#include "libtx/shared/protocol/wire_cause.h"
#include "libtx/shared/util/err.h"
#include "participant/rm/gate.h"

/* A branch that was prepared more recently than this is young: its application will usually finish it. */
enum { RM_YOUNG_MS = 1000 };

/* One open resource. This type and the next are opaque handles: each kind casts them to structs of its own. */
struct rm;
/* A running branch: one that is not prepared yet, together with its connection. It lasts from the first
 * statement until the branch is prepared, committed or rolled back. */
struct rm_branch;

enum rm_outcome {
    RM_DONE,      /* success; from find_prepared() it means "prepared", and from status() "committed" */
    RM_READ_ONLY, /* prepare: the branch wrote nothing, and is already committed */
    RM_REFUSED,   /* from prepare(), one_phase() or status(): the branch is certainly rolled back */
    /* From find_prepared(): the branch is not prepared and never will be; from rollback(): there was nothing to
     * roll back. */
    RM_NOT_FOUND,
    RM_HEURISTIC_COMMIT,   /* rollback() found the branch committed */
    RM_HEURISTIC_ROLLBACK, /* commit() found the branch rolled back */
    RM_HAZARD,             /* commit, status: the branch is gone, and nothing proves how it ended */
    RM_UNKNOWN,            /* a temporary failure, and the outcome is unknown: ask again later */
    RM_FAILED, /* the resource refuses, and will do so until somebody acts; `text` says what to do */
};

struct rm_answer {
    enum rm_outcome outcome;
    const char *text;     /* a human-readable reason; may be NULL */
    const char *evidence; /* evidence from which the branch's outcome can be established later; may be NULL */
    /* Why a running branch has failed. */
    struct wire_cause cause;
    /* If not NULL, the branch is rolled back, but a part of its work stays. This constant text says why. */
    const char *damage;
};
typedef void (*rm_answer_cb)(void *arg, const struct rm_answer *a);

struct rm_statement {
    const char *text;
    int n_values;
    const char *const *values; /* a NULL entry is the SQL value NULL */
    /* True for the branch's last statement. If it succeeds, the agent calls prepare() from its `done` callback,
     * so the driver can do both in one round trip. The driver may set `early_vote` in the rows only if that
     * prepare() will answer RM_DONE before any other event. */
    bool last;
    const uint8_t *types; /* one enum txn_type for each value; NULL: all are TXN_TEXT */
    bool is_watched;      /* the driver should set `wrote` in the rows, if it can find that out */
    bool awaits_vote;     /* with `last`: the client would rather wait than get no `early_vote` */
    bool transcribes;     /* the driver should log in anew, and set `transcript` in the rows, if it can */
    bool is_batch;        /* `values` are further statements; only set if the kind runs scripts */
};

/* Returns the type of value `i`. An SQL null counts as TXN_TEXT. */
static inline enum txn_type rm_value_type(const struct rm_statement *s, int i)
{
    return s->types == NULL || s->values[i] == NULL ? TXN_TEXT : (enum txn_type)s->types[i];
}

/* The reason that comes with TX_EHEURISTIC. */
#define RM_ENDED_TEXT                                                                                 \
    "the statement ended the transaction by itself, so this branch's work up to it is no longer the " \
    "coordinator's to commit or roll back"
/* The reason that comes with TX_EHAZARD. */
#define RM_UNCHECKED_TEXT \
    "the statement may have ended the transaction by itself; the agent could not check that"
/* Receives a statement's rows, or an error in rows->code and rows->text: TX_ESTATEMENT, TX_EBUSY (no connection
 * is free), TX_EUNREACHABLE, TX_ETOOBIG, TX_EREFUSED, TX_EROLLBACK, TX_EHEURISTIC (the statement itself ended
 * the transaction), TX_EHAZARD (it may have). If `lost` is true, the branch is over and rolled back; after the
 * last two codes it may be committed instead. */
typedef void (*rm_rows_cb)(void *arg, const struct wire_rows *rows, bool lost);

/* One branch that the resource lists as prepared. */
struct rm_found {
    const char *gid;
    uint64_t age_ms;
    const char *evidence; /* evidence from which the branch's outcome can be established later; may be NULL */
};
/* One page of the list of prepared branches. `total`, `in_doubt` and `oldest_ms` cover this page and all later
 * ones. */
struct rm_list {
    const struct rm_found *found;
    int n;              /* number of branches on this page; negative if the list could not be read */
    uint32_t total;     /* number of branches */
    uint32_t in_doubt;  /* branches that have been prepared for RM_YOUNG_MS or longer */
    uint64_t oldest_ms; /* age of the oldest branch */
};
typedef void (*rm_list_cb)(void *arg, const struct rm_list *list);

/* Receives JSON. After a failure `json` is NULL, and `error` says why. */
typedef void (*rm_json_cb)(void *arg, const char *json, const char *error);
/* Receives a text. After a failure `text` is NULL, and `error` says why. */
typedef void (*rm_text_cb)(void *arg, const char *text, const char *error);

enum { RM_LOGIN_MS = 2000 /* how long try_login() waits; txadmin allows three seconds for an answer */ };
/* Receives RM_DONE, RM_UNKNOWN (no answer in time), or RM_FAILED with the reason and what to do. RM_REFUSED
 * comes with those too: the user's limit allows no connection beyond those that the agent needs and has. */
typedef void (*rm_login_cb)(void *arg, enum rm_outcome outcome, const char *why, const char *remedy);

/* A prepared branch that must be committed or rolled back. */
struct rm_prepared {
    const char *gid;
    const char *evidence; /* from the branch's vote; may be NULL */
    /* The application prepared the branch on its own connection, so another role may own it. */
    bool by_application;
    bool awaited; /* an application is waiting, so the branch goes ahead of those from recovery */
};

/* The reason that comes with RM_NOT_FOUND for a client's delegation. It is a format that takes the database's
 * name. */
#define RM_OTHER_DATABASE_TEXT                                                                              \
    "the agent does not serve the branch's database (%.80s); enlist a connection under its own resource's " \
    "name, "                                                                                                \
    "and check the data yourself"

/* The branch that find_prepared() asks about. Everything is borrowed for the call. */
struct rm_find_request {
    const char *gid;
    struct rm_branch *rm_branch; /* the running branch whose prepare() ended with RM_UNKNOWN, or NULL */
    /* Not NULL if find_prepared() must also resolve the branch, which is a direct branch of a staged
     * transaction. It identifies the database session in which the application runs the branch, as the
     * application reported it; "" if the session is unknown. */
    const char *backend;
};

/* The question of rm_ops.lineage(). A position names a server and a reference commit: a committed branch that
 * every successor of that server must have. Everything is borrowed for the call, and may be "". */
struct rm_lineage {
    const char *position; /* the old position, from an earlier answer of any agent */
    /* The new reference commit: a branch that was committed recently, and the evidence from its vote. */
    const char *gid, *evidence;
    bool confirms; /* see struct agent_question */
};

struct rm_lineage_answer {
    /* The new position: this server, with the new reference commit if it has that, or else the old one. */
    char position[TEXT_LIMIT + 1];
    char lacks[TEXT_LIMIT + 1]; /* what the server lacks of the old position; "": nothing */
    bool is_successor;          /* the old position names another server or timeline */
    bool lacks_reference;       /* the server lacks the new reference commit */
    /* These three mean the same as in struct lineage_answer. */
    bool is_unrelated;
    uint32_t database_oid, schema_oid;
};
/* After a failure `answer` is NULL, and `error` says why. */
typedef void (*rm_lineage_cb)(void *arg, const struct rm_lineage_answer *answer, const char *error);

/* The question of rm_ops.verify(). */
struct rm_verification {
    const struct asked_branch *branches;
    size_t n;        /* from 1 to VERIFY_LIMIT */
    uint64_t now_ms; /* by the clock of the branches' times, which may differ from the server's */
};

#define RM_NO_WITNESS_TEXT "the agent finds no table assent.witness"
/* After a failure `answer` is NULL, and `error` says why. */
typedef void (*rm_witness_cb)(void *arg, const struct witness_answer *answer, const char *error);

struct rm_options {
    uv_loop_t *loop;
    const char *name; /* the resource's name */
    /* The connection settings, borrowed for the call of open(). NULL if the kind takes `context` instead. */
    const char *settings;
    void *context;
    unsigned connections; /* the pool's maximum size; a few connections are reserved for finishing branches */
    unsigned idle_timeout_ms; /* the pool closes connections that it has not needed for this long; 0: never */
    unsigned statement_cache; /* statements that each PostgreSQL connection keeps prepared */
    bool only_finishes;       /* no branch will begin here, because the agent accepts no statements */
    bool is_insecure;         /* the agent has no key, so it serves only development and tests */
    /* Borrowed until the resource has closed. NULL: the driver works on any server, and does not watch it. */
    struct rm_gate *gate;
    /* Called whenever the resource becomes reachable or unreachable, and when the reason changes (`error`,
     * borrowed). Before the first call the resource counts as down. */
    void (*status)(void *arg, bool up, const char *error);
    void *arg;
};

struct rm_ops {
    const char *kind;
    /* Names the document that explains how to list and finish prepared branches without an agent. */
    const char *by_hand;

    /* Reads the settings and their files as open() does, but does not connect. NULL: there is nothing to check.
     */
    int (*check_settings)(const char *settings, struct tx_error *e);
    /* Begins to connect, and keeps trying until closed. TX_EINVAL: wrong settings, the message says what to
     * write; TX_ENOMEM. */
    int (*open)(struct rm **out, const struct rm_options *options, struct tx_error *e);
    /* Rolls back all running branches, closes all connections, frees `rm`, then calls `closed`. Calls that are
     * outstanding are answered first, as if the connection had broken. The caller must still free each branch
     * with end(). */
    void (*close)(struct rm *rm, void (*closed)(void *arg), void *arg);
    /* Starts or fails the branches that wait at the gate, which has a new verdict. NULL: this kind has no
     * server that could be replaced, and gets no gate. */
    void (*resume)(struct rm *rm);
    /* Uses new connections for all later calls, without disturbing those under way. The resource stays up if
     * they lead to the same server. While a server is too full for a new one, an old one may serve instead.
     * NULL: this kind has no connections. */
    void (*reconnect)(struct rm *rm);

    /* Whether a branch of this name may begin. TX_EREFUSED: the resource has it prepared already, so the
     * request is a duplicate; TX_EUNREACHABLE: not known yet. NULL: every branch may begin. Databases need no
     * such check, since they roll back a duplicate together with its connection. But a service knows a branch
     * only by name, so rolling back the duplicate would also roll back the original. */
    int (*admit)(struct rm *rm, const char *gid, struct tx_error *e);
    /* Begins the branch that will be prepared as `gid` (borrowed for the call). NULL: out of
     * memory. The branch has no connection yet; the first exec() waits for one. If the connection breaks while
     * it is idle, the branch is rolled back and over, and `lost` is called with `arg`. */
    struct rm_branch *(*begin)(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                               void *arg);
    /* Executes one statement, borrowed for the call. The caller must wait for its result before the next one.
     * Values are sent as parameters, never as part of the text. TX_EREFUSED: the statement would end the
     * transaction; TX_ENOMEM. After these errors `done` is not called, and nothing has changed. */
    int (*exec)(struct rm_branch *branch, const struct rm_statement *s, rm_rows_cb done, void *arg,
                struct tx_error *e);
    /* Makes prepare() keep a reader's locks. NULL if prepare() finds all locks itself. */
    void (*keep_locks)(struct rm_branch *branch);
    /* Prepares the branch. `gid` is the one given to begin(), borrowed for the call. RM_DONE with evidence,
     * RM_READ_ONLY, RM_REFUSED, or RM_UNKNOWN: then find_prepared() with this branch finds out. */
    void (*prepare)(struct rm_branch *branch, const char *gid, rm_answer_cb done, void *arg);
    /* Gets the evidence from which status() can establish the outcome of one_phase(), and must be called before
     * one_phase(). RM_DONE: comes with the evidence (NULL: the branch wrote nothing). RM_REFUSED: the branch
     * can only be abandoned; if the connection broke, `lost` is called next. */
    void (*get_evidence)(struct rm_branch *branch, rm_answer_cb done, void *arg);
    /* Commits the branch in one phase. get_evidence() must have answered RM_DONE, with no statement since.
     * RM_DONE, RM_REFUSED, or RM_UNKNOWN: then status() finds out. */
    void (*one_phase)(struct rm_branch *branch, rm_answer_cb done, void *arg);
    /* Rolls the branch back, whatever it is doing. An exec() or get_evidence() under way is answered first.
     *   RM_DONE: rolled back. Also the answer if the driver cannot find out, because if the branch is
     *   prepared after all, the next scan sees it.
     *   RM_UNKNOWN: a branch of this name is prepared, and stays so. Either this one was a duplicate, or
     *   its last statement has prepared it.
     *   RM_HEURISTIC_COMMIT: this branch was a duplicate, and the original is committed. Or the statement
     *   under way has ended the transaction, so the branch may be committed. */
    void (*abandon)(struct rm_branch *branch, rm_answer_cb done, void *arg);
    /* Frees a branch that is prepared, committed, rolled back or lost. If its outcome is unknown, free it only
     * when find_prepared() no longer needs it. */
    void (*end)(struct rm_branch *branch);

    /* Finds out whether a branch is prepared: RM_DONE with evidence, RM_NOT_FOUND, RM_UNKNOWN. If the branch
     * must be resolved and isn't prepared, find_prepared() ends the session that `backend` names, and answers
     * RM_NOT_FOUND only when the session is gone: until then it could still prepare the branch. RM_FAILED: the
     * session can't be ended, or this kind can't resolve staged branches. */
    void (*find_prepared)(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done, void *arg);
    /* Commits a prepared branch. RM_DONE, RM_HEURISTIC_ROLLBACK, RM_HAZARD, RM_UNKNOWN, RM_FAILED. */
    void (*commit)(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg);
    /* Rolls a prepared branch back. RM_DONE, RM_NOT_FOUND, RM_HEURISTIC_COMMIT, RM_UNKNOWN, RM_FAILED. */
    void (*rollback)(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg);
    /* Establishes how a branch ended, from the evidence that get_evidence() gave in this process or another.
     * RM_DONE, RM_REFUSED, RM_UNKNOWN (not over yet, or the resource can't be reached), RM_HAZARD (the evidence
     * no longer shows anything). */
    void (*status)(struct rm *rm, const char *evidence, rm_answer_cb done, void *arg);

    /* The delegations of clients (struct wire_delegation, borrowed for the call). Each answers RM_DONE,
     * RM_UNKNOWN, or RM_NOT_FOUND if the branch ran in another database or server. NULL: this kind has no such
     * delegation. look_up() also answers like status(), for a direct branch. confirm() waits for the
     * synchronous standby. cancel() stops the statement if the session still executes it. RM_FAILED: a right is
     * missing. */
    void (*look_up)(struct rm *rm, const struct wire_delegation *m, rm_answer_cb done, void *arg);
    void (*confirm)(struct rm *rm, const struct wire_delegation *m, rm_answer_cb done, void *arg);
    void (*cancel)(struct rm *rm, const struct wire_delegation *m, rm_answer_cb done, void *arg);

    /* Lists up to `limit` prepared branches, in the order of their gids: those whose gid begins with `prefix`
     * and comes after `after` ("": from the first). */
    void (*list)(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                 void *arg);

    /* Lists the branches of this transaction that the resource itself can prove to be committed, even if their
     * votes are lost. NULL: this kind keeps no such evidence. */
    void (*committed)(struct rm *rm, const struct txid *id, rm_list_cb done, void *arg);

    /* For the operator. inspect() shows one branch, its locks, and the sessions that wait for them. diagnose()
     * shows the resource's problems; the gids of this group begin with `prefix`. The agent adds the resource's
     * name. */
    void (*inspect)(struct rm *rm, const char *gid, rm_json_cb done, void *arg);
    void (*diagnose)(struct rm *rm, const char *prefix, rm_json_cb done, void *arg);
    /* Tests whether branches can be prepared and finished. It takes seconds at most, and uses a connection
     * that nobody else uses meanwhile. The answer lists the checks in the order in which they were made:
     * {"checks": [{"check", "ok", "text", "remedy"}, …]}. The test prepares an empty branch as `gid` and rolls
     * it back; if a crash leaves that branch behind, recovery rolls it back. NULL: this kind has no test. */
    void (*check_setup)(struct rm *rm, const char *gid, rm_json_cb done, void *arg);
    /* Tries a new login, because open connections hide that the server refuses those. It may answer from
     * inside the call. NULL: this kind has no login. */
    void (*try_login)(struct rm *rm, rm_login_cb done, void *arg);
    /* Says which database this is, in the form that libtx uses for a connection to the same database
     * (libtx/shared/db/identity.h). NULL: applications have no connections to this kind. */
    void (*identify)(struct rm *rm, rm_text_cb done, void *arg);
    /* Returns evidence that marks the present moment, comparable with the branches' evidence from list(). Every
     * branch that has written something before this call has earlier evidence, and every branch that begins
     * after the answer has a later one (pg_xid_info_is_later()). NULL: the evidence of this kind has no order.
     */
    void (*moment)(struct rm *rm, rm_text_cb done, void *arg);
    /* Checks whether the server has the commits that were finished in this resource. It writes nothing. NULL:
     * this kind cannot find out. */
    void (*lineage)(struct rm *rm, const struct rm_lineage *question, rm_lineage_cb done, void *arg);
    /* Finds out whether the server has these branches of committed transactions. It writes nothing. `done` gets
     * `question` as its argument, and one enum branch_finding for each branch as its text. The question is
     * borrowed until then. NULL: this kind keeps no evidence. */
    void (*verify)(struct rm *rm, struct rm_verification *question, rm_text_cb done);
    /* Reads the count that the database keeps for this resource and `given->log`, and raises it to `given` if
     * it is lower. The answer waits for no lock, disk or replica, so the next answer may bring a write's error.
     * NULL: this kind keeps no count. */
    void (*witness)(struct rm *rm, const struct witness_count *given, rm_witness_cb done, void *arg);
    /* Whether the resource's settings say witness=off. NULL: they cannot. */
    bool (*declines_witness)(struct rm *rm);
    /* Names the first few transactions that any program has prepared in the whole server; "": none. It may omit
     * those that end within a second. NULL: no other program prepares transactions in this kind. */
    void (*name_prepared)(struct rm *rm, rm_text_cb done, void *arg);
    /* Says which sessions wait for whose locks; see report.h. NULL: this kind cannot find out. */
    void (*waits)(struct rm *rm, rm_json_cb done, void *arg);
    /* Answers "USED LIMIT": how many transactions the whole server has prepared, and how many it allows. NULL:
     * this kind has no such limit. */
    void (*slots)(struct rm *rm, rm_text_cb done, void *arg);
    /* Says why the promotion of a connected replica could lose branches; "": it could not. NULL: this kind's
     * commits wait for the replicas, or it has none. */
    void (*check_replicas)(struct rm *rm, rm_text_cb done, void *arg);
    /* Takes one step of a restore point or snapshot. `target` is a valid name, borrowed for the call. Unlike
     * the other functions, this one may answer from inside the call. NULL: this kind cannot take part. */
    void (*restore_point)(struct rm *rm, enum point_step step, const char *target, rm_json_cb done, void *arg);
};

/* Returns the resource manager of this kind, or NULL if there is none. */
const struct rm_ops *rm_find(const char *kind);
/* The names of all kinds, separated by commas, for messages. */
const char *rm_kinds(void);

#endif
