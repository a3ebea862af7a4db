/* manual: runs a procedure from the manual, with the exact commands on its page. A shell runs the block of
 * commands after a heading, and the first failure ends the test. `ssh HOST` runs its command locally, and
 * confirmations are answered with yes.
 *
 * The shell passes some steps to the test as requests: starting and stopping daemons, and every whole-line
 * comment, since those describe manual work. */
#ifndef TESTS_MANUAL_H
#define TESTS_MANUAL_H

#include "tests/lib/world/world.h"

struct manual {
    struct world *world;
    const char *page; /* path relative to the root of the source tree */
    /* Pairs of an example value on the page and its replacement, such as "/etc/assent/", "/tmp/…/". Ends with
     * NULL. */
    const char *const *words;
    /* Carries out a request. `host` is the host that ssh named, or "". */
    void (*act)(void *arg, const char *host, const char *request);
    void *arg;
};

/* Runs the first block of commands after `heading`. */
void manual_follow(const struct manual *m, const char *heading);
/* Returns the first block in this language after `heading`, as printed. The caller frees it. */
char *manual_read_block(const struct manual *m, const char *heading, const char *language);

#endif
