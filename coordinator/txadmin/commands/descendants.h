/* descendants: signals a tree of processes that need not be a process group. */
#ifndef ASSENT_TXADMIN_DESCENDANTS_H
#define ASSENT_TXADMIN_DESCENDANTS_H

#include <stddef.h>
#include <sys/types.h>

/* Signals `target` and the living descendants of `root`, each once, and returns 0 if it reached nobody.
 * `target` is a process, a negated process group, or 0 for none. Skips descendants that have left the caller's
 * session, as daemons do. Finds none without /proc. */
size_t descendants_signal(pid_t root, pid_t target, int number);

#endif
