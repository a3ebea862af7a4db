/* kit: the fixture of the end-to-end tests. It keeps two banks, their agents and a coordinator running from
 * test to test. Its client program transfers money and reports each result. A failed check ends the test
 * (cmocka). */
#ifndef ASSENT_KIT_H
#define ASSENT_KIT_H

#include "libtx/libtx_mariadb.h"
#include "libtx/libtx_pg.h"
#include "libtx/shared/net/channel.h"
#include "tests/lib/test.h"
#include "tests/lib/until.h"
#include "tests/lib/world/stock.h"
#include "tests/lib/world/world.h"
#include "tests/lib/world/world_redis.h"

enum {
    KIT_ACCOUNTS = 100,
    KIT_BALANCE = 1000,
    KIT_SETTLE_MS = 30000,    /* more than any recovery takes */
    KIT_RESULT_LIMIT = 16384, /* maximum number of transfers in one test */
    KIT_ID_SIZE = 96,
    KIT_NODES = 6, /* enough for a full group plus one node that is refused */
};

/* The result that a client got for one transfer. */
struct kit_commit_result {
    char id[KIT_ID_SIZE]; /* the transaction's id, which also names the receipt */
    int rc;               /* the result of txn_commit(), or 1 if the client reported none */
};

struct kit_account {
    struct kit_commit_result results[KIT_RESULT_LIMIT];
    size_t n;
};

/* A client that makes transfers continuously. */
struct kit_load {
    struct world_process *client; /* NULL until the load starts */
    struct kit_account account;
};

struct kit {
    struct world *world;
    struct world_server *bank[2];                 /* bank_a, bank_b */
    struct world_process *coordinator, *agent[2]; /* `coordinator` is NULL in a group */
    struct world_server *redis;                   /* jobs; NULL without the option `redis` */
    struct world_process *redis_agent;            /* agent_jobs */
    struct world_process *node[KIT_NODES + 1];    /* the nodes of a group, by id */
    unsigned n_nodes;
    unsigned n_clients;
    struct kit_load load;
    struct stock stock;       /* stock.process is NULL if there is no service */
    const char *const *flags; /* the coordinators' flags; borrowed */
    size_t disk_bytes;        /* copied from kit_options */
    bool watched, late_keys;
};

struct kit_options {
    const char *const *coordinator_flags, *const *agent_flags; /* NULL: none */
    bool no_agents;
    unsigned nodes; /* size of the group; 0 for a single coordinator */
    /* Makes bank_b a MariaDB server. Its branches are remote, except with KIT_DIRECT and KIT_SINGLE. Cannot be
     * combined with `network`. */
    bool mariadb;
    const struct mariadb_dialect *dialect; /* like `mariadb`, but exactly this server; see world.h */
    const char *const *settings;           /* extra settings for bank_b's server, or NULL */
    bool redis;                            /* adds the Redis server "jobs", with an agent of its own */
    const char *const *redis_settings;     /* see world_redis_new() */
    bool stock;                            /* adds the service "stock" as a third participant */
    bool network;                          /* see world_net.h */
    bool named;                            /* see world.h */
    bool insecure;                         /* see world.h */
    bool disorder;                         /* see world.h */
    bool proxies;                          /* see world.h */
    size_t disk_bytes;                     /* size of each node's disk; 0 for an ordinary directory */
    bool watched;                          /* world_process_fault() can be used on the nodes */
    /* Sets nodes up as the manual does: a node's keys file lacks the later nodes, whose keys an operator
     * adds. */
    bool late_keys;
    const char *host; /* see world.h */
    bool no_reset;    /* KIT() does not call kit_settle() before each test */
};

/* Lets the tests start this program as a client that runs the function: see world_client_start(). */
#define CLIENT(name, function)                                           \
    __attribute__((constructor)) static void add_client_##function(void) \
    {                                                                    \
        kit_add_client(name, function);                                  \
    }                                                                    \
    struct kit /* takes the semicolon */

