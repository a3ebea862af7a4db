/* world: a small, real installation for tests: database servers, coordinators, agents, clients and txadmin. It
 * lives in one temporary directory, and its processes die with the test.
 *
 * A function that fails calls world_fail(), so callers need not check for errors. Only world_now_ms() and
 * world_server_connect() are thread-safe. Start processes from the main thread, because they die with the
 * thread that started them. */
#ifndef ASSENT_WORLD_H
#define ASSENT_WORLD_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/db/mariadb_dialect.h"

enum { WORLD_PATH_SIZE = 512, WORLD_LINE_SIZE = 1024 };

/* A NULL-terminated list of arguments, in place: world_admin(w, WORLD_ARGS("show", id)). */
#define WORLD_ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct world;         /* the directory and everything in it */
struct world_process; /* a program that can be started, killed and started again; owned by its world */
struct world_server;  /* a database server; owned by its world */
struct world_host;    /* a machine; see world_net.h */
struct channel_security;
struct identity;
struct message_proxy;

/* The world (world.c) */

struct world_options {
    const char *name; /* part of the directory's name */
    bool no_fsync;    /* MariaDB forces no writes: faster, and a test may still kill -9 it */
    bool network;     /* gives the world a private network; see world_net.h */
    bool insecure;    /* turns encryption off; otherwise every program has a key */
    bool disorder;    /* with `insecure`: proxies delay, duplicate, drop and reorder the nodes' messages */
    bool proxies;     /* puts a proxy at both addresses of each node; see message_proxy.h */
    /* The handler for world_fail(), which must not return. The default prints the message and the end of each
     * log to standard error, and exits with 1. */
    void (*fail)(const char *message);
    /* The host that daemons listen on, such as "[::1]". NULL means 127.0.0.1. Cannot be combined with
     * `network`. */
    const char *host;
    /* With `network`: daemons advertise the names host1.test and up, in the order of their creation, and all
     * use the same ports, as pods do. The test must define the names; see names.h. */
    bool named;
};

/* Makes the directory, ${TMPDIR:-/tmp}/assent-<name>-XXXXXX. */
struct world *world_new(const struct world_options *options);
/* Ends every process and removes the directory. After a failure it prints the end of each log, and keeps the
 * directory if ASSENT_KEEP is set. If a log has a sanitizer's report, it prints that log and returns false. */
bool world_free(struct world *w, bool failed);
/* Frees every world that is still open, in the same way. */
bool world_free_all(bool failed);

const char *world_dir(const struct world *w);
/* Writes the path of a built program, such as "txcoordd", to `out` and returns it. The build tree is
 * $ASSENT_BUILD, or else the one that contains the running program. */
const char *world_program(const struct world *w, const char *name, char out[WORLD_PATH_SIZE]);
/* Returns a free TCP port on the loopback address, a different one each time. Connections of an earlier test
 * may linger on it, so binding it takes SO_REUSEADDR. */
