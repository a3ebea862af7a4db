/* thread: starts the library's own threads. They run inside an application's process, whose signals are meant
 * for the application's threads. */
#ifndef ASSENT_UTIL_THREAD_H
#define ASSENT_UTIL_THREAD_H

#include <pthread.h>

/* Starts a thread that blocks every signal, except those that the kernel sends to a thread for its own fault
 * (SIGSEGV and the like). If such a signal were blocked, the process would end without running the program's
 * handler. The caller's signal mask stays the same. Returns what pthread_create() returns. */
int thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg);

#endif
