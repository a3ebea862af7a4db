/* names: a network of the test's own in which host names are what the test says, and the name server never
 * answers about any other.
 *
 * Nothing of the machine's network or files is touched: the test's process goes into namespaces of its own, and
 * its children with it. Used by tests/e2e.
 */
#ifndef ASSENT_TESTS_NAMES_H
#define ASSENT_TESTS_NAMES_H

enum { NAMES_ASKED_S = 8 /* so long a look-up waits for the name server */ };

/* Before any thread. Returns why this machine does not allow it; NULL: it does. */
const char *names_open(void);
/* Lines as in /etc/hosts; "": no name is known. */
void names_set(const char *hosts);
/* Questions that the name server has been asked, and has not answered. */
unsigned names_asked(void);

#endif
