/* opener: the part of a program that makes a handle, with whichever client library it is built. */
#ifndef ASSENT_TESTS_OPENER_H
#define ASSENT_TESTS_OPENER_H

/* Returns a MYSQL that is connected to this port, or an unconnected one for port 0. Exits on an error. */
void *opener_open(unsigned port);
/* Runs a query, and closes the handle. Exits on an error. */
void opener_use_and_close(void *conn);

#endif
