/* request: one operator's question while it is being answered. Only the files of this folder use it.
 *
 * A command adds its results to the answer. If it must wait for the log or for agents, it keeps a reference to
 * the request and releases it when the last result has arrived. The last release sends the answer.
 *
 * Two fields of an answer are for txadmin, which repeats questions. "ask_again": the answer reflects a state
 * that passes by itself, and repeating the question is safe. "in_effect": a change is refused only because it
 * has been made, perhaps by an earlier copy of the question.
 */
#ifndef ASSENT_ADMIN_REQUEST_H
#define ASSENT_ADMIN_REQUEST_H

#include <cjson/cJSON.h>
#include <stdbool.h>

#include "coordinator/admin/admin.h"
#include "coordinator/auth/audit.h"
#include "libtx/shared/util/json.h"

enum {
    /* The most bytes that a list, or all agents' answers together, may take. A whole answer must fit into
     * MESSAGE_LIMIT / 2 bytes. */
    ADMIN_LIST_BYTES = MESSAGE_LIMIT / 2 - 32768,
    ADMIN_POINT_BACKUPS = 8,
};

struct admin_request;

/* The result of a question to an agent. The request owns it. It is final when `before_answer` runs. */
struct agent_reply {
    enum question_kind kind;
    char resource[NAME_LIMIT + 1];
    char agent[NAME_LIMIT + 1];   /* "": the agent that gets the resource's work first */
    cJSON *answer;                /* the object that the agent sent; NULL: none */
    char problem[TEXT_LIMIT + 1]; /* why there is no answer */
    struct admin_request *request;
    struct agent_reply *prev, *next; /* a list of utlist.h, so the head's `prev` is the last */
};

/* Returns TX_OK, or an error that becomes the answer. */
typedef int (*admin_run)(struct admin_request *rq, struct tx_error *e);

/* The passing states that make txadmin ask a command again. All commands also wait for TX_EBUSY and
 * TX_ENOTLEADER. */
enum admin_wait {
    WAIT_LEADER = 1 << 0, /* any node answers, but the answer is poorer during an election */
    WAIT_AGENTS = 1 << 1, /* the answer is incomplete until the agents have connected to a new leader */
    WAIT_SCANS = 1 << 2,  /* a new leader may not have heard of the transaction's branches yet */
    WAIT_NODES = 1 << 3,  /* a new leader may refuse because it has not heard from a node yet */
    WAIT_LOG = 1 << 4, /* the command writes to the log, which refuses that during a transfer of leadership */
    /* The leader lost the lead before it knew the change's outcome. Only for commands that find out from the
     * group's state whether the change was made. */
    WAIT_OUTCOME = 1 << 5,
    WAIT_REDIRECT = 1 << 6, /* a follower may be behind, so it answers only if it knows no leader */
};

enum admin_answerer { BY_LEADER, BY_ANY_NODE };

struct admin_command {
    const char *name;
    admin_run run;
    enum admin_answerer answerer;
    unsigned roles;      /* the sender needs one of these roles; see also admin_request_is_act() */
    const char *act;     /* the action, as a denial names it: "add a node" in "may not add a node" */
    const char *subject; /* field of the question that names what a change acts on; NULL: none */
    unsigned waits;      /* enum admin_wait */
};

extern const struct admin_command admin_commands[];
extern const size_t admin_command_count;

/* The identity of the sender. It is a copy, because the key may be revoked before the answer is sent. */
struct admin_asker {
    bool known; /* false: the node runs with `insecure` and authenticates nobody */
    bool is_operator;
    uint8_t key[KEY_SIZE];
    char name[NAME_LIMIT + 1];
};

struct admin_request {
    struct admin *admin;
    const struct admin_options *with; /* the node's leader, log and other parts that the commands work on */
    const struct admin_command *command;
    struct admin_asker asker;
    cJSON *audit_pairs; /* key=value pairs for this request's audit lines */
    bool quiet;         /* audit only failures: the request continues an audited action, such as a backup */
    bool is_begun;      /* the audit has a line about the start of the change */
    bool is_early;      /* the answer reflects a state that passes by itself */
    bool is_final;      /* txadmin must not repeat the question after TX_EBUSY or TX_EUNKNOWN */
    bool is_in_effect;  /* the change is refused because everything is as requested already */
    bool was_leader;    /* this node led when the question arrived */
    struct reply_to from;
    uint64_t now, wall;
    const cJSON *question; /* valid only while the command runs, then NULL */
    cJSON *answer;         /* the JSON object to send; it starts as {"ok": true} */
    struct tx_error error; /* if the code is not TX_OK, the answer is this error */
    unsigned refs;
    /* Called once, before the last reference is dropped. It may take a new one. May be NULL. */
    void (*before_answer)(struct admin_request *rq);
    void *state;                                     /* the command's own; freed with the request */
    void (*release_state)(struct admin_request *rq); /* releases what `state` refers to; may be NULL */
    struct agent_reply *replies;                     /* in the order of the questions */
    size_t inspected_bytes;                          /* size of the answers that agents have sent so far */
    struct admin_request *prev, *next;
};

/* A backup that txadmin fetches in pieces. It belongs to struct admin. */
struct kept_backup {
    struct buf file;
    uint64_t number, index;
};

struct admin {
    struct admin_options with;
    struct admin_request *requests;
    size_t n_requests;
    bool is_verifying; /* a page of the command missing is in progress */
    struct kept_backup backup;
    struct point *points; /* restore points and snapshots in progress */
    /* Ledgers of restore points that did not fit into their answer. A new one replaces the oldest. */
    struct kept_backup point_backups[ADMIN_POINT_BACKUPS];
    size_t n_point_backups;
};