/* Fails the running test. Use it as world_options.fail. */
void kit_fail(const char *message);
/* Sets up the kit for a group of tests. `options` may be NULL. */
void kit_open(struct kit *k, const char *name, const struct kit_options *options);
/* Tears the kit down, and prints its logs if `failed` is not 0. Returns 1 then, or if a log reports a fault. */
int kit_close(struct kit *k, int failed);
/* Creates node `id` without adding it to the group. */
void kit_new_node(struct kit *k, unsigned id, bool listed);
/* Starts a node that is not a member yet, and adds it to the group. */
void kit_add_node(struct kit *k, unsigned id);
/* Waits until every member is up and has caught up. Returns the leader's id. */
unsigned kit_await_group(struct kit *k);
/* Resets the kit before a test: restarts every process that is down or has a crash point armed, and deletes the
 * receipts. In Redis it deletes every key but Assent's own. */
void kit_settle(struct kit *k);

/* Replaces the agent of bank_b, a MariaDB or MySQL server, by one whose settings have no dbname. Returns the
 * former agent, which is stopped. */
struct world_process *kit_drop_dbname(struct kit *k);
/* Waits until the coordinator has heard of all agents, and each can reach its server. */
void kit_await_agents(struct kit *k);

/* These open a client in this process; the test closes it. kit_client() has a session timeout of 2 s and a
 * transaction timeout of 4 s. The others have libtx's defaults. */
tx_client *kit_client(struct kit *k);
tx_client *kit_default_client(struct kit *k);
/* Unless the options name coordinators, it uses the world's. */
tx_client *kit_open_client(struct world *w, struct tx_client_options options);
/* Connects to bank 0 or 1 as role app. The bank must be a PostgreSQL server. */
PGconn *kit_connect(struct kit *k, int bank);
/* Terminates the connection's backend and waits until it is gone. */
void kit_end_session(struct kit *k, int bank, const PGconn *conn);
/* Opens a connection to each bank. */
void kit_connect_both(struct kit *k, PGconn *conn[2]);
void kit_disconnect_both(PGconn *conn[2]);
/* These two wrap txn_begin() and txn_enlist_pg(), and fail the test on an error. */
txn *kit_begin(tx_client *client);
void kit_enlist(txn *t, const char *resource, PGconn *conn);
/* Commits the transaction and frees it. Fails the test unless the commit reports success. */
void kit_commit(txn *t, enum txn_return when);
/* Connects to the MariaDB server on this port as user app. Returns NULL on failure. Close with
 * mysql_close(). */
MYSQL *kit_connect_mariadb(unsigned port);
/* Runs the SQL, and fails the test on an error. */
void kit_exec(PGconn *conn, const char *sql);
/* Does one side of a transfer: changes the balance and inserts a receipt. */
void kit_move(PGconn *conn, const char *receipt, int amount);
/* Prepares a branch of this transaction, with a receipt, in each bank. Both must be PostgreSQL servers. */
void kit_prepare(struct kit *k, const char *id);
/* Moves money from one bank to the other, on connections of its own, and commits. */
void kit_transfer(struct kit *k, tx_client *client);
/* Counts the receipts of this name in both banks. An atomic transfer leaves 0 or 2. */
long long kit_receipts(struct kit *k, const char *receipt);
/* Returns a bank's receipts, sorted and separated by spaces. The caller frees the text. */
char *kit_all_receipts(struct kit *k, int bank);
/* Asserts that the connection is idle and answers a query. */
void kit_assert_usable(PGconn *conn);
/* Waits until no branch is prepared, then asserts that no money is lost and both banks have the same receipts.
 * A service must have nothing prepared either, and one piece less in stock for each receipt. */
void kit_assert_sound(struct kit *k);

/* The client program (kit_client.c) */

/* The kinds of branches that a transfer uses. With a service, an extra branch takes one piece from the
 * stock. */
enum kit_mode {
    KIT_DIRECT,
    KIT_REMOTE,
    KIT_MIXED,    /* bank_a direct, bank_b remote */
    KIT_REFUSED,  /* remote; bank_b fails to prepare (bank_a if bank_b is MariaDB) */
    KIT_SINGLE,   /* one direct branch, in bank_b if that is MariaDB */
    KIT_LOGGED,   /* direct, TXN_DECISION_LOGGED */
    KIT_CROWD,    /* direct, in KIT_CROWD_THREADS threads */
    KIT_PARALLEL, /* as KIT_LOGGED, with parallel commit */
};

