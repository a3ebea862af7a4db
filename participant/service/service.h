/* service: makes a C program's callbacks a resource manager. Each call of rm.h becomes an operation, which
 * waits until the program's thread runs it.
 *
 * The agent calls the driver on its loop, with the participant's lock held. participant.c takes one operation
 * after the other, calls the program's callback without the lock, and passes the answer back to the agent. The
 * program never has more than one operation of the same branch.
 */
#ifndef ASSENT_PARTICIPANT_SERVICE_SERVICE_H
#define ASSENT_PARTICIPANT_SERVICE_SERVICE_H

#include <stdbool.h>
#include <sys/queue.h>

#include "libtx/libtx_participant.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/txid.h"
#include "participant/rm/rm.h"

enum { SERVICE_TEXT = 1024 /* size in bytes of a callback's result or error text */ };

enum service_action {
    SERVICE_NOTHING, /* calls no callback; defers the answer of an rm.h function until that has returned */
    SERVICE_EXEC,
    SERVICE_PREPARE,
    SERVICE_COMMIT,
    SERVICE_ROLLBACK,
    SERVICE_LIST,
};

struct service_operation {
    TAILQ_ENTRY(service_operation) link;
    enum service_action action;
    char branch[GID_SIZE]; /* the branch's gid; for SERVICE_LIST, the prefix of the gids to list */
    bool answered;
    bool later;             /* the answer came from tx_participant_answer() */
    uint64_t not_before_ms; /* the earliest loop time at which the operation may run */
    uint64_t taken_ms;      /* the loop time at which it moved to `running` */
    bool is_held;           /* it is in `running`, but waits at the gate, and the program has not seen it */
    int answer;
    char text[SERVICE_TEXT];
    /* The text from tx_participant_answer(). It is kept apart because a callback may still write to `text`. */
    char later_text[SERVICE_TEXT];
    char *statement; /* the statement of a SERVICE_EXEC operation; the operation owns it and `values` */
    char **values;
    int n_values;
    /* The branches that a SERVICE_LIST operation has collected; the operation owns the array and its gids. */
    struct rm_found *found;
    size_t n_found, found_cap;
    char strange_name[GID_SIZE]; /* the first listed name that is no gid, in quotes; "": none */
    /* Converts the program's answer into the result of the rm.h function that queued the operation. */
    void (*done)(struct service_operation *op);
    struct service_rm *rm;
    rm_answer_cb answer_cb; /* the agent's callback; at most one of the four *_cb fields is set */
    rm_rows_cb rows_cb;
    rm_list_cb list_cb;
    rm_json_cb json_cb;
    void *arg;
    char after[GID_SIZE];
    unsigned limit;
    char group_prefix[GID_GROUP_PREFIX_LEN + 1]; /* for diagnose(): how the gids of the agent's group begin */
};

TAILQ_HEAD(service_operations, service_operation);

/* The queues of operations between the agent and the program. resource_config.context points to this struct.
 * Initialise it with service_init(). */
struct service {
    struct tx_participant_callbacks callbacks;
    struct service_rm *rm;             /* NULL while the resource is not open */
    struct service_operations waiting; /* operations that have not run yet, oldest first */
    struct service_operations running; /* operations handed to the program; some may be answered already */
    void (*wake)(void *arg);           /* called when a new operation waits */
    void *wake_arg;
    bool has_skipped_queue;      /* the last operation ran ahead of an older one */
    bool has_journal;            /* the callbacks are those of libtx's journal, and not the program's */
    char obstacle[SERVICE_TEXT]; /* why the service refuses new work; "": it does not */
};

extern const struct rm_ops service_ops;

void service_init(struct service *s);
void service_operation_free(struct service_operation *op);
/* Moves the next operation that may run at this loop time to `running`, and returns it. NULL: none. Statements
 * and votes wait until the leader has checked the store (gate.h). */
struct service_operation *service_take(struct service *s, uint64_t now_ms);
/* Calls the program, and returns its answer. The lock must not be held. */
int service_call(struct service *s, struct service_operation *op);
/* Passes the answer of a running operation on to the agent, and frees the operation. */
void service_done(struct service *s, struct service_operation *op);
/* The running operation of this branch. NULL: none. */
struct service_operation *service_find(const struct service *s, const char *branch);
/* Stores an answer from tx_participant_answer() in the branch's running operation. Ignores it if no operation
 * waits. */
void service_answer(struct service *s, const char *branch, int answer, const char *text);
/* The loop time at which the next waiting operation may run. UINT64_MAX: no operation waits, or all wait for
 * another operation of the same branch. */
uint64_t service_due_ms(const struct service *s);
/* Answers the leader's checks of the store that need no callback. Returns whether the last commit still
 * waits for one. */
bool service_answer_checks(struct service *s);
/* Frees all operations. The agent must have stopped. */
void service_close(struct service *s);

#endif
