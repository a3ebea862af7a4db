/*
 * fuzz_net: the network, loop and clock for targets that drive a whole agent or client. Between
 * fuzz_net_begin() and fuzz_net_end(), it replaces channel.c, parts of libuv, poll(), clock_gettime() and
 * threads (see fuzz.mk). A message is a function call and the input controls time, so every run is
 * repeatable. A "line" is a simulated connection.
 *
 * A message's key is trusted without authentication.
 */
#ifndef ASSENT_TESTS_FUZZ_NET_H
#define ASSENT_TESTS_FUZZ_NET_H

#include "libtx/shared/net/channel.h"
#include "tests/fuzz/fuzz.h"

enum { FUZZ_LINES = 16, FUZZ_LETTERS = 8 /* queued messages per connection; more are dropped */ };

struct fuzz_net_ops {
    void *ctx;
    /* Called when the program sends a request. Returning false makes the send fail. */
    bool (*sent)(void *ctx, unsigned line, uint32_t id, const void *data, size_t len);
    /* Called when the program sends a reply. */
    void (*replied)(void *ctx, const struct reply_to *to, const void *data, size_t len);
    /*
     * Called when the program would sleep in poll() for up to `ms`. It may deliver messages or advance the
     * clock. If it delivers nothing, the whole timeout passes. NULL for a program with an event loop.
     */
    void (*sleeps)(void *ctx, uint64_t ms);
    /* Called when the program's background thread goes idle. NULL for a program with an event loop. */
    void (*goes_idle)(void *ctx);
};

void fuzz_net_begin(const struct fuzz_net_ops *ops);
/* The program must have closed all its connections and handles. */
void fuzz_net_end(void);

/* Returns the virtual time in milliseconds, which starts at 1,000,000. */
uint64_t fuzz_net_now(void);
void fuzz_net_pass(uint64_t ms);
/* Runs one loop iteration: timers, prepare handles, readable connections and close callbacks. */
void fuzz_net_turn(void);

/* Returns the open connection that dials or listens on this address, or FUZZ_LINES if there is none. */
unsigned fuzz_net_find(const char *address);
const char *fuzz_net_address(unsigned line);
/*
 * Delivers a message to the program. `key` is copied; NULL means clear text. Returns false if the message is
 * dropped, because nobody reads it or the server does not trust the key.
 */
bool fuzz_net_deliver(unsigned line, uint32_t id, const uint8_t *key, const void *data, size_t len);
/* Marks the connection as up or down. */
void fuzz_net_connect(unsigned line, bool connected);
/* Runs the program's background thread until it goes idle. */
void fuzz_net_run_thread(void);

#endif
