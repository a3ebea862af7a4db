/* secured: servers that the agent reaches as in production: by name, with verified TLS and with a password.
 * Each is behind a proxy, and has a certificate for *.db.test from the authority "ca". */
#ifndef ASSENT_TESTS_SECURED_H
#define ASSENT_TESTS_SECURED_H

#include "tests/lib/kits/kit.h"
#include "tests/lib/proxies/tcp_proxy.h"
#include "tests/lib/world/names.h"

enum secured_kind { SECURED_POSTGRESQL, SECURED_MARIADB, SECURED_REDIS, SECURED_MYSQL };

enum { SECURED_FLAG_SIZE = 4 * WORLD_PATH_SIZE };

struct secured {
    enum secured_kind kind;
    struct world *world;
    struct world_server *server;
    struct tcp_proxy *proxy;
};

/* Calls names_open(), and ends the program if that fails. An unanswered look-up then takes 150 s, which is far
 * beyond the tests' patience. */
void secured_open_names(void);
/* Makes these names, separated by spaces, stand for 127.0.0.1, in place of the earlier ones. */
void secured_set_names(const char *names);
/* Opens a kit that has only a coordinator, the certificates and the password file. */
void secured_open_kit(struct kit *k, const char *name);
void secured_open(struct secured *s, struct world *w, const char *name, enum secured_kind kind);
/* Frees the proxy, if there is one. The server ends with its world. */
void secured_close(struct secured *s);
/* Writes the agent's flag for a resource on this server to `out`, and returns it. `place` has settings such as
 * "host=a.db.test". The port is the proxy's, unless they name another. */
const char *secured_flag(const struct secured *s, const char *resource, const char *place,
                         char out[SECURED_FLAG_SIZE]);

#endif
