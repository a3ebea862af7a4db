/* service_inside: what service_rm.c (branches) and service_list.c (lists) share. Nobody else may include it. */
#ifndef LIBTX_SERVICE_INSIDE_H
#define LIBTX_SERVICE_INSIDE_H

#include "participant/embedded/service.h"
#include "participant/embedded/service_seen.h"

struct rm_work {
    LIST_ENTRY(rm_work) link;
    struct rm *rm;
    char branch[GID_SIZE];
    bool prepared; /* for a commit in one phase, so only its commit is left */
};

LIST_HEAD(works, rm_work);

struct rm {
    struct rm_options options;
    struct service *service;
    struct works works;
    struct service_seen seen;
    bool told;        /* already reported that the first list failed */
    uv_async_t async; /* delays `closed`, which must not be called from inside close() */
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Queues a job for an operation that can't return an error. If memory runs out the process must end, and
 * recovers after its restart. */
struct service_job *service_must(struct rm *rm, enum service_op op, const char *branch, void *arg,
                                 void (*done)(struct service_job *job));
/* What the program says about its answer, or else what the code means. */
const char *service_text(const struct service_job *job);
/* Whether the list that the job has brought names this branch. */
bool service_lists(const struct service_job *job, const char *branch);

void service_rm_list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                     void *arg);
void service_rm_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg);
void service_rm_diagnose(struct rm *rm, const char *prefix, rm_json_cb done, void *arg);
void service_rm_test(struct rm *rm, const char *gid, rm_json_cb done, void *arg);

#endif
