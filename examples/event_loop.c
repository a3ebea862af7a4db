/* event_loop: runs hundreds of transfers between two PostgreSQL databases at once, on one thread. It uses
 * libuv, libpq's non-blocking functions and libtx_step(3).
 *
 *   cc event_loop.c $(pkg-config --cflags --libs libtx-core libpq libuv)
 *   event_loop 'hostaddr=… dbname=…' 'hostaddr=… dbname=…' [TRANSFERS [POOL_SIZE]]
 *
 * Transfer n moves 1 from account n in bank_a to account n in bank_b, and prints its outcome. Give hostaddr or
 * a socket's directory, because libpq blocks while it looks up a name.
 *
 * It needs what transfer.c needs, max_prepared_transactions of at least POOL_SIZE, and more accounts:
 *   INSERT INTO accounts SELECT n, 1000 FROM generate_series(2, 500) AS n;
 */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include <libpq-fe.h>
#include <libtx_step.h>
#include <uv.h>

enum { BANKS = 2, MAX_ATTEMPTS = 5, DATABASE_TIMEOUT_MS = 60000, REREAD_MS = 100 };

struct transfer {
    int account, amount, attempts;
    STAILQ_ENTRY(transfer) link;
};

struct connection {
    struct worker *worker;
    PGconn *pg;  /* NULL: closed */
    tx_conn *tx; /* NULL: closed, or still connecting */
    uv_poll_t *poll;
    bool busy, warned;
    uint64_t request; /* the id of libtx's last request */
    PGresult *result; /* the last request's error, else its first result with a row, else NULL */
};

/* The pool hands out one connection to each bank together. If transfers took them one by one, each could hold a
 * connection that another needs, and no database would see that deadlock. */
struct worker {
    enum { IDLE, CONNECTING, BEGINNING, UPDATING, COMMITTING, ROLLING_BACK } stage;
    struct connection connections[BANKS];
    struct transfer *transfer;
    int bank; /* UPDATING: where the statement runs */
    txn *txn;
    uv_poll_t *poll;
    uv_timer_t timer, reread_timer;
    struct tx_error error; /* why the transfer has failed; code 0: it has not */
    SLIST_ENTRY(worker) link;
};

static const char *const resources[BANKS] = {"bank_a", "bank_b"};
static char **conninfos;
static tx_client *client;
static STAILQ_HEAD(, transfer) waiting = STAILQ_HEAD_INITIALIZER(waiting);
static SLIST_HEAD(, worker) idle;
static int exit_code;

static void advance(struct worker *w);

/* Waiting */

static void free_handle(uv_handle_t *handle)
{
    free(handle);
}

static void unwatch(uv_poll_t **poll)
{
    if (*poll != NULL)
        uv_close((uv_handle_t *)*poll, free_handle);
    *poll = NULL;
}

static void watch(uv_poll_t **poll, int fd, int events, uv_poll_cb callback, void *data)
{
    if (*poll == NULL) {
        *poll = malloc(sizeof **poll);
        if (*poll == NULL)
            abort(); /* the agents finish any prepared branches */
        if (uv_poll_init(uv_default_loop(), *poll, fd) != 0)
            abort();
        (*poll)->data = data;
        uv_unref((uv_handle_t *)*poll); /* the loop ends when no worker's timer runs */
    }
    uv_poll_start(*poll, events, callback);
}

static void on_timer(uv_timer_t *timer)
{
    advance(timer->data);
}

static void on_txn_ready(uv_poll_t *poll, int status, int events)
{
    (void)status, (void)events;
    advance(poll->data);
}

/* Connections */

/* Keeps the first cause. */
static void fail(struct worker *w, int code, const char *text)
{
    if (w->error.code != 0)
        return;
    w->error.code = code;
    snprintf(w->error.msg, sizeof w->error.msg, "%.*s", (int)strcspn(text, "\n"), text);
}

/* libtx treats the connection as lost, also if a reply is due. The next transfer opens a new one. */
static void disconnect(struct connection *c)
{
    unwatch(&c->poll);
    PQclear(c->result);
    PQfinish(c->pg);
    tx_conn_free(c->tx);
    *c = (struct connection){.worker = c->worker};
}

static void lose(struct connection *c)
{
    if (c->worker->stage == CONNECTING || c->worker->stage == UPDATING)
        fail(c->worker, TX_EIO, c->pg != NULL ? PQerrorMessage(c->pg) : "the connection is lost");
    disconnect(c);
}

static bool has_severity(const PGresult *result, const char *severity)
{
    const char *found = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);

    return found != NULL && strcmp(found, severity) == 0;
}

