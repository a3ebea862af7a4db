/* world_internal: internal declarations that the world's files share. The interface is world.h. */
#ifndef ASSENT_WORLD_INTERNAL_H
#define ASSENT_WORLD_INTERNAL_H

#include <sys/types.h>

#include "tests/lib/world/world.h"
#include "tests/lib/world/world_net.h"

enum {
    WORLD_SERVER_LIMIT = 16,
    WORLD_NODE_LIMIT = 9,
    WORLD_HOST_LIMIT = 16,
    WORLD_PROCESS_LIMIT = 256,
    WORLD_NAME_SIZE = 64,
    WORLD_ARG_LIMIT = 64,
    WORLD_SECURITY_LIMIT = 4, /* identities that one test can use with world_security() */
};

/* The running program. */
#define WORLD_SELF "/proc/self/exe"

struct world_host {
    struct world *world;
    int namespace;          /* descriptor of the network namespace */
    unsigned number, ports; /* for the option `named`: the number in its name, and how many ports are taken */
    char address[WORLD_NAME_SIZE];
};

struct world_process {
    struct world *world;
    struct world_host *host; /* NULL in the hub, or without a private network */
    char name[WORLD_NAME_SIZE];
    char *argv[WORLD_ARG_LIMIT + 1]; /* owned */
    char log[WORLD_PATH_SIZE];
    long log_from; /* length of the log at the last start */
    pid_t pid;     /* 0 before the start and after the process is reaped */
    int status;    /* of waitpid(), when it has ended */
    bool as_server_user;
    bool is_agent;
    bool armed; /* started with an extra variable, such as a crash point */
    bool has_pipe;
    bool has_input; /* `pipe` is a socket, which also writes to its standard input */
    int pipe;       /* reads its standard output if has_pipe; -1 when closed */
    int end_signal; /* the signal it gets when the test dies */
    char heard[WORLD_LINE_SIZE];
    size_t n_heard;
    struct world_watch *watch; /* NULL unless its system calls are intercepted */
};

struct world_security;
struct world_server;

/* The operations that differ between the kinds of servers. Redis has no template and no SQL. */
struct world_engine {
    const char *kind;                                     /* the name in the agent's settings */
    const struct mariadb_dialect *dialect;                /* only for MariaDB and MySQL */
    int stop_signal;                                      /* for a fast shutdown */
    void (*make_data)(struct world *w, const char *path); /* creates a fresh data directory */
    void (*renew)(struct world *w, const char *data);     /* gives a copy its own identity; may be NULL */
    void (*define_process)(struct world_server *s, const struct world_server_options *o);
    void (*set_up)(struct world_server *s); /* creates users, database and accounts */
    bool (*accepts)(const struct world_server *s);
    void (*kill)(struct world_server *s);
    void (*end)(struct world_server *s); /* stops the server, by force if necessary */
    void (*conninfo)(const struct world_server *s, const char *user, char out[WORLD_PATH_SIZE]);
    /* Runs SQL as superuser in bank. Returns the first value, which the caller frees, or NULL if there is
     * none. */
    char *(*ask)(struct world_server *s, const char *sql);
    long long (*prepared)(struct world_server *s);
    const char *series_sql; /* SQL that yields the rows i = 1 to %d */
};

extern const struct world_engine world_postgresql, world_mariadb, world_mysql, world_redis;

/* Gives a PostgreSQL data directory a new system identifier. The server must be shut down. */
void world_identity_renew(struct world *w, const char *data);
/* Like world_identity_renew(), with this identifier. */
void world_identity_set(struct world *w, const char *data, uint64_t system);

struct world_server {
    struct world *world;
    const struct world_engine *engine;
    struct world_host *host; /* NULL in the hub, or without a private network */
    char name[WORLD_NAME_SIZE];
    char data[WORLD_PATH_SIZE];
    unsigned port;
    char resource[WORLD_PATH_SIZE]; /* from world_redis_resource(), or "" */
    struct world_process *process;
};

