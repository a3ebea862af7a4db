/* monitored: daemons of a world that have an HTTP endpoint, and a client that sends exactly the given bytes. */
#ifndef ASSENT_MONITORED_H
#define ASSENT_MONITORED_H

#include "tests/lib/world/world.h"

#define MONITORED_TOKEN "0123456789abcdef-token"

struct monitored {
    struct world *world;
    struct world_process *process;
    unsigned port;
    unsigned source; /* requests come from 127.0.0.1 plus this */
    char listen[32], token_file[WORLD_PATH_SIZE];
};

/* The flags for a daemon, after monitored_init(). */
#define MONITORED_FLAGS(m) "--http_listen", (m)->listen, "--http_token_file", (m)->token_file

/* Three coordinators, and one agent for the PostgreSQL server bank_a. */
struct monitored_group {
    struct world *world;
    struct monitored node[4]; /* by node id */
    struct monitored agent;
    struct world_server *bank;
};

/* Chooses a port on the loopback address, and writes the token file. */
void monitored_init(struct monitored *m, struct world *w);
/* Returns when the agent serves the bank. */
void monitored_group_open(struct monitored_group *g, const struct world_options *options);
struct monitored *monitored_leader(struct monitored_group *g);

/* Connects and sends the text. Returns the socket, or -1. */
int monitored_send(const struct monitored *m, const char *text);
/* Reads until the server closes the connection, then closes it too. Returns the answer with its headers, or "".
 * It is valid until the next answer. */
const char *monitored_receive(const struct monitored *m, int fd);
/* Sends a GET with the token, and returns the answer as monitored_receive() does. */
const char *monitored_get(const struct monitored *m, const char *path);
/* Waits until the answer contains the text. */
void monitored_await(const struct monitored *m, const char *path, const char *text);
/* The value of a series, written with its labels as in /metrics; NAN if it is absent. */
double monitored_value(const struct monitored *m, const char *series);
/* Waits until the value of the series lies in this range. */
void monitored_await_value(const struct monitored *m, const char *series, double low, double high);

#endif