enum { KIT_CROWD_THREADS = 4 };

/* For CLIENT(). */
void kit_add_client(const char *name, int (*run)(int argc, char **argv));
/* If this process was started as a client, runs it and exits. */
void kit_client_main(int argc, char **argv);
/* Starts a client that makes `count` transfers. env: "ASSENT_CRASH=…" or NULL. */
struct world_process *kit_start_transfers(struct kit *k, enum kit_mode mode, int count, const char *env);
/* Starts a client that makes one transfer with timeouts of an hour or more, so that its branches do not
 * expire. */
struct world_process *kit_start_patient(struct kit *k, const char *env);
/* Waits until the process dies at its crash point. Any other exit fails the test. */
void kit_await_crash(struct world_process *p, const char *point);
/* Waits until the process has stopped, by SIGSTOP or at its crash point. An exit fails the test. */
void kit_await_stop(struct world_process *p);
/* Reads the client's reports into `account` until the client exits or the timeout passes. */
void kit_hear(struct world_process *client, struct kit_account *account, unsigned timeout_ms);
/* Waits for the outcome. An unprepared transaction stays pending while its client could still commit it. */
enum tx_outcome kit_await_outcome(tx_client *client, const char *id);
/* Runs kit_assert_sound(), then asserts that the client's results, the databases and the coordinator's current
 * answers all agree. */
void kit_assert_results(struct kit *k, const struct kit_account *account);

/* Outcome queries to a single node, as from a client that thinks it is the leader (kit_ask.c) */

struct kit_asker {
    struct channel channel;
    struct channel_message message;
};

struct kit_answer {
    uint32_t number; /* the number given to kit_ask_send() */
    int code;        /* TX_OK, or the error that the node returned */
    enum tx_outcome outcome;
};

/* Connects to the node, and waits until the connection is up. */
void kit_ask_open(struct kit *k, unsigned node, struct kit_asker *a);
void kit_ask_send(struct kit_asker *a, uint32_t number, const char *transaction);
/* Reads the next answer. Answers may come in any order. Returns false if none comes within a second. */
bool kit_ask_answer(struct kit_asker *a, struct kit_answer *answer);
void kit_ask_close(struct kit_asker *a);

enum { KIT_LOAD_PROGRESS = 20 /* this many finished transfers count as progress */ };

/* Background load (kit_load.c): one client, kit.load, makes a transfer every few milliseconds while the test
 * injects faults into the coordinators. */

void kit_load_begin(struct kit *k, enum kit_mode mode);
/* Waits until the client has reported `more` further results. Returns how long that took, in ms. */
uint64_t kit_load_progress(struct kit *k, size_t more);
/* Reads the reports that the client sent before a fault and that are still in the pipe. */
void kit_load_drain(struct kit *k);
/* Counts the transfers for which the client has reported a result. */
size_t kit_load_results(const struct kit *k);
/* Kills the client. Asserts that every reported result was a commit, and that the databases agree. */
void kit_load_end(struct kit *k);
/* Like kit_load_end(), but allows results other than a commit. */
void kit_load_end_mixed(struct kit *k);

/* Runs txadmin. Asserts that it exits with `code` and prints `part` on standard output or standard error. */
void kit_assert_admin(struct kit *k, const char *const *args, int code, const char *part);
/* Like kit_assert_admin(), but retries until the result matches. */
void kit_await_admin(struct kit *k, const char *const *args, int code, const char *part);
/* Waits until the leader has nothing more on the transaction, except perhaps in its history. */
void kit_await_forgotten(struct kit *k, const char *id);
/* Does an operator's work after a restore under load: runs `resolve --all` until nothing is left. If the advice
 * is "look", it commits a transaction that is prepared in every resource or has left a receipt in a bank, and
 * aborts any other. */
void kit_resolve_all(struct kit *k);
/* Transfers leadership to node `id`, and waits until all members are up and have caught up. */
void kit_make_leader(struct kit *k, unsigned id);
/* Removes a node from the group, stops it, and empties its data directory. */
void kit_remove_node(struct kit *k, unsigned id);

#endif