/* A warning can mean that the synchronous standby has not confirmed a commit. */
static void on_notice(void *connection, const PGresult *notice)
{
    if (has_severity(notice, "WARNING"))
        ((struct connection *)connection)->warned = true;
}

static void reply(struct connection *c)
{
    struct tx_reply r = {.kind = TX_REPLY_OK, .warned = c->warned};

    if (has_severity(c->result, "ERROR")) {
        r.kind = TX_REPLY_ERROR;
        r.text = PQresultErrorField(c->result, PG_DIAG_MESSAGE_PRIMARY);
        r.sqlstate = PQresultErrorField(c->result, PG_DIAG_SQLSTATE);
    } else if (c->result != NULL && !PQgetisnull(c->result, 0, 0)) {
        r.text = PQgetvalue(c->result, 0, 0);
    }
    txn_reply(c->worker->txn, c->request, &r, NULL);
}

/* Takes the results that have arrived. Returns false if the connection is lost. */
static bool receive(struct connection *c)
{
    if (!PQconsumeInput(c->pg))
        return false;
    while (!PQisBusy(c->pg) && c->busy) {
        PGresult *result = PQgetResult(c->pg);

        if (result != NULL && c->worker->stage == UPDATING)
            tx_conn_note_result(c->tx, PQcmdStatus(result), has_severity(result, "ERROR") ? 'E' : 0);
        if (result == NULL) {
            c->busy = false;
            if (c->worker->stage != UPDATING)
                reply(c);
        } else if (has_severity(result, "ERROR") || (c->result == NULL && PQntuples(result) > 0)) {
            PQclear(c->result);
            c->result = result;
        } else {
            /* After FATAL, or an error of libpq itself, nobody knows what the server has executed. */
            bool lost = PQresultStatus(result) == PGRES_FATAL_ERROR;

            PQclear(result);
            if (lost)
                return false;
        }
    }
    return true;
}

static void on_socket(uv_poll_t *poll, int status, int events);

/* Also watches an idle connection, to notice when the server closes it. */
static void flush(struct connection *c)
{
    int unsent = PQflush(c->pg);

    if (unsent < 0)
        lose(c);
    else
        watch(&c->poll, PQsocket(c->pg), UV_READABLE | (unsent ? UV_WRITABLE : 0), on_socket, c);
}

static void on_socket(uv_poll_t *poll, int status, int events)
{
    struct connection *c = poll->data;

    (void)events;
    if (receive(c) && status == 0)
        flush(c);
    else
        lose(c);
    if (!c->busy && c->worker->stage != IDLE)
        advance(c->worker);
}

/* Reads without an event, because some versions of libpq leave a part of a large TLS record unread. */
static void on_reread(uv_timer_t *timer)
{
    struct worker *w = timer->data;

    for (struct connection *c = w->connections; c < w->connections + BANKS; c++) {
        if (c->busy && c->tx != NULL)
            on_socket(c->poll, 0, UV_READABLE);
    }
}

/* `sent` is the result of PQsendQuery() or PQsendQueryParams(). */
static void await_result(struct connection *c, int sent)
{
    PQclear(c->result);
    c->result = NULL;
    c->warned = false;
    c->busy = true;
    if (sent)
        flush(c);
    else
        lose(c);
}

/* Sets up a connection that has just opened, and describes it to libtx. Returns false if that fails. */
static bool set_up(struct connection *c)
{
    const unsigned abilities = TX_SCRIPT_VALUE | TX_WARNINGS | TX_TAGS;

    PQsetNoticeReceiver(c->pg, on_notice, c);
    if (PQsetnonblocking(c->pg, 1) != 0)
        return false;
    return tx_conn_new(&c->tx, TX_POSTGRESQL, abilities, (uint64_t)PQbackendPID(c->pg), c, &c->worker->error) ==
           0;
}

static void on_connecting(uv_poll_t *poll, int status, int events)
{
    struct connection *c = poll->data;
    PostgresPollingStatusType next;

    (void)status, (void)events;
    unwatch(&c->poll); /* libpq may go on with another socket */
    next = PQconnectPoll(c->pg);
    if (next == PGRES_POLLING_READING || next == PGRES_POLLING_WRITING) {
        watch(&c->poll, PQsocket(c->pg), next == PGRES_POLLING_READING ? UV_READABLE : UV_WRITABLE,
              on_connecting, c);
        return;
    }
    c->busy = false;
    if (next == PGRES_POLLING_OK && set_up(c))
        flush(c);
    else
        lose(c);
    advance(c->worker);
}

