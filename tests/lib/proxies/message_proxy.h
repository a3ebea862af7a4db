/* message_proxy: a man in the middle between a daemon and the programs that connect to it, on a thread of the
 * test. It can record, corrupt, drop, duplicate, delay and inject whole messages. It has no keys, so a message
 * is a record of TLS, or in an insecure world one of nanomsg's frames. TLS ends a connection at the first
 * disturbed record, so only an insecure world shows how the protocol bears lost or reordered messages. For
 * delays, limited rates and broken connections, use tcp_proxy.h. */
#ifndef ASSENT_TESTS_MESSAGE_PROXY_H
#define ASSENT_TESTS_MESSAGE_PROXY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct message_proxy;

enum proxy_direction { PROXY_TO_SERVER, PROXY_TO_INITIATOR };

/* The header of a record: its type, the version, and in two bytes the length of the rest. */
enum { PROXY_RECORD_HEADER = 5 };

/* A message as received, with the header of its record or frame. */
struct proxied_message {
    enum proxy_direction way;
    unsigned connection; /* counted from 1 */
    size_t len;
    uint8_t *body;
};

/* How often each fault happens, per thousand messages. */
struct message_faults {
    unsigned flip;        /* flips any bit */
    unsigned break_frame; /* flips a bit of the length in the header */
    unsigned lose, twice;
    unsigned late; /* delays by up to 100 ms, so that other messages overtake */
    /* Optional. Sees each message first, on the proxy's thread. It may change the message in place, send others
     * with message_proxy_send_in_hook(), or return false to drop it. */
    bool (*hook)(void *ctx, struct message_proxy *p, struct proxied_message *m);
    void *ctx;
};

/* Starts a proxy, or ends the program if it cannot. The addresses have the forms given in sp.h. */
struct message_proxy *message_proxy_new(const char *listen, const char *target);
/* Ends the thread and every connection. */
void message_proxy_free(struct message_proxy *p);
/* Returns the address that the proxy listens on. */
const char *message_proxy_address(const struct message_proxy *p);
/* Sets the faults. With NULL, all messages pass unchanged. */
void message_proxy_set_faults(struct message_proxy *p, const struct message_faults *faults);
/* Counts the messages that the proxy has interfered with. */
size_t message_proxy_disturbed(struct message_proxy *p);

/* Discards the previous recording, and starts recording messages up to a limit. */
void message_proxy_record(struct message_proxy *p);
/* Stops recording and returns the messages. They are valid until message_proxy_record() or
 * message_proxy_free(). */
const struct proxied_message *message_proxy_recorded(struct message_proxy *p, size_t *n);

/* Injects these bytes between two messages of a connection. Returns false if the connection is closed. */
bool message_proxy_send(struct message_proxy *p, unsigned connection, enum proxy_direction way,
                        const void *body, size_t len);
/* Like message_proxy_send(), for use inside a hook. */
bool message_proxy_send_in_hook(struct message_proxy *p, unsigned connection, enum proxy_direction way,
                                const void *body, size_t len);
bool message_proxy_is_open(struct message_proxy *p, unsigned connection);
/* Returns the number of the newest open connection, or 0 if there is none. */
unsigned message_proxy_connection(struct message_proxy *p);
/* Closes all connections, so that their initiators must reconnect. */
void message_proxy_cut(struct message_proxy *p);

#endif
