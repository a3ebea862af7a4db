/* relay: a man in the middle between a daemon and its callers, on a thread of the test. It can record, corrupt,
 * drop, duplicate, delay, misdirect and inject whole messages. It treats them as bytes, and knows only that
 * each starts with a request number. */
#ifndef ASSENT_RELAY_H
#define ASSENT_RELAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct relay;

enum relay_way { RELAY_TO_SERVER, RELAY_TO_CALLER };

/* A message as received. The body is the request number, with its top bit set, followed by the content. */
struct relay_message {
    enum relay_way way;
    unsigned connection; /* counted from 1 */
    size_t len;
    uint8_t *body;
};

/* How often each fault happens, per thousand messages. */
struct relay_plan {
    unsigned flip;        /* flips a bit of the body, which includes the request number */
    unsigned break_frame; /* flips a bit of nanomsg's frame header */
    unsigned lose, twice;
    unsigned late;     /* delays by up to 100 ms, so that other messages overtake */
    unsigned misplace; /* sends an answer under another request's number first, then under its own */
    /* Optional. Sees each message first, on the relay's thread. It may change the message in place, send others
     * with relay_say(), or return false to drop it. */
    bool (*hook)(void *ctx, struct relay *r, struct relay_message *m);
    void *ctx;
};

/* Starts a relay, or ends the program if it cannot. The addresses have the forms given in sp.h. */
struct relay *relay_new(const char *listen, const char *target);
/* Ends the thread and every connection. */
void relay_free(struct relay *r);
/* Returns the address that the relay listens on. */
const char *relay_address(const struct relay *r);
/* Replaces the plan. With NULL, all messages pass unchanged. */
void relay_plan(struct relay *r, const struct relay_plan *plan);
/* Counts the messages that the relay has interfered with. */
size_t relay_disturbed(struct relay *r);

/* Discards the previous recording, and starts recording messages up to a limit. */
void relay_record(struct relay *r);
/* Stops recording and returns the messages. They are valid until relay_record() or relay_free(). */
const struct relay_message *relay_recorded(struct relay *r, size_t *n);

/* Injects a message into a connection. Returns false if the connection is closed. */
bool relay_send(struct relay *r, unsigned connection, enum relay_way way, const void *body, size_t len);
/* Like relay_send(), for use inside a hook. */
bool relay_say(struct relay *r, unsigned connection, enum relay_way way, const void *body, size_t len);
/* Returns the number of the newest open connection, or 0 if there is none. */
unsigned relay_connection(struct relay *r);
/* Closes all connections, so that the callers must reconnect. */
void relay_cut(struct relay *r);

#endif
