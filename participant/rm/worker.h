/* worker: runs a call that may block on a thread of its own.
 *
 * Drivers do not use libuv's thread pool, because one frozen server could take all of its threads. Each caller
 * limits the number of its own workers. Only the loop's thread may call these functions, except for
 * rm_worker_pause(). */
#ifndef ASSENT_PARTICIPANT_RM_WORKER_H
#define ASSENT_PARTICIPANT_RM_WORKER_H

#include <stdbool.h>
#include <uv.h>

struct rm_worker;

struct rm_worker_ops {
    /* Runs on the thread, with signals blocked. */
    void (*run)(struct rm_worker *w, void *arg);
    /* Runs on the loop, never from inside a call. The worker is gone. `error` is NULL if run() has returned,
     * and otherwise says why no thread could start. */
    void (*done)(void *arg, const char *error);
    /* Runs on the loop after each rm_worker_pause(). May be NULL if run() never pauses. */
    void (*paused)(void *arg);
    bool is_cancel; /* run() cancels a statement, so a stopping agent waits longer for it */
};

void rm_worker_start(uv_loop_t *loop, const struct rm_worker_ops *ops, void *arg);

/* For run(): sleeps until the loop resumes the worker. Meanwhile the loop may use the thread's data. */
void rm_worker_pause(struct rm_worker *w);
void rm_worker_resume(struct rm_worker *w);
/* Resumes a paused worker, and waits for the end of run(), which must neither block nor pause again. */
void rm_worker_finish(struct rm_worker *w);

/* Returns how many workers of this process are neither paused nor done. */
unsigned rm_worker_count_busy(void);
/* Returns how many busy workers have `is_cancel`. */
unsigned rm_worker_count_cancels(void);
/* Gives the process's threads small stacks and one common heap. Call it before any thread starts. */
void rm_worker_limit_memory(void);

#endif
