/* thread: starts the library's own threads. They run inside an application's process, whose signals are meant
 * for the application's threads. */
#ifndef ASSENT_UTIL_THREAD_H
#define ASSENT_UTIL_THREAD_H

#include <pthread.h>
#include <stdint.h>

/* Starts a thread that blocks every signal, except those that the kernel sends to a thread for its own fault
 * (SIGSEGV and the like). If such a signal were blocked, the process would end without running the program's
 * handler. The caller's signal mask stays the same. Returns what pthread_create() returns. */
int thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg);

/* Postpones a pthread_cancel() of the calling thread, which would leave the client's state half changed.
 * Returns the argument for thread_restore_cancel(). */
int thread_block_cancel(void);
void thread_restore_cancel(int state);

/* Makes a condition for thread_wait_until(). */
void thread_init_condition(pthread_cond_t *condition);
/* Waits for the condition, at most until this time of clock_now_ms(); UINT64_MAX: without a limit. */
void thread_wait_until(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t until_ms);

#endif