static void start_connecting(struct connection *c, const char *conninfo)
{
    c->pg = PQconnectStart(conninfo);
    c->busy = true;
    if (PQstatus(c->pg) == CONNECTION_BAD)
        lose(c);
    else
        watch(&c->poll, PQsocket(c->pg), UV_WRITABLE, on_connecting, c);
}

/* Limits what this program waits for by itself. libtx limits its own requests. */
static void on_timeout(uv_timer_t *timer)
{
    struct worker *w = timer->data;

    fail(w, TX_ETIMEOUT, "the database has not answered in time");
    for (int i = 0; i < BANKS; i++)
        disconnect(&w->connections[i]);
    advance(w);
}

/* The loop of libtx_step(3). Returns true, with the operation's result, when that is over. */
static bool run_steps(struct worker *w, struct tx_error *result)
{
    for (;;) {
        struct tx_request r;
        struct connection *c;

        switch (txn_step(w->txn, &r)) {
        case TX_QUERY:
        case TX_SCRIPT:
            c = r.user;
            c->request = r.id;
            await_result(c, PQsendQuery(c->pg, r.sql));
            break;
        case TX_CLOSE:
            disconnect(r.user);
            break;
        case TX_WAIT:
            watch(&w->poll, txn_fd(w->txn), UV_READABLE, on_txn_ready, w);
            uv_timer_start(&w->timer, on_timer, (uint64_t)r.wait_ms, 0);
            return false;
        case TX_DONE:
            unwatch(&w->poll);
            *result = r.result;
            return true;
        }
    }
}

/* The stages of a transfer */

static void connect_to_banks(struct worker *w)
{
    w->stage = CONNECTING;
    w->error.code = 0;
    uv_timer_start(&w->timer, on_timeout, DATABASE_TIMEOUT_MS, 0);
    for (int i = 0; i < BANKS; i++) {
        if (w->connections[i].pg == NULL)
            start_connecting(&w->connections[i], conninfos[i]);
    }
}

/* Reports the outcome, or tries again. Only a transfer that is known to be rolled back may run again. */
static void finish(struct worker *w)
{
    int code = w->error.code;
    int account = w->transfer->account;
    bool committed = code == 0 || (code == TX_ETIMEOUT && w->stage == COMMITTING);
    bool again;

    w->transfer->attempts++;
    again = code == TX_EDEADLOCK && w->transfer->attempts < MAX_ATTEMPTS;
    if (committed)
        printf("%d committed\n", account);
    else if (code == TX_EINDOUBT || code == TX_EHEURISTIC || code == TX_EHAZARD)
        printf("%d unknown, check %s: %s\n", account, *txn_id(w->txn) != '\0' ? txn_id(w->txn) : "the data",
               w->error.msg);
    else
        printf("%d %s: %s\n", account, again ? "runs again" : "failed", w->error.msg);
    if (!committed && !again)
        exit_code = EXIT_FAILURE;
    txn_free(w->txn);
    w->txn = NULL;
    w->stage = IDLE;
    if (again)
        STAILQ_INSERT_HEAD(&waiting, w->transfer, link);
    else
        free(w->transfer);
}

/* One run of steps opens the session if necessary, and begins both branches. */
static void begin(struct worker *w)
{
    w->stage = BEGINNING;
    if (w->error.code == 0)
        w->error.code = txn_start(client, &w->txn, &w->error);
    if (w->error.code != 0) {
        finish(w);
        return;
    }
    for (int i = 0; i < BANKS; i++) {
        unsigned flags = PQtransactionStatus(w->connections[i].pg) == PQTRANS_IDLE ? TXN_IDLE : 0;

        if (txn_enlist(w->txn, resources[i], w->connections[i].tx, flags, &w->error) != 0)
            break;
    }
}

/* All transfers lock bank_a first, so they can deadlock only with other programs. */
static void update(struct worker *w, int bank)
{
    static const char sql[] = "UPDATE accounts SET balance = balance + $1 WHERE id = $2 RETURNING balance";
    struct connection *c = &w->connections[bank];
    char amount[16], account[16];
    const char *values[] = {amount, account};

    w->stage = UPDATING;
    w->bank = bank;
    snprintf(amount, sizeof amount, "%d", bank == 0 ? -w->transfer->amount : w->transfer->amount);
    snprintf(account, sizeof account, "%d", w->transfer->account);
    uv_timer_start(&w->timer, on_timeout, DATABASE_TIMEOUT_MS, 0);
    await_result(c, PQsendQueryParams(c->pg, sql, 2, NULL, values, NULL, NULL, 0));
}

