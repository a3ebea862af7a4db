/* tls_pair: two sessions of TLS on a pair of sockets, without a channel. It asserts nothing, so threads, forked
 * children and exit handlers may use it. */
#ifndef ASSENT_TESTS_TLS_PAIR_H
#define ASSENT_TESTS_TLS_PAIR_H

#include "libtx/shared/net/tls/session.h"

struct tls_end {
    struct tls *session;
    int socket;
    struct buf out;
    enum tls_progress progress;
};

struct tls_pair {
    struct tls_end caller, server;
};

/* Close the pair also if this returns false. */
bool tls_pair_open(struct tls_pair *p, struct tls_config *caller, struct tls_config *server, const char *host);
void tls_pair_close(struct tls_pair *p);
/* Runs the handshake, and then sends content both ways. Returns whether all that has worked. */
bool tls_pair_talk(struct tls_pair *p);

/* Sends what the session has written, which must fit into the socket. */
void tls_end_flush(struct tls_end *end);
/* Continues the handshake, and flushes. */
void tls_end_step(struct tls_end *end);
/* Writes a text, without flushing. */
bool tls_end_write(struct tls_end *end, const char *text);
/* Returns whether one read yields exactly this text. */
bool tls_end_reads(struct tls_end *end, const char *text);

#endif