struct world {
    struct world_options options;
    struct world *next; /* in the list of open worlds */
    pid_t owner;        /* the process that created the world */
    char dir[WORLD_PATH_SIZE];
    char build[WORLD_PATH_SIZE];
    char client[WORLD_PATH_SIZE];     /* the program for clients; "" for the running one */
    char pg_bin[WORLD_PATH_SIZE];     /* directory of PostgreSQL's server programs; "" until needed */
    char pg_clients[WORLD_PATH_SIZE]; /* directory of PostgreSQL's client programs */
    uid_t server_uid;                 /* 0 if servers run as the current user */
    gid_t server_gid;
    int ports; /* the socket that reserves this world's block of ports */
    unsigned next_port, ports_end;
    char address[WORLD_NAME_SIZE]; /* IP address of the database servers and the test */
    int hub;                       /* descriptor of the hub's network namespace, or -1 */
    struct world_host *hosts[WORLD_HOST_LIMIT], *client_host, *daemon_host;
    char coordinators[WORLD_PATH_SIZE];
    char node_peers[WORLD_NODE_LIMIT + 1][WORLD_NAME_SIZE]; /* by node id */
    char node_addresses[WORLD_NODE_LIMIT + 1][WORLD_NAME_SIZE];
    struct world_server *servers[WORLD_SERVER_LIMIT];
    struct world_process *processes[WORLD_PROCESS_LIMIT];
    size_t n_servers, n_processes, n_hosts;
    bool disks[WORLD_NODE_LIMIT + 1];                       /* which nodes have a mounted disk */
    struct message_proxy *proxies[WORLD_NODE_LIMIT + 1][2]; /* by node id; [0] for clients, [1] for peers */
    struct world_security *securities[WORLD_SECURITY_LIMIT];
    size_t n_securities;
};

/* Creates all keys, and gives the running program the client's identity. */
void world_keys_open(struct world *w);
void world_keys_close(struct world *w);
/* Appends the flags that give a daemon the identity `who`. Returns the new length of `argv`. */
size_t world_keys_flags(const struct world *w, const char *who, const char **argv, size_t n);
/* Sets the identity for `program` in a child's environment, between fork and exec. */
void world_keys_enter(const struct world *w, const char *program);

/* Like world_process_new(), but appends the arguments in `more`, which may be NULL. */
struct world_process *world_process_make(struct world *w, const char *name, const char *const *argv,
                                         const char *const *more);
void world_process_release(struct world_process *p);
/* Sets an environment variable between fork and exec, without allocating. */
void world_child_setenv(const char *name, const char *value);
/* Executes the program, under the checker in ASSENT_UNDER if that applies. Does not return. */
void world_exec(const struct world *w, char *const *argv);
/* Makes the database servers' user the owner of this file or directory. */
void world_server_give(struct world *w, const char *path);
/* Creates an empty directory owned by the database servers' user. */
void world_server_directory(struct world *w, const char *path);
/* The data directory that every server of this engine begins with, with users, database and accounts. */
void world_template(struct world *w, const struct world_engine *engine, char path[WORLD_PATH_SIZE]);
/* Defines a server without a data directory. The caller must create s->data before starting it. */
struct world_server *world_server_make(struct world *w, const char *name,
                                       const struct world_server_options *options);
/* Like world_server_make(), with this engine. */
struct world_server *world_server_define(struct world *w, const char *name, const struct world_engine *engine,
                                         const struct world_server_options *options);
/* Starts intercepting the child's system calls, between fork and exec. Exits on failure. */
void world_watch_child(const struct world_watch *watch);
/* The parent calls world_watch_prepare() before the fork, and world_watch_begin() after it. */
void world_watch_prepare(struct world_watch *watch);
void world_watch_begin(struct world_watch *watch);
/* Call this when the watched process has ended. */
void world_watch_end(struct world_watch *watch);
void world_watch_free(struct world_watch *watch);
/* Ends every man in the middle. */
void world_proxies_release(struct world *w);
/* Unmounts every node's disk. */
void world_disks_release(struct world *w);
/* Shuts the server down, by force if necessary, and frees it. */
void world_server_release(struct world_server *s);
/* Moves this process into a private network permanently. Call it before starting threads. */
void world_net_open(struct world *w);
void world_net_close(struct world *w);
/* Moves a child into the host's network namespace, between fork and exec. */
void world_host_enter(const struct world_host *h);

#endif
