/* request: one operator's question while it is being answered. Only admin.c and the files of its commands
 * (admin_*.c) use it.
 *
 * A command adds its results to the answer. If it must wait for the log or for agents, it keeps a reference to
 * the task and releases it when the last result has arrived. The last release sends the answer.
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

/* The most bytes that a list, or all agents' answers together, may take. A whole answer must fit into
 * MESSAGE_LIMIT / 2 bytes. */
enum { ADMIN_LIST_BYTES = MESSAGE_LIMIT / 2 - 32768 };

struct admin_task;

/* A question to an agent, and the place for its answer. The task owns this struct. */
struct admin_awaited {
    struct admin_awaited *next;
    struct admin_task *task;
    cJSON *into;
    char name[NAME_LIMIT + 1];
};

/* Returns TX_OK, or an error that becomes the answer. */
typedef int (*admin_run)(struct admin_task *t, struct tx_error *e);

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
};

struct admin_command {
    const char *name;
    admin_run run;
    bool by_leader;      /* only the leader can answer */
    unsigned roles;      /* the caller needs one of these roles; see also admin_task_is_act() */
    const char *act;     /* the action, as a denial names it: "add a node" in "may not add a node" */
    const char *subject; /* field of the question that names what a change acts on; NULL: none */
    unsigned waits;      /* enum admin_wait */
};

extern const struct admin_command admin_commands[];
extern const size_t admin_command_count;

/* The identity of the caller. It is a copy, because the key may be revoked before the answer is sent. */
struct admin_asker {
    bool known; /* false: the node runs with `insecure` and authenticates nobody */
    bool is_operator;
    uint8_t key[KEY_SIZE];
    char name[NAME_LIMIT + 1];
};

struct admin_task {
    struct admin *admin;
    const struct admin_options *with; /* the node's leader, log and other parts that the commands work on */
    const struct admin_command *command;
    struct admin_asker asker;
    cJSON *audit_pairs; /* key=value pairs for this task's audit lines */
    bool quiet;         /* audit only failures: the task continues an audited action, such as a backup */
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
    void (*finish)(struct admin_task *t);
    struct admin_awaited *awaited; /* answers of agents that the task waits for */
    size_t inquired_bytes;         /* size of the answers that agents have sent so far */
    struct admin_task *prev, *next;
};

/* A backup that txadmin fetches in pieces. It belongs to struct admin. */
struct kept_backup {
    struct buf file;
    uint64_t number, index;
};

enum { ADMIN_POINT_BACKUPS = 8 };

struct admin {
    struct admin_options with;
    struct admin_task *tasks;
    size_t n_tasks;
    struct kept_backup backup;
    struct point *points; /* restore points and snapshots in progress */
    /* Ledgers of restore points that did not fit into their answer. A new one replaces the oldest. */
    struct kept_backup point_backups[ADMIN_POINT_BACKUPS];
    size_t n_point_backups;
};

/* Creates a task with one reference. Returns NULL if memory runs out. */
struct admin_task *admin_task_new(struct admin *a, const struct reply_to *from);
/* Frees the task without an answer. */
void admin_task_free(struct admin_task *t);
/* Whether the command changes something, and must be audited. That applies to every command that observers may
 * not use. */
bool admin_task_is_act(const struct admin_task *t);
/* Returns TX_EBUSY if the resource's agent may still be on its way to this new leader. NULL stands for any
 * resource. */
int admin_await_agent(const struct admin_task *t, const char *resource, struct tx_error *e);
/* Sends an error without a task. `leader` may be NULL. */
void admin_reply_error(struct admin *a, const struct reply_to *to, int code, const char *text,
                       const char *leader);
void admin_task_ref(struct admin_task *t);
/* Drops one reference. Dropping the last one sends the answer and frees the task. */
void admin_task_unref(struct admin_task *t);

/* Reads a string of the question, borrowed while the command runs. Returns TX_EINVAL if it is missing or not a
 * string. */
int admin_task_string(const struct admin_task *t, const char *name, const char **out, struct tx_error *e);
/* Reads a non-negative number of the question. Returns UINT64_MAX if it is too large, and `missing` if there is
 * none.
 */
uint64_t admin_task_number(const struct admin_task *t, const char *name, uint64_t missing);
/* Reads the transaction id in the question's "id". Returns TX_EINVAL if it is missing or malformed. */
int admin_task_id(const struct admin_task *t, struct txid *id, struct tx_error *e);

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

void admin_list_init(struct admin_list *list, const struct admin_task *t);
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

struct admin_inquiry {
    const char *resource, *name;
    const char *agent;   /* NULL: the agent that gets the resource's work first */
    unsigned timeout_ms; /* 0 selects the default of 3 seconds */
    cJSON *question, *into;
};
/* Asks an agent of q->resource, and keeps a reference to the task until it answers. The agent's answer, an
 * object, is added to `into` under `name`; if none comes, the reason is added under "unanswered". `into` must
 * live as long as the task. Always frees `question`. May return TX_ENOMEM. */
int admin_inquire(struct admin_task *t, const struct admin_inquiry *q, struct tx_error *e);

