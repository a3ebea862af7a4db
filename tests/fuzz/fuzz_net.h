/* fuzz_net: the network, the loop and the clock of a target that drives a whole agent or client: in the place
 * of channel.c, of as much of libuv as the agent uses, and of poll(), clock_gettime() and threads (ld --wrap:
 * FUZZ_WRAP in tests.mk). So a message costs a call, time passes when the input says so, and an input does
 * the same every time. Outside of fuzz_net_begin() and fuzz_net_end() everything is the real one.
 *
 * Keys are not proved here, they are as the message says (fuzz_secure.c is about proofs).
 */
#ifndef ASSENT_TESTS_FUZZ_NET_H
#define ASSENT_TESTS_FUZZ_NET_H

#include "libtx/shared/line/channel.h"
#include "tests/fuzz/fuzz.h"

enum { FUZZ_LINES = 16, FUZZ_LETTERS = 8 /* that wait in one line; further ones are lost */ };

struct fuzz_net_ops {
    void *ctx;
    /* A caller's end has sent a request. False: it could not be sent. */
    bool (*sent)(void *ctx, unsigned line, uint32_t id, const void *data, size_t len);
    /* A server's end has answered. */
    void (*replied)(void *ctx, const struct reply_to *to, const void *data, size_t len);
    /* The program sleeps in poll(), for at most so long: something is delivered, or time passes; the rest of it
     * does if nothing was. NULL where it has a loop. */
    void (*sleeps)(void *ctx, uint64_t ms);
    /* Its own thread has nothing to do for a while; NULL likewise. */
    void (*dozes)(void *ctx);
};

void fuzz_net_begin(const struct fuzz_net_ops *ops);
/* Whatever was open must be closed by now. */
void fuzz_net_end(void);

/* Milliseconds, from 1000000 on. */
uint64_t fuzz_net_now(void);
void fuzz_net_pass(uint64_t ms);
/* A turn of the loop: timers, prepare, what can be read, what is being closed. */
void fuzz_net_turn(void);

/* The open line to this address, or that listens there; FUZZ_LINES: none. */
unsigned fuzz_net_find(const char *address);
const char *fuzz_net_address(unsigned line);
/* To whoever has the line; `key` (NULL: clear text) is copied. A server first says whether it believes it.
 * False: lost, for nobody reads, or believes. */
bool fuzz_net_deliver(unsigned line, uint32_t id, const uint8_t *key, const void *data, size_t len);
/* The connection is there, or not. */
void fuzz_net_connect(unsigned line, bool connected);
/* What the program wanted to run as a thread, once, until it dozes. */
void fuzz_net_run_thread(void);

#endif
