/* http_guard: where the HTTP endpoint listens, and who may use it. A guard never changes after it is loaded, so
 * any thread may read it. */
#ifndef ASSENT_HTTP_GUARD_H
#define ASSENT_HTTP_GUARD_H

#include <stdbool.h>

#include "libtx/shared/daemon/http.h"
#include "libtx/shared/net/address.h"

enum { HTTP_TOKEN_MIN = 16, HTTP_TOKEN_LIMIT = 1024 };

struct http_guard {
    union socket_address address;
    const char *hosts;
    bool has_token;
    uint8_t token_hash[32];
};

/* Checks the settings and reads the token. Borrows `hosts`. Errors as for http_open(). */
int http_guard_load(struct http_guard *g, const struct http_settings *settings, struct tx_error *e);
/* Returns whether a Host header names this endpoint. A web site can point its own name at our address (DNS
 * rebinding), but it cannot make a browser send an IP address or `localhost` for that name. The port is
 * ignored, because tunnels change it. */
bool http_guard_knows_host(const struct http_guard *g, const char *header);
/* Checks a request's token in constant time. `token` is NULL if the request has none. */
bool http_guard_admits(const struct http_guard *g, const char *token);

#endif