/* Requests */

/* Creates a request with one reference. Returns NULL if memory runs out. */
struct admin_request *admin_request_new(struct admin *a, const struct reply_to *from);
/* Frees the request without an answer. */
void admin_request_free(struct admin_request *rq);
/* Makes a copy of these bytes the request's `state`, for the callbacks that run after `rq->question` is freed.
 * May return TX_ENOMEM. */
int admin_keep_state(struct admin_request *rq, const void *state, size_t size, struct tx_error *e);
/* Whether the command changes something, and must be audited. That applies to every command that observers may
 * not use. */
bool admin_request_is_act(const struct admin_request *rq);
/* Returns TX_EBUSY if the resource's agent may still be on its way to this new leader. NULL stands for any
 * resource. */
int admin_await_agent(const struct admin_request *rq, const char *resource, struct tx_error *e);
/* Sends an error without a request. `leader` may be NULL. */
void admin_reply_error(struct admin *a, const struct reply_to *to, int code, const char *text,
                       const char *leader);
void admin_request_ref(struct admin_request *rq);
/* Drops one reference. Dropping the last one sends the answer and frees the request. */
void admin_request_unref(struct admin_request *rq);

/* The question */

/* Reads a string of the question, borrowed while the command runs. Returns TX_EINVAL if it is missing or not a
 * string. */
int admin_request_string(const struct admin_request *rq, const char *name, const char **out,
                         struct tx_error *e);
/* Reads a non-negative number of the question. Returns UINT64_MAX if it is too large, and `missing` if there is
 * none.
 */
uint64_t admin_request_number(const struct admin_request *rq, const char *name, uint64_t missing);
/* Reads the transaction id in the question's "id". Returns TX_EINVAL if it is missing or malformed. */
int admin_request_id(const struct admin_request *rq, struct txid *id, struct tx_error *e);

/* Lists */

/* A list in an answer, or one page of it. Each item is printed when it is added, so the size of the answer is
 * known and limited. The question has {limit, after}, where `after` is "next" of the page before. The answer
 * has the items, "truncated", "next" if more items follow, and on the first page "total": the number of items
 * without any limit. */
struct admin_list {
    struct buf text;
    uint64_t limit, taken, total;
    bool first;                /* this is the first page, the only one that reports the total */
    char next[TXID_TEXT_SIZE]; /* key of the last item in the list */
};

void admin_list_init(struct admin_list *list, const struct admin_request *rq);
/* Whether the page is full. admin_list_add() then only counts further items for the total. */
bool admin_list_full(const struct admin_list *list);
/* Adds an item with its key; the caller adds them in the order of their keys. Always frees `item`, which may be
 * NULL (out of memory, or the list is full). Returns false if the caller can stop: no further item is needed,
 * not even for the total. */
bool admin_list_add(struct admin_list *list, cJSON *item, const char *key);
/* Puts the list into the answer under `name` and releases it. May return TX_ENOMEM. */
int admin_list_end(struct admin_list *list, cJSON *answer, const char *name, struct tx_error *e);

/* Adds a string, or null if `text` is NULL. */
void admin_add_text(cJSON *object, const char *name, const char *text);

/* Questions to agents */

/* Asks an agent of the question's resource, and appends the reply to the request's `replies`. Keeps a reference
 * to the request until the agent answers. May return TX_ENOMEM. */
int admin_ask_agent(struct admin_request *rq, const struct leader_inspection *q, struct tx_error *e);
/* Appends a reply with this problem, and asks nobody. May return TX_ENOMEM. */
int admin_skip_agent(struct admin_request *rq, const struct leader_inspection *q, const char *problem,
                     struct tx_error *e);
/* Adds the agent's answer to `object` under `name`. If there is no answer, adds the reason under
 * "unanswered". `object` borrows the answer, so it must not outlive the request. */
void admin_add_reply(cJSON *object, const char *name, const struct agent_reply *reply);

/* Changes and their audit */

/* Adds "verb" and the change's subject, such as "id": `value`, to the answer. May return TX_ENOMEM. */
int admin_act_describe(struct admin_request *rq, const char *command, const char *name, const char *value,
                       struct tx_error *e);
/* Call this after submitting a change to the leader, with the result in `rc`. If that is TX_OK, keeps a
 * reference to the request until admin_act_end(). Returns `rc`. */
int admin_act_begin(struct admin_request *rq, int rc);
/* Records how the change ended, and drops the reference that admin_act_begin() took. */
void admin_act_end(struct admin_request *rq, int rc);
/* Calls admin_act_end(). It is the leader's callback for a change whose result needs no further check. */
void admin_act_done(void *request, int rc, enum verdict decision);
/* Adds name=value to the request's audit lines. Never pass a secret. */
void admin_audit_add(struct admin_request *rq, const char *name, const char *value);
/* Writes an audit line with the request's sender, command and outcome. */
void admin_audit_write(const struct admin_request *rq, enum audit_outcome outcome);

/* The group */

/* Returns why this node belongs to no group, and sets *remedy. Returns NULL if it is a member. */
const char *admin_outside(const struct replog *r, const char **remedy);
/* Returns a warning if the group has no majority, is about to lose it, or has an even size. Otherwise returns
 * NULL. */
const char *admin_group_warning(const struct group *g);

#define ADMIN_STALL_REMEDY "check the disk of each such node, and its connection to the leader"
struct admin_stall {
    bool stops_commits; /* the nodes that are up and store entries are no majority */
    char text[160];     /* names the stalled nodes */
};
/* Returns whether a node is stalled (group_is_stalled()), and if so fills `out`. */
bool admin_find_stall(const struct group *g, struct admin_stall *out);

#endif
