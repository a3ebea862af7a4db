/* names: a private network in which the test defines the host names. Any other lookup hangs, unless the test
 * answers it. The test and its children run in their own namespaces, which leaves the machine's network
 * and files untouched. */
#ifndef ASSENT_TESTS_NAMES_H
#define ASSENT_TESTS_NAMES_H

#include <stdbool.h>

enum { NAMES_ASKED_S = 8 /* how long a lookup waits for the name server */ };

/* Enters the private network. Call it before starting threads. Returns NULL, or why this machine forbids it. */
const char *names_open(void);
/* Replaces the known names with `hosts`, in the format of /etc/hosts. It may be empty. */
void names_set(const char *hosts);
/* Counts the queries that the silent name server has received. */
unsigned names_asked(void);
/* Returns whether a query is unanswered whose name contains `label`, which has no dot. */
bool names_is_pending(const char *label);
/* Answers all pending queries with this IPv4 address, or with "no such name" if it is NULL. */
void names_answer(const char *address);

#endif