/* The commands. The file that defines a command documents its question and its answer. */

int admin_status(struct admin_task *t, struct tx_error *e);
const char *admin_session_state(enum session_state s);
int admin_sessions(struct admin_task *t, struct tx_error *e);
/* Progress of a running recovery, of one resource or of several. */
struct admin_recovery {
    uint64_t found, resolved, remaining;
    uint64_t rate;    /* branches per second, measured recently */
    uint64_t left_ms; /* estimate for the slowest resource; UNKNOWN_TIME_LEFT if one has made no progress */
};
#define UNKNOWN_TIME_LEFT UINT64_MAX
/* Adds the figures of one resource to `sum`, which starts zeroed. */
void admin_sum_recovery(struct admin_recovery *sum, const struct leader_resource *r);
/* Adds the progress as the member "recovery", which is null if no recovery is running. */
void admin_add_recovery(cJSON *to, const struct admin_recovery *r);

int admin_transactions(struct admin_task *t, struct tx_error *e);
int admin_deadlocks(struct admin_task *t, struct tx_error *e);
int admin_show(struct admin_task *t, struct tx_error *e);
/* Adds advice for the operator to a transaction that is part of the answer. Keeps a reference to the task while
 * it asks agents. */
int admin_advise(struct admin_task *t, cJSON *transaction, struct tx_error *e);
/* Asks an agent of every resource what it knows about the transaction `id`, and adds "witnesses" to the answer.
 */
int admin_ask_witnesses(struct admin_task *t, const char *id, struct tx_error *e);
/* Returns the number of a branch that one of those agents began and none sees prepared; 0 if there is none. */
unsigned admin_find_unprepared(const struct admin_task *t);
int admin_look(struct admin_task *t, struct tx_error *e);

int admin_resolve(struct admin_task *t, struct tx_error *e);
int admin_forget(struct admin_task *t, struct tx_error *e);
int admin_locks(struct admin_task *t, struct tx_error *e);
int admin_unlock(struct admin_task *t, struct tx_error *e);
/* Adds "verb" and the change's subject, such as "id": `value`, to the answer. May return TX_ENOMEM. */
int admin_act_describe(struct admin_task *t, const char *command, const char *name, const char *value,
                       struct tx_error *e);
/* Call this after submitting a change to the leader, with the result in `rc`. If that is TX_OK, keeps a
 * reference to the task until admin_act_end(). Returns `rc`. */
int admin_act_begin(struct admin_task *t, int rc);
/* Records how the change ended, and drops the reference that admin_act_begin() took. */
void admin_act_end(struct admin_task *t, int rc);
/* Calls admin_act_end(). It is the leader's callback for a change whose result needs no further check. */
void admin_act_done(void *task, int rc, enum verdict decision);
/* Adds name=value to the task's audit lines. Never pass a secret. */
void admin_audit_add(struct admin_task *t, const char *name, const char *value);
/* Writes an audit line with the task's caller, command and outcome. */
void admin_audit_write(const struct admin_task *t, enum audit_outcome outcome);

int admin_resources(struct admin_task *t, struct tx_error *e);
int admin_add_resource(struct admin_task *t, struct tx_error *e);
int admin_alter_resource(struct admin_task *t, struct tx_error *e);
int admin_accept_resource(struct admin_task *t, struct tx_error *e);
int admin_remove_resource(struct admin_task *t, struct tx_error *e);
int admin_test_resource(struct admin_task *t, struct tx_error *e);

int admin_keys(struct admin_task *t, struct tx_error *e);
int admin_key_add(struct admin_task *t, struct tx_error *e);
int admin_key_stale_peers(struct admin_task *t, struct tx_error *e);
int admin_key_revoke(struct admin_task *t, struct tx_error *e);

int admin_doctor(struct admin_task *t, struct tx_error *e);
int admin_doctor_page(struct admin_task *t, struct tx_error *e);
int admin_backup(struct admin_task *t, struct tx_error *e);
int admin_point_create(struct admin_task *t, struct tx_error *e);
int admin_point_ledger(struct admin_task *t, struct tx_error *e);
int admin_snapshot_open(struct admin_task *t, struct tx_error *e);
int admin_snapshot_keep(struct admin_task *t, struct tx_error *e);
int admin_snapshot_close(struct admin_task *t, struct tx_error *e);
int admin_nodes(struct admin_task *t, struct tx_error *e);
int admin_node_init(struct admin_task *t, struct tx_error *e);
int admin_node_add(struct admin_task *t, struct tx_error *e);
int admin_node_remove(struct admin_task *t, struct tx_error *e);
int admin_node_transfer(struct admin_task *t, struct tx_error *e);

/* Adds the group's members to the answer, and a warning if something is wrong with the group. */
void admin_add_nodes(struct admin_task *t);

/* Returns why this node belongs to no group, and sets *remedy. Returns NULL if it is a member. */
const char *admin_outside(const struct replog *r, const char **remedy);
/* Returns a warning if the group has no majority, is about to lose it, or has an even size. Otherwise returns
 * NULL. */
const char *admin_group_warning(const struct group *g);

#endif
