/* http: the read-only HTTP endpoint of a daemon.
 *
 * libmicrohttpd's own thread reads and writes the sockets, and refuses what the guard does not allow. Only
 * the routes run on the daemon's loop, one at a time and with a pause in between. So neither a slow reader nor
 * a flood of requests holds up a commit. Call all functions on the loop.
 *
 * /healthz and /readyz need no token. Without it, a client gets the status of the route's answer, but not its
 * body.
 *
 * A coordinator's status page, at "/" and below "/api/", shows queries with their values. So it always needs
 * the token, and is refused to other machines without TLS.
 */
#ifndef ASSENT_DAEMON_HTTP_H
#define ASSENT_DAEMON_HTTP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "libtx/shared/net/address.h"
#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/err.h"

enum {
    HTTP_CONNECTION_LIMIT = 64,
    HTTP_PER_ADDRESS_LIMIT = 32,   /* connections from one IP address */
    HTTP_REQUEST_LIMIT = 16 << 10, /* bytes of a request with its headers */
    HTTP_PATH_LIMIT = 255,
    HTTP_ROUTE_LIMIT = 16,
    HTTP_TIMEOUT_MS = 10000, /* applies separately to receiving, handling and answering a request */
};

struct http;

/* The settings whose names begin with http_. Each text may be NULL. */
struct http_settings {
    char *listen, *token_file, *hosts, *tls_cert, *tls_key;
    bool public_metrics, insecure_page;
    bool has_page; /* no setting: the daemon serves the status page */
};

/* The rows for the HTTP settings in a daemon's table of struct conf_key. */
/* clang-format off */
#define HTTP_CONF_KEYS(settings) \
    {"http_listen", CONF_STRING, &(settings).listen, NULL, "IP:PORT", \
     "address to serve metrics and health checks on, over HTTP [off]", 0, 0, NULL}, \
    {"http_token_file", CONF_STRING, &(settings).token_file, NULL, "FILE", \
     "file with the token for HTTP requests other than probes; only metrics on loopback work without it", 0, 0, NULL}, \
    {"http_public_metrics", CONF_BOOL, &(settings).public_metrics, "false", "BOOL", \
     "serve /metrics without the token", 0, 0, NULL}, \
    {"http_hosts", CONF_STRING, &(settings).hosts, NULL, "NAME[,NAME]", \
     "host names that HTTP requests may use, besides localhost and IP addresses", 0, 0, NULL}, \
    {"http_tls_cert", CONF_STRING, &(settings).tls_cert, NULL, "FILE", \
     "certificate chain in PEM format; with http_tls_key, the endpoint uses HTTPS", 0, 0, NULL}, \
    {"http_tls_key", CONF_STRING, &(settings).tls_key, NULL, "FILE", \
     "private key of http_tls_cert, in PEM format and without a passphrase", 0, 0, NULL}
/* clang-format on */

struct http_request {
    struct http *http;
    uint64_t id; /* identifies the request in http_answer(); never 0 */
    /* The decoded rest of the path after the route's prefix. It may contain any bytes, and is valid until the
     * route returns. */
    const char *rest;
};

struct http_response {
    unsigned status;
    const char *type;   /* Content-Type; NULL: plain text */
    const char *policy; /* Content-Security-Policy; NULL: the browser may load and run nothing */
    const void *body;
    size_t len;
};

/* Handles a request. It must call http_answer(), at once or in a later turn of the loop. */
typedef void (*http_route_cb)(void *arg, const struct http_request *request);

/* Listens and serves /healthz. Without `listen` it succeeds with *out NULL. Borrows the settings. TX_EINVAL: a
 * setting is wrong, the message names it; TX_EREFUSED: the token is missing, or it or the key is not private;
 * TX_EIO; TX_ENOMEM.
 */
int http_open(struct http **out, uv_loop_t *loop, const struct http_settings *settings, struct tx_error *e);
/* Reads the settings and their files as http_open() does, but does not listen. */
int http_check(const struct http_settings *settings, struct tx_error *e);
/* Serves GET and HEAD for `path`, which is borrowed. A final '*' matches any suffix. */
void http_route(struct http *h, const char *path, http_route_cb serve, void *arg);
/* Copies the answer and sends it. Does nothing if the request has been answered or has timed out. */
void http_answer(struct http *h, uint64_t request_id, const struct http_response *answer);
void http_answer_text(const struct http_request *request, unsigned status, const char *text);
/* Ends all connections, and frees `h` in a later turn of the loop. Accepts NULL. */
void http_close(struct http *h);

/* Where the HTTP endpoint listens, and who may use it. A guard never changes after it is loaded, so
 * any thread may read it. */

enum { HTTP_TOKEN_MIN = 16, HTTP_TOKEN_LIMIT = 1024 };

struct http_guard {
    union socket_address address;
    const char *hosts;
    bool has_token, has_public_metrics, has_page;
    bool has_remote_page; /* other machines may read the status page */
    uint8_t token_hash[32];
};

/* Checks the settings and reads the token. Borrows `hosts`. Errors as for http_open(). */
int http_guard_load(struct http_guard *g, const struct http_settings *settings, struct tx_error *e);
/* Returns whether a Host header names this endpoint. A web site can point its own name at our address (DNS
 * rebinding), but it cannot make a browser send an IP address or `localhost` for that name. The port is
 * ignored, because tunnels change it. */
bool http_guard_knows_host(const struct http_guard *g, const char *header);
/* Returns why the caller must not get this path of the status page, whatever token it has, as a line of text.
 * Otherwise returns NULL. */
const char *http_guard_page_refusal(const struct http_guard *g, const char *path,
                                    const union socket_address *caller);
/* Checks a request's token in constant time. `token` is NULL if the request has none. */
bool http_guard_admits(const struct http_guard *g, const char *token);

#endif
