/* manual: follows a procedure of the manual, by the very commands that a page has for it.
 *
 * A shell runs the block of commands behind a heading; the first that fails ends it, and the test. `ssh HOST`
 * runs its command here, and what asks «yes» gets it. What only the test can do comes to it as a request:
 * starting and stopping daemons, and each comment that fills a line, as it says what is to be done by hand.
 *
 * Used by tests/e2e.
 */
#ifndef TESTS_MANUAL_H
#define TESTS_MANUAL_H

#include "tests/lib/world.h"

struct manual {
    struct world *world;
    const char *page; /* its path from the source's root */
    /* What the page has for an example, and what it is here: "/etc/assent/", "/tmp/…/", and so on; NULL ends
     * it.
     */
    const char *const *words;
    /* Does it, on the host that ssh named, or "". */
    void (*act)(void *arg, const char *host, const char *request);
    void *arg;
};

/* The first block behind this text. */
void manual_follow(const struct manual *m, const char *heading);

#endif
