/* service_internal: what the files of this driver share. */
#ifndef ASSENT_PARTICIPANT_SERVICE_SERVICE_INTERNAL_H
#define ASSENT_PARTICIPANT_SERVICE_SERVICE_INTERNAL_H

#include "participant/service/mistakes.h"
#include "participant/service/seen.h"
#include "participant/service/service.h"

struct service_branch {
    LIST_ENTRY(service_branch) link;
    struct service_rm *rm;
    char branch[GID_SIZE];
    bool prepared; /* a one-phase commit has prepared the branch, but not committed it yet */
};

LIST_HEAD(service_branches, service_branch);

struct service_rm {
    struct rm_options options;
    struct service *service;
    struct service_branches branches;
    struct service_seen seen, at_start; /* the latest list of prepared branches, and the first one */
    char unchecked[GID_SIZE];           /* the newest commit, until a check has covered it; "": none */
    char confirmed[GID_SIZE];           /* the last commit that a check has repeated with success */
    uint64_t run;                       /* random, and never 0 */
    bool has_reported_failure; /* the agent has reported that it cannot get the initial list of branches */
    bool has_voted_yes, has_voted_read_only;
    unsigned n_refused; /* branches that have voted no, and still need their rollback */
    uint64_t gated_ms;  /* when the first branch began that waits for the leader's verdict; 0: none */
    struct service_mistakes mistakes;
    uv_timer_t tick;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Returns NULL if memory runs out. */
struct service_operation *service_operation_new(struct service_rm *rm, enum service_action action,
                                                const char *branch, void *arg);
/* Queues the operation, and wakes the program's thread. */
void service_operation_put(struct service_operation *op);
/* Queues an operation for a function that can't return an error. If memory runs out, the process ends; it
 * recovers its branches after a restart. */
struct service_operation *service_queue(struct service_rm *rm, enum service_action action, const char *branch,
                                        void *arg, void (*done)(struct service_operation *op));
/* Returns the program's text for its answer, or else the text of the answer's code. */
const char *service_text(const struct service_operation *op);
/* Whether the result of a SERVICE_LIST operation contains this branch. */
bool service_lists(const struct service_operation *op, const char *branch);
/* Whether the operation lists all of the group's branches. */
bool service_is_whole_list(const struct service_operation *op);
const char *service_callback_name(const struct service_operation *op);
/* Releases the held operations if the gate is open, and fails those that it refuses. */
void service_check_gate(struct service_rm *rm);

/* rm_ops.inspect(), diagnose() and check_setup() */
void service_rm_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg);
void service_rm_diagnose(struct rm *rm, const char *prefix, rm_json_cb done, void *arg);
void service_rm_check_setup(struct rm *rm, const char *gid, rm_json_cb done, void *arg);

/* Notes that the program has committed this branch at the leader's request. */
void service_lineage_note_commit(struct service_rm *rm, const char *gid);
/* rm_ops.lineage() */
void service_check_lineage(struct rm *rm, const struct rm_lineage *question, rm_lineage_cb done, void *arg);

#endif
