/* world_redis: Redis servers for a world. ASSENT_REDIS=DIR selects DIR/bin/valkey-server or
 * DIR/bin/redis-server in place of the installed one.
 *
 * Such a server is a struct world_server. world.h's functions start, stop and kill it, count its prepared
 * branches and give it to an agent. It takes no SQL. */
#ifndef ASSENT_WORLD_REDIS_H
#define ASSENT_WORLD_REDIS_H

#include <hiredis/hiredis.h>

#include "tests/lib/world/world.h"

/* Makes a server and starts it. It forces its log, and listens on a port and a socket of its own. `settings`
 * are further lines of its configuration file, such as "appendfsync no" or "user agent on >secret ~* +@all",
 * or NULL. The test has a user of its own, so the settings may restrict the default user. */
struct world_server *world_redis_new(struct world *w, const char *name, const char *const *settings);
/* Makes a replica, and waits until it has the primary's data. A restart makes it a primary. */
struct world_server *world_redis_replica(struct world *w, const char *name, struct world_server *primary);
void world_redis_signal(struct world_server *s, int signal);
/* Adds a line to the configuration file, for the next start. */
void world_redis_configure(struct world_server *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Replaces the resource's settings, "host=127.0.0.1 port=…", for the agents that are defined from now on. */
void world_redis_resource(struct world_server *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Gives the resource an empty scripts_file, in the same way. Writes its path to `out` and returns it. */
const char *world_redis_scripts_file(struct world_server *s, char out[WORLD_PATH_SIZE]);
/* Appends a script's digest to that file. */
void world_redis_allow(struct world_server *s, const char *source);
/* Writes the path of the server's socket to `out` and returns it. */
const char *world_redis_socket(const struct world_server *s, char out[WORLD_PATH_SIZE]);

/* Connects as the test's user, who may do anything. Returns NULL on failure. Close with redisFree(). It is
 * thread-safe. */
redisContext *world_redis_connect(unsigned port);

/* These send one command on a new connection. `format` is that of redisCommand(): spaces separate the
 * arguments, %s is one argument, and %b takes a pointer and a size_t. */

/* Returns the reply, which may be an error. Free it with freeReplyObject(). */
redisReply *world_redis_reply(struct world_server *s, const char *format, ...);
/* Fails on an error. */
void world_redis_do(struct world_server *s, const char *format, ...);
/* Returns the reply as text: "" for nil, and an array's elements separated by spaces. The caller frees it. */
char *world_redis_text(struct world_server *s, const char *format, ...);
long long world_redis_number(struct world_server *s, const char *format, ...);
/* Whether the reply's text contains `part`. */
bool world_redis_says(struct world_server *s, const char *command, const char *part);

/* Starts a Sentinel that monitors this primary as "queue", with a quorum of 1. `settings` may be NULL. */
struct world_server *world_sentinel_new(struct world *w, const char *name, const char *host, unsigned port,
                                        const char *const *settings);
/* Begins a planned failover. Returns false while the Sentinel knows no suitable replica. */
bool world_sentinel_fail_over(struct world_server *s);

#endif
