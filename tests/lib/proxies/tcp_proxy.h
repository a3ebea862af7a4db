/* tcp_proxy: forwards bytes between two ports of 127.0.0.1, on a thread of the test. It can delay them, limit
 * their rate, hold them back, or break the connections. To interfere with whole messages, use message_proxy.h.
 */
#ifndef ASSENT_TESTS_TCP_PROXY_H
#define ASSENT_TESTS_TCP_PROXY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

struct tcp_proxy;

struct tcp_proxy_options {
    unsigned port; /* to listen on; 0 picks a free one */
    unsigned target_port;
    unsigned bytes_per_second; /* for each direction of each connection; 0 means no limit */
    /* The delay in each direction, or NULL. The caller may change the value at any time, and must keep it until
     * tcp_proxy_free(). */
    const atomic_uint *delay_ms;
    bool has_second_address; /* listens on 127.0.0.2 instead */
    /* Optional. Sees each read from a client before the target does, on the proxy's thread. `begins_request` is
     * false if the client was also the last to send on this connection. */
    void (*watch)(void *ctx, const char *bytes, size_t n, bool begins_request);
    void *ctx;
};

/* Starts a proxy, or ends the program if it cannot. */
struct tcp_proxy *tcp_proxy_new(const struct tcp_proxy_options *options);
/* Ends the thread and every connection. */
void tcp_proxy_free(struct tcp_proxy *p);
/* Returns the port that the proxy listens on. */
unsigned tcp_proxy_port(const struct tcp_proxy *p);
/* Sends new connections to another port. Open ones stay as they are. */
void tcp_proxy_redirect(struct tcp_proxy *p, unsigned target_port);
/* Counts the connections accepted so far. */
unsigned tcp_proxy_connections(const struct tcp_proxy *p);
/* Counts those that neither side has closed yet. */
unsigned tcp_proxy_open_connections(const struct tcp_proxy *p);

/* Closes all connections when these bytes appear in either direction, and does not deliver them. New
 * connections then fail until tcp_proxy_mend(). The bytes must arrive within one read, as they do if client and
 * server alternate. The caller keeps them until the break. */
void tcp_proxy_break_at(struct tcp_proxy *p, const void *bytes, size_t n);
bool tcp_proxy_is_broken(const struct tcp_proxy *p);
void tcp_proxy_mend(struct tcp_proxy *p);

/* A flight is all that one side sends until the other side sends. So if a single connection is in use and idle,
 * flight 1 is the next request and flight 2 is its answer.
 *
 * Stops all forwarding just before the nth flight from now, or never if `n` is 0. A flight that is being held
 * passes, and does not count. */
void tcp_proxy_hold_at(struct tcp_proxy *p, unsigned n);
bool tcp_proxy_is_holding(const struct tcp_proxy *p);
/* Delivers only the first half of the nth flight's first read, and keeps the connection open. 0 means never. */
void tcp_proxy_halve_at(struct tcp_proxy *p, unsigned n);
/* Closes all connections, and discards a flight that is being held. New connections work. */
void tcp_proxy_cut(struct tcp_proxy *p);

/* Makes the target seem frozen: bytes and closes stay in the sockets until tcp_proxy_thaw(). Open connections
 * freeze at once, and each new one after `free_flights` flights; UINT_MAX spares the new ones. */
void tcp_proxy_freeze(struct tcp_proxy *p, unsigned free_flights);
void tcp_proxy_thaw(struct tcp_proxy *p);
/* Returns whether this frozen connection has undelivered bytes, and its client has not closed it. Connections
 * are numbered from 1 to tcp_proxy_connections(). */
bool tcp_proxy_is_stalled(struct tcp_proxy *p, unsigned number);
/* Counts the frozen connections that their clients have closed. */
unsigned tcp_proxy_abandoned_connections(struct tcp_proxy *p);

#endif