unsigned world_port(struct world *w);
/* Returns a socket that listens on a port from world_port(). */
int world_listen(struct world *w, unsigned port, int backlog);
_Noreturn void world_fail(struct world *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

uint64_t world_now_ms(void); /* monotonic */
void world_sleep_ms(unsigned ms);
/* Polls `holds` until it returns true. Returns false on a timeout. */
bool world_wait(unsigned timeout_ms, bool (*holds)(void *arg), void *arg);

/* Keys (world_keys.c) */

bool world_is_insecure(const struct world *w);
/* Returns the path of an identity's key file. `who` is "client", "agent" (for all resources), "service" (agent
 * and client), "operator", "observer" or "node_0" to "node_9"; node_0 is a single coordinator. The test and its
 * children get "client" through their environment, except txadmin ("operator") and the example service. */
const char *world_identity(const struct world *w, const char *who, char out[WORLD_PATH_SIZE]);
void world_identity_load(struct world *w, const char *who, struct identity *out);
const char *world_keys(const struct world *w, char out[WORLD_PATH_SIZE]);
/* Writes a keys file as node `id` would get it at installation: without the later nodes, which have higher ids.
 * Returns its path in `out`. */
const char *world_node_keys(struct world *w, unsigned id, char out[WORLD_PATH_SIZE]);
/* Writes the public key of `who` to `text` (KEY_TEXT_SIZE bytes) and returns it. */
const char *world_public_key(struct world *w, const char *who, char *text);
/* Creates a key pair that nobody trusts yet, in <dir>/<who>.key. Writes its public key to `text` (KEY_TEXT_SIZE
 * bytes). */
void world_identity_make(struct world *w, const char *who, char *text);
/* Returns the security settings for a channel that the test opens as `who`, or NULL in an insecure world. The
 * world owns them. */
const struct channel_security *world_security(struct world *w, const char *who);
/* Like world_security(), for a client process. The identity comes from its environment. */
const struct channel_security *world_client_security(void);

/* Processes (world_process.c) */

/* Defines a process without starting it. argv[0] is a path. Every run appends its output to <dir>/<name>.log.
 * ASSENT_COORDINATORS is set for it once the world has a coordinator.
 *
 * With ASSENT_UNDER="valgrind -q …", daemons and clients run under that checker. Any report from it makes
 * world_free() fail. */
struct world_process *world_process_new(struct world *w, const char *name, const char *const *argv);
/* Makes the process run this program from its next start on. */
void world_process_set_program(struct world_process *p, const char *path);
/* `env` is an extra environment variable, such as "ASSENT_CRASH=agent.prepared=kill", or NULL. */
void world_process_start(struct world_process *p, const char *env);
/* Waits until the process has logged event=ready. If it is a single coordinator without data, first runs
 * txadmin node init, as its log advises. */
void world_process_await_ready(struct world_process *p);
/* Starts the process, and calls world_process_await_ready(). */
void world_process_start_ready(struct world_process *p, const char *env);
/* Waits until the process has logged `text` since its last start. */
void world_process_await(struct world_process *p, const char *text, unsigned timeout_ms);
bool world_process_logged(const struct world_process *p, const char *text);
unsigned world_process_count_logged(const struct world_process *p, const char *text);
unsigned world_process_log_lines(const struct world_process *p); /* since its last start */
long world_process_peak_kib(const struct world_process *p);      /* peak memory while running; 0 if unknown */
bool world_process_running(struct world_process *p);
bool world_process_stopped(struct world_process *p); /* by SIGSTOP */
void world_process_signal(struct world_process *p, int signal);
/* Sets the running process's limit of open files. Open descriptors stay open. 0 restores the maximum. */
void world_process_limit_files(struct world_process *p, unsigned files);
/* Waits for the process to end. Returns its exit code, or the negated number of the signal that killed it. */
int world_process_wait(struct world_process *p, unsigned timeout_ms);
int world_process_stop(struct world_process *p);  /* sends SIGTERM, waits, returns the exit code */
void world_process_kill(struct world_process *p); /* if it is running, sends SIGKILL and waits */
int world_process_pid(struct world_process *p);   /* 0 if it is not running */
const char *world_process_name(const struct world_process *p);

/* Returns everything the process has logged since its last start. The caller frees it. */
char *world_process_output(const struct world_process *p);

/* The result of world_run(), which runs a program and waits up to a minute for it to exit. */
struct world_output {
    int code;           /* as returned by world_process_wait() */
    char *text, *error; /* standard output and standard error; NUL-terminated, owned */
};
struct world_output world_run(struct world *w, const char *const *argv);
void world_output_release(struct world_output *o);

/* The product's programs (world_assent.c) */

/* Defines a single coordinator without starting it. It gets its own port and keeps its data in
 * <dir>/<name>.data. `flags` are appended to the default ones, and may be NULL. */
struct world_process *world_coordinator_new(struct world *w, const char *name, const char *const *flags);
/* Defines "node_<id>", a coordinator for a group. With an empty data directory it waits for world_node_begin(),
 * or to be added at the address world_node_peer(). If `listed` is set, ASSENT_COORDINATORS includes it. */
struct world_process *world_node_new(struct world *w, unsigned id, bool listed, const char *const *flags);
const char *world_node_peer(const struct world *w, unsigned id);
/* Creates a group on the waiting coordinator at this address. */
void world_node_init(struct world *w, const char *address);
/* Starts the node as the first member of a new group, and waits until it is ready. */
void world_node_begin(struct world *w, struct world_process *node, unsigned id);
/* Starts a stopped node from this backup, with an empty data directory, and waits until it is ready. Later
 * starts are ordinary ones. */
void world_node_restore(struct world *w, struct world_process *node, unsigned id, const char *file);
/* Starts the node, adds it to the existing group, and waits until it is ready. */
void world_node_add(struct world *w, struct world_process *node, unsigned id);
/* Returns the leader's id if `nodes` nodes are up and none is catching up, otherwise 0. */
unsigned world_group_leader(struct world *w, unsigned nodes);
/* Returns the proxy between a node and its clients and agents, or its peers. NULL if the options ask for
 * none. */
struct message_proxy *world_proxy(const struct world *w, unsigned id, bool peers);
/* Returns the node's address for clients. */
const char *world_node_address(const struct world *w, unsigned id);
/* Empties the data directory of a node that does not run. */
void world_node_wipe(struct world *w, unsigned id);
/* Writes the path of the node's data directory to `out` and returns it. */
const char *world_node_data(const struct world *w, unsigned id, char out[WORLD_PATH_SIZE]);
/* Returns the value for ASSENT_COORDINATORS: the addresses of the first coordinator and of all listed nodes. */
const char *world_coordinators(const struct world *w);
/* Defines an agent for `n` servers without starting it. Each resource is named after its server. */
struct world_process *world_agent_new(struct world *w, const char *name, struct world_server *const *servers,
                                      size_t n, const char *const *flags);
/* Runs txadmin with these arguments. */
struct world_output world_admin(struct world *w, const char *const *args);
/* Runs txadmin --json and returns the parsed output, never NULL. Free it with cJSON_Delete(). `code` may be
 * NULL. */
struct cJSON *world_admin_json(struct world *w, const char *const *args, int *code);
/* Counts the named resources (all, for NULL) that the coordinator sees as up at a live agent. A resource that
 * two agents serve counts twice. */
unsigned world_resources_up(struct world *w, const char *const *names);

/* Disks that are full, or broken (world_disk.c, world_fault.c) */

/* Makes later mounts private to this process and its children. Call it first in main(), before starting
 * threads. Exits with a message unless the user is root or may create a user namespace. */
void world_private_mounts(void);
/* Mounts a disk of this size on the node's data directory. world_free() unmounts it. */
void world_node_disk(struct world *w, unsigned id, size_t bytes);
/* Fills the node's disk until only `leave` bytes are free. world_node_disk_free() undoes that. */
void world_node_disk_fill(struct world *w, unsigned id, size_t leave);
void world_node_disk_free(struct world *w, unsigned id);
/* Bytes of the files in a node's data directory, without the history, which has its own limits. */
size_t world_node_bytes(const struct world *w, unsigned id);

/* The system calls that a fault can make fail. Faults use seccomp's user notification, so they need no special
 * build and can be switched on and off while the program runs. */
enum world_call {
    WORLD_WRITE = 1, /* pwrite() */
    WORLD_SYNC = 2,  /* fsync(), fdatasync() */
};

struct world_fault {
    unsigned calls;   /* enum world_call, or'ed; 0: no fault */
    const char *file; /* part of the affected file's path; must be a string literal */
    int error;        /* errno */
};

/* Enables world_process_fault() from the process's next start on. */
void world_process_watch(struct world_process *p);
void world_process_fault(struct world_process *p, struct world_fault fault);
/* Makes each sync of a watched process take this long, including one that is already waiting. */
void world_process_delay_syncs(struct world_process *p, unsigned ms);

/* Database servers (world_server.c) */

/* MySQL is installed in the directory $ASSENT_MYSQL_PREFIX. ASSENT_MYSQL=PREFIX names the directory too, and
 * also puts MySQL in MariaDB's place, so that the same tests run on both. Both servers start without a binary
 * log and without TLS, unless the settings have "log-bin" or certificates. */

/* The dialect of the servers that the option `mariadb` makes. Its `kind` is that of their resources. */
const struct mariadb_dialect *world_dialect(void);
/* Whether MySQL stands in for MariaDB. */
bool world_is_mysql(void);
bool world_lacks_mysql(void);

/* How new PostgreSQL servers are set up. ASSENT_HOSTING=managed or hidden-wal selects the last two. */
enum world_hosting {
    WORLD_SELF_HOSTED,
    WORLD_MANAGED,    /* by the role dbadmin, which is no superuser */
    WORLD_HIDDEN_WAL, /* by dbadmin, and the WAL functions raise 55000 for all but superusers */
};
enum world_hosting world_hosting(void);

struct world_server_options {
    bool mariadb;                       /* MariaDB or its stand-in; false means PostgreSQL */
    unsigned max_prepared_transactions; /* 0 means 200 */
    bool no_prepared_transactions;      /* sets max_prepared_transactions to 0 */
    const char *const *settings;        /* extra settings, such as "work_mem=64MB", or NULL */
    /* Exactly this server, whatever `mariadb` and ASSENT_MYSQL say: &dialect_mariadb or &dialect_mysql. */
    const struct mariadb_dialect *dialect;
    struct world_host *host; /* only for PostgreSQL; NULL means the hub */
};

/* Makes a server and starts it. It has the database bank and the users postgres or root (superuser), app (owner
 * of bank and of the table accounts (id int primary key, balance bigint not null)) and assent_agent (as sql/
 * sets it up). They need no passwords. Each PostgreSQL server has a system identifier of its own. `options` may
 * be NULL. */
struct world_server *world_server_new(struct world *w, const char *name,
                                      const struct world_server_options *options);
void world_server_start(struct world_server *s); /* waits until it accepts connections */
void world_server_stop(struct world_server *s);  /* fast shutdown */
void world_server_kill(struct world_server *s);  /* kill -9 of all its processes */
const char *world_server_name(const struct world_server *s);
const char *world_server_address(const struct world_server *s); /* an IP address */
unsigned world_server_port(const struct world_server *s);
bool world_server_is_mariadb(const struct world_server *s);                       /* or MySQL */
const struct mariadb_dialect *world_server_dialect(const struct world_server *s); /* NULL for PostgreSQL */
const char *world_server_kind(const struct world_server *s);                      /* of its resource */
/* Writes the path of a program that comes with a MariaDB or MySQL server to `out`, and returns it. `name` is
 * MySQL's name for it, such as "mysql" or "mysqlbinlog". */
const char *world_server_program(const struct world_server *s, const char *name, char out[WORLD_PATH_SIZE]);
/* The password of assent_agent in MariaDB and MySQL. The world's agents have it in MYSQL_PWD. */
#define WORLD_AGENT_PASSWORD "The agent 1"
/* Runs a script of sql/ with the client of a MariaDB or MySQL server. `script` is "setup" or "in-doubt".
 * `variables` is a SET statement. */
struct world_output world_server_script(struct world_server *s, const char *user, const char *script,
                                        const char *variables);
const char *world_server_conninfo(const struct world_server *s, const char *user, char out[WORLD_PATH_SIZE]);
/* Connects to the database bank of a PostgreSQL server. Returns NULL on failure. Close with PQfinish(). */
PGconn *world_server_connect(const struct world_server *s, const char *user);
/* Makes `line` the only pg_hba.conf rule that admits the agent's user, for example "host all assent_agent all
 * scram-sha-256". Other users are not affected. */
void world_server_let_in(struct world_server *s, const char *line);
bool world_server_logged(const struct world_server *s, const char *text); /* since its last start */
unsigned world_server_count_logged(const struct world_server *s, const char *text);
/* Terminates the PostgreSQL sessions whose row in pg_stat_activity meets `condition`, and waits until they are
 * gone. */
void world_server_end_sessions(struct world_server *s, const char *condition);

/* Starts or restarts `heir` on the port of `dead`, which must not be running. */
void world_server_take_over(struct world_server *heir, struct world_server *dead);

/* Certificates (world_tls.c): tls-<name>.crt and .key in the world's directory. */

/* Creates a certificate authority. */
void world_tls_authority(struct world *w, const char *name);
/* Creates a certificate signed by `authority`. `subject` is a host name, an IPv4 address or a user name. */
void world_tls_certificate(struct world *w, const char *authority, const char *name, const char *subject);
/* Makes this private key readable only by the user that runs the database servers. */
void world_tls_give_to_servers(struct world *w, const char *name);
/* Writes the file's path to `out` and returns it. `type` is "crt" or "key". */
const char *world_tls_file(const struct world *w, const char *name, const char *type,
                           char out[WORLD_PATH_SIZE]);

/* Standbys (world_standby.c) */

/* Creates a server from a copy of the data directory of `of`. Stops `of` for the copy, then starts it again. */
struct world_server *world_server_copy(struct world *w, const char *name, struct world_server *of);
/* Creates a PostgreSQL server from a pg_basebackup of `of`, without starting it. It keeps the timeline. */
struct world_server *world_server_base_backup(struct world *w, const char *name, struct world_server *of);
/* Restarts a PostgreSQL server so that the lower 32 bits of its xids wrap around after this many more. */
void world_server_approach_wraparound(struct world_server *s, unsigned xids_left);
/* Creates a hot standby that streams from the primary, using pg_basebackup. If `cold` is set, it stops the
 * primary, copies its data directory and restarts it. Use `name` in synchronous_standby_names. */
struct world_server *world_standby_new(struct world *w, const char *name, struct world_server *primary,
                                       bool cold);
/* Waits until the standby has replayed all that the primary has written. */
void world_standby_await(struct world_server *standby, struct world_server *primary);
/* Stops the standby from receiving WAL. */
void world_standby_cut(struct world_server *standby);
/* Promotes the standby to primary, on a new timeline. */
void world_standby_promote(struct world_server *standby);

/* Runs an SQL file with psql. The path is relative to the root of the source tree. Each variable is
 * "name=value". */
struct world_output world_psql(struct world *w, const char *conninfo, const char *file,
                               const char *const *variables);

/* Poolers (world_pooler.c) */

enum { WORLD_POOLER_PROCESSES = 2, WORLD_POOLER_MS = 10000 };

/* A pooler in front of a PostgreSQL server's database bank. Several processes can share the port. */
struct world_pooler {
    struct world_server *server;
    const char *name;
    unsigned port;
    const char *settings; /* more lines for world_pooler_configure(), or NULL */
    struct world_process *process[WORLD_POOLER_PROCESSES];
};

/* Starts PgBouncer. mode: "session", "transaction" or "statement". `name` is a string literal. */
void world_pooler_open(struct world_pooler *p, struct world_server *server, const char *name, const char *mode,
                       int processes);
/* Changes the pool mode of a running pooler. */
void world_pooler_configure(struct world_pooler *p, const char *mode);
/* Starts Pgpool-II. `standby` may be NULL. With `balances`, it sends every query that it can to the standby.
 * Appends `settings` to pgpool.conf.
 * Close it before the world is freed, because it leaves its shared memory behind if it is killed. */
void world_pgpool_open(struct world_pooler *p, struct world_server *primary, const struct world_server *standby,
                       bool balances, const char *settings);
void world_pooler_close(struct world_pooler *p);
const char *world_pooler_conninfo(const struct world_pooler *p, const char *user, char out[WORLD_PATH_SIZE]);

/* Runs SQL as superuser in the database bank, on a new connection. */
void world_sql(struct world_server *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Like world_sql(), but returns the first value, or "" if there is none. The caller frees it. */
char *world_sql_text(struct world_server *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
long long world_sql_number(struct world_server *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Waits until MySQL's start and its last FLUSH STATUS are clearly older than a new transaction. Until then a
 * reader takes one more request. Does nothing for another server. */
void world_await_old_flush(struct world_server *s);

/* Replaces all accounts with the accounts 1…n, each with this balance. */
void world_accounts(struct world_server *s, int n, long long balance);
long long world_sum_balances(struct world *w);          /* over all servers */
long long world_prepared_count(struct world_server *s); /* branches prepared in the whole server */
/* Waits until no server of this world has a prepared transaction. Returns false on a timeout. */
bool world_wait_nothing_prepared(struct world *w, unsigned timeout_ms);

/* Client programs (world_client.c) */

/* A client is a new process of the running program, which runs one function. It reports to its parent over a
 * pipe. */
struct world_client {
    const char *name;                  /* NULL ends the table */
    int (*run)(int argc, char **argv); /* argv[0] is the client's name; returns the exit code */
};

/* Call this first in main(). If the process was started as a client, it runs that client and exits. */
void world_client_main(int argc, char **argv, const struct world_client *clients);
/* Sends one line from the client to its parent. */
void world_client_report(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Starts a client. args[0] selects it, and `name` names the process and its log. */
struct world_process *world_client_start(struct world *w, const char *name, const char *env,
                                         const char *const *args);
/* Defines any program as a client that also reads lines from its parent, without starting it. */
struct world_process *world_client_new(struct world *w, const char *name, const char *const *argv);
/* Sends one line to the standard input of a client from world_client_new(). */
void world_client_tell(struct world_process *p, const char *line);
/* Reads the client's next line, without the newline. Returns false at end of file or on a timeout. */
bool world_client_hear(struct world_process *p, char line[WORLD_LINE_SIZE], unsigned timeout_ms);

#endif
