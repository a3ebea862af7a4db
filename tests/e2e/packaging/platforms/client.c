/* client: calls libtx-core on another platform, as test_platforms.py commands. Debian has no database driver
 * for musl, so the test also executes the SQL that the library's steps ask for.
 *
 * Every message, in both directions, has three fields that each end in a zero byte. */
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <libtx_call.h>
#include <libtx_step.h>

enum { FIELDS = 3, CONNECTIONS = 2, NAME_SIZE = 64, LOCK_WAIT_MS = 30000 };

struct message {
    char *field[FIELDS];
    size_t capacity[FIELDS];
};

static struct connection {
    char resource[NAME_SIZE];
    tx_conn *conn;
} connections[CONNECTIONS];

static size_t n_connections;
static tx_client *client;
static txn *t;
static tx_call *call;
static txn_rows *rows;
static struct tx_error e;
static const char *value; /* the answer to a command that succeeds */

static int receive(struct message *m)
{
    for (int i = 0; i < FIELDS; i++) {
        if (getdelim(&m->field[i], &m->capacity[i], 0, stdin) < 0)
            return TX_EIO;
    }
    return TX_OK;
}

static void send_message(const char *kind, const char *subject, const char *text)
{
    printf("%s%c%s%c%s%c", kind, 0, subject, 0, text, 0);
    fflush(stdout);
}

/* The test answers with "value", "null" or "error", then the SQLSTATE and the text. */
static int relay(const struct tx_request *request)
{
    static struct message m;
    struct tx_reply reply = {.kind = TX_REPLY_LOST};

    send_message("sql", request->user, request->sql);
    if (receive(&m) == TX_OK) {
        reply.kind = strcmp(m.field[0], "error") == 0 ? TX_REPLY_ERROR : TX_REPLY_OK;
        reply.sqlstate = reply.kind == TX_REPLY_ERROR ? m.field[1] : NULL;
        reply.text = strcmp(m.field[0], "null") == 0 ? NULL : m.field[2];
    }
    return txn_reply(t, request->id, &reply, &e);
}

/* `rc` is the result of the call that has started the operation. */
static int run_steps(int rc)
{
    struct tx_request request;

    while (rc == TX_OK) {
        switch (txn_step(t, &request)) {
        case TX_DONE:
            e = request.result;
            return e.code;
        case TX_WAIT:
            poll(&(struct pollfd){.fd = txn_fd(t), .events = POLLIN}, 1, request.wait_ms);
            break;
        case TX_CLOSE:
            abort(); /* no test loses a connection */
        default:
            rc = relay(&request);
        }
    }
    return rc;
}

static int enlist(const char *resource)
{
    struct connection *c;
    int rc;

    if (n_connections == CONNECTIONS)
        return TX_EINVAL;
    c = &connections[n_connections++];
    snprintf(c->resource, sizeof c->resource, "%s", resource);
    rc = tx_conn_new(&c->conn, TX_POSTGRESQL, 0, 0, c->resource, &e);
    return rc == TX_OK ? run_steps(txn_enlist(t, resource, c->conn, 0, &e)) : rc;
}

static int execute_remotely(const char *resource, const char *sql)
{
    int rc;

    txn_rows_free(rows);
    rows = NULL;
    rc = txn_exec(t, resource, sql, 0, NULL, &rows, &e);
    value = rc == TX_OK ? txn_rows_value(rows, 0, 0) : NULL;
    return rc;
}

static int call_service(const char *service)
{
    int rc = txn_call(t, service, &call, &e);

    value = rc == TX_OK ? tx_call_context(call) : NULL;
    return rc;
}

static int vote(void)
{
    int rc = run_steps(txn_start_vote(t, &e));

    value = txn_vote_text(t);
    return rc;
}

static int execute(const char *command, const char *subject, const char *text)
{
    value = NULL;
    if (strcmp(command, "begin") == 0)
        return run_steps(txn_start(client, &t, &e));
    if (strcmp(command, "enlist") == 0)
        return enlist(subject);
    if (strcmp(command, "exec") == 0)
        return execute_remotely(subject, text);
    if (strcmp(command, "lock") == 0)
        return run_steps(txn_start_lock(t, subject, TX_LOCK_EXCLUSIVE, LOCK_WAIT_MS, &e));
    if (strcmp(command, "commit") == 0)
        return run_steps(txn_start_commit(t, TXN_COMPLETED, &e));
    if (strcmp(command, "rollback") == 0)
        return run_steps(txn_start_rollback(t, &e));
    if (strcmp(command, "call") == 0)
        return call_service(subject);
    if (strcmp(command, "join") == 0)
        return run_steps(txn_start_join(client, text, subject, &t, &e));
    if (strcmp(command, "vote") == 0)
        return vote();
    if (strcmp(command, "accept") == 0)
        return txn_accept(call, subject, &e);
    abort();
}

static void *serve(void *unused)
{
    static struct message m;

    while (receive(&m) == TX_OK) {
        int rc = execute(m.field[0], m.field[1], m.field[2]);

        if (rc == TX_OK)
            send_message("done", "", value != NULL ? value : "");
        else
            send_message("error", tx_strerror(rc), e.msg);
    }
    return unused;
}

/* The commands run in a thread, because the main thread has a large stack even on musl. */
int main(void)
{
    pthread_t thread;

    if (tx_client_new(&client, &(struct tx_client_options){.connect_timeout_ms = 30000}, &e) != TX_OK) {
        fprintf(stderr, "%s\n", e.msg);
        return 1;
    }
    if (pthread_create(&thread, NULL, serve, NULL) != 0 || pthread_join(thread, NULL) != 0)
        return 1;
    txn_rows_free(rows);
    txn_free(t);
    for (size_t i = 0; i < n_connections; i++)
        tx_conn_free(connections[i].conn);
    tx_client_close(client);
    return 0;
}