/* Fails the transfer unless its UPDATE has returned the account's row. */
static void check_update(struct worker *w)
{
    const PGresult *updated = w->connections[w->bank].result;

    if (PQntuples(updated) == 1)
        return;
    /* Ask libtx first, because to the database a deadlock's victim is only a cancelled statement. */
    if (txn_check(w->txn, &w->error) != 0)
        return;
    fail(w, TX_ESTATEMENT, updated != NULL ? PQresultErrorMessage(updated) : "no such account");
}

static void end(struct worker *w)
{
    if (w->error.code == 0 && txn_start_commit(w->txn, TXN_COMPLETED, &w->error) == 0) {
        w->stage = COMMITTING;
    } else if (txn_start_rollback(w->txn, NULL) == 0) {
        w->stage = ROLLING_BACK;
    } else { /* the transaction has not begun, or memory has run out */
        for (int i = 0; i < BANKS; i++)
            disconnect(&w->connections[i]);
        finish(w);
    }
}

/* Runs the worker until it must wait. Only the loop's callbacks call it, so it is never entered twice. */
static void advance(struct worker *w)
{
    for (;;) {
        struct tx_error result;

        switch (w->stage) {
        case IDLE:
            uv_timer_stop(&w->timer);
            w->transfer = STAILQ_FIRST(&waiting);
            if (w->transfer == NULL) {
                SLIST_INSERT_HEAD(&idle, w, link);
                return;
            }
            STAILQ_REMOVE_HEAD(&waiting, link);
            connect_to_banks(w);
            break;
        case CONNECTING:
            if (w->connections[0].busy || w->connections[1].busy)
                return;
            begin(w);
            break;
        case BEGINNING:
            if (!run_steps(w, &result))
                return;
            if (result.code != 0)
                fail(w, result.code, result.msg);
            if (w->error.code == 0)
                update(w, 0);
            else
                end(w);
            break;
        case UPDATING:
            if (w->connections[w->bank].busy)
                return;
            check_update(w);
            if (w->error.code == 0 && w->bank + 1 < BANKS)
                update(w, w->bank + 1);
            else
                end(w);
            break;
        case COMMITTING:
        case ROLLING_BACK:
            if (!run_steps(w, &result))
                return;
            if (result.code != 0)
                w->error = result;
            finish(w);
            break;
        }
    }
}

/* A service calls this for each request. */
static void submit(int account, int amount)
{
    struct transfer *transfer = malloc(sizeof *transfer);
    struct worker *w = SLIST_FIRST(&idle);

    if (transfer == NULL)
        abort();
    *transfer = (struct transfer){.account = account, .amount = amount};
    STAILQ_INSERT_TAIL(&waiting, transfer, link);
    if (w != NULL) {
        SLIST_REMOVE_HEAD(&idle, link);
        uv_timer_start(&w->timer, on_timer, 0, 0);
    }
}

int main(int argc, char **argv)
{
    long transfers = argc > 3 ? strtol(argv[3], NULL, 10) : 500;
    long pool_size = argc > 4 ? strtol(argv[4], NULL, 10) : 20;
    struct worker *pool;
    struct tx_error e;

    if (argc < 3 || transfers < 1 || transfers > 1000000 || pool_size < 1) {
        printf("usage: event_loop CONNINFO_A CONNINFO_B [TRANSFERS [POOL_SIZE]]\n");
        return 1;
    }
    if (tx_client_new(&client, NULL, &e) != 0) { /* needs no coordinator yet */
        printf("%s\n", e.msg);
        return 1;
    }
    conninfos = argv + 1;
    setvbuf(stdout, NULL, _IOLBF, 0);
    pool = calloc((size_t)pool_size, sizeof *pool);
    if (pool == NULL)
        abort();
    for (struct worker *w = pool; w < pool + pool_size; w++) {
        uv_timer_init(uv_default_loop(), &w->timer);
        uv_timer_init(uv_default_loop(), &w->reread_timer);
        w->timer.data = w;
        w->reread_timer.data = w;
        for (int i = 0; i < BANKS; i++)
            w->connections[i].worker = w;
        uv_timer_start(&w->reread_timer, on_reread, REREAD_MS, REREAD_MS);
        uv_unref((uv_handle_t *)&w->reread_timer);
        SLIST_INSERT_HEAD(&idle, w, link);
    }

    for (int account = 1; account <= transfers; account++)
        submit(account, 1);
    uv_run(uv_default_loop(), UV_RUN_DEFAULT);

    for (struct worker *w = pool; w < pool + pool_size; w++) {
        disconnect(&w->connections[0]);
        disconnect(&w->connections[1]);
        uv_close((uv_handle_t *)&w->timer, NULL);
        uv_close((uv_handle_t *)&w->reread_timer, NULL);
    }
    uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    free(pool);
    tx_client_close(client);
    return exit_code;
}
