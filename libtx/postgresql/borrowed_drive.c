/* borrowed_drive: executes requests on a driver's PGconn, for txn_drive(). It collects each reply in its
 * exchange.
 */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/postgresql/borrowed.h"
#include "libtx/shared/db/postgresql_standby.h"
#include "libtx/txn/step.h"

enum {
    DRIVE_SLICE_MS = 100,   /* the longest delay of an interpreter's signal handlers */
    DRIVE_HANDOVER_MS = 10, /* the longest delay of our replies while the caller waits for its own */
};

/* Notices. A PGresult keeps the receiver's argument after its connection is closed. So the argument must not be
 * the watch, which may be freed by then.
 */

static _Thread_local const struct exchange *drive_reading;

void tx_conn_note_warning(tx_conn *conn)
{
    if (borrowed_of(conn) != NULL)
        borrowed_of(conn)->warned = true;
}

static void drive_notice(void *default_receiver, const void *notice)
{
    const struct exchange *x = drive_reading;

    if (x != NULL) {
        const char *severity = borrowed_of(x->conn)->pq.resultErrorField(notice, LIBPQ_SEVERITY);

        if (severity == NULL || strcmp(severity, "WARNING") == 0)
            tx_conn_note_warning(x->conn);
        if (strncmp(x->sql, "ROLLBACK", strlen("ROLLBACK")) == 0 && strstr(x->sql, "PREPARE") == NULL)
            return; /* after a failed PREPARE, it warns of a missing transaction */
    }
    ((libpq_receiver *)default_receiver)(NULL, notice);
}

/* A driver's own receiver stays, because libpq does not return its argument. False: out of memory. */
static bool drive_listen(const struct libpq *pq, void *pgconn)
{
    void *none = pq->connectStart("="); /* an invalid string, so it connects nowhere */
    libpq_receiver *receiver = pq->setNoticeReceiver(none, NULL, NULL);

    pq->finish(none);
    if (pq->setNoticeReceiver(pgconn, NULL, NULL) == receiver)
        (void)pq->setNoticeReceiver(pgconn, drive_notice, (void *)receiver);
    return receiver != NULL;
}

/* One request */

#define REOPEN "; BEGIN"

/* Returns whether REOPEN follows the request. COMMIT PREPARED allows no further statement. */
static bool drive_reopens(const struct exchange *x)
{
    const char *last;

    if ((x->conn->abilities & TX_REOPENS) == 0)
        return false;
    last = strrchr(x->sql, ';');
    last = last != NULL ? last + strspn(last, "; ") : x->sql;
    if (strcmp(last, PG_AWAIT_STANDBY) == 0)
        return strstr(x->sql, "PREPARE TRANS") != NULL;
    return strcmp(last, "COMMIT") == 0 || strncmp(last, "PREPARE TRANS", strlen("PREPARE TRANS")) == 0;
}

static void drive_reply(struct txn *t, const struct exchange *x)
{
    struct borrowed *w = (struct borrowed *)x->conn->watch;
    char sqlstate[sizeof x->reply.sqlstate];
    const struct tx_reply reply = {x->reply.kind, w->warned, NULL, sqlstate, 0};

    memcpy(sqlstate, x->reply.sqlstate, sizeof sqlstate);
    w->is_reopened = reply.kind == TX_REPLY_OK && drive_reopens(x);
    (void)txn_reply(t, x->id, &reply, NULL);
}

/* Ends the reply as lost. Returns true, because the reply is then complete. */
static bool drive_lose(struct exchange *x, const char *why)
{
    if (x->reply.kind == TX_REPLY_OK) /* otherwise keep the server's own error */
        snprintf(x->reply.text, sizeof x->reply.text, "%s", why);
    x->reply.kind = TX_REPLY_LOST;
    x->reply.sqlstate[0] = '\0';
    return true;
}

/* Returns whether libtx can itself send on the driver's connection. The connection must be idle, and its
 * encoding must need no conversion, because only the driver can convert an error's text. */
static bool drive_can_send(const struct libpq *pq, void *pgconn)
{
    const char *encoding = pq->parameterStatus(pgconn, "client_encoding");

    return encoding != NULL && (strcmp(encoding, "UTF8") == 0 || strcmp(encoding, "SQL_ASCII") == 0) &&
           (pq->pipelineStatus == NULL || pq->pipelineStatus(pgconn) == 0) &&
           pq->transactionStatus(pgconn) != LIBPQ_ACTIVE;
}

/* Returns false if the caller must execute it. A blocking connection does not block here, because a request
 * fits into the socket's empty buffer. */
static bool drive_send(struct txn *t, const struct tx_request *r)
{
    struct borrowed *w = (struct borrowed *)r->conn->watch;
    struct exchange *x = r->conn->branch->exchange;
    void *pgconn = w != NULL ? w->pgconn : NULL;
    char reopening[CONN_SQL_SIZE + sizeof REOPEN];
    const char *sql = r->sql;
    int left;

    if (pgconn == NULL || !drive_can_send(&w->pq, pgconn))
        return false;
    w->is_listening = w->is_listening || drive_listen(&w->pq, pgconn);
    if (!w->is_listening)
        return false;
    w->id = r->id;
    w->n_unclaimed = 0;
    w->warned = false;
    x->reply.kind = TX_REPLY_OK;
    x->reply.sqlstate[0] = '\0';
    if (drive_reopens(x)) {
        strcpy(stpcpy(reopening, sql), REOPEN);
        sql = reopening;
    }
    left = w->pq.sendQuery(pgconn, sql) ? w->pq.flush(pgconn) : -1;
    w->is_unsent = left > 0;
    if (left < 0) {
        (void)drive_lose(x, w->pq.errorMessage(pgconn));
        drive_reply(t, x);
    }
    return true;
}

/* Returns false if the result is not the server's answer to a request. The watch has stored its value. */
static bool drive_take_result(const struct libpq *pq, void *result, struct conn_reply *reply)
{
    int kind = pq->resultStatus(result);
    const char *sqlstate = pq->resultErrorField(result, LIBPQ_SQLSTATE);
    const char *text = pq->resultErrorField(result, LIBPQ_MESSAGE);
    bool is_refusal = kind == LIBPQ_FATAL_ERROR && sqlstate != NULL && text != NULL;

    if (is_refusal) {
        reply->kind = TX_REPLY_ERROR;
        snprintf(reply->sqlstate, sizeof reply->sqlstate, "%s", sqlstate);
        snprintf(reply->text, sizeof reply->text, "%s", text);
    }
    pq->clear(result);
    return is_refusal || kind == LIBPQ_COMMAND_OK || kind == LIBPQ_TUPLES_OK;
}

/* ◆ Between two calls of txn_drive(), a signal's handler may close the connection, or execute a statement,
 * which discards our results. Their absence must not count as success. */
static bool drive_is_spoiled(const struct borrowed *w)
{
    return w->pgconn == NULL || w->n_unclaimed != 0 || w->pq.transactionStatus(w->pgconn) != LIBPQ_ACTIVE;
}

/* Returns true when the reply is complete. */
static bool drive_receive(struct exchange *x)
{
    struct borrowed *w = (struct borrowed *)x->conn->watch;
    const struct libpq *pq = &w->pq;
    void *pgconn = w->pgconn, *result;

    if (drive_is_spoiled(w))
        return drive_lose(x, "the connection was closed or used during the request");
    w->is_unsent = w->is_unsent && pq->flush(pgconn) > 0;
    if (!pq->consumeInput(pgconn))
        return drive_lose(x, pq->errorMessage(pgconn));
    while (!pq->isBusy(pgconn)) {
        w->is_reading = true;
        result = pq->getResult(pgconn);
        w->is_reading = false;
        if (result == NULL)
            return true;
        w->n_unclaimed--;
        if (!drive_take_result(pq, result, &x->reply))
            return drive_lose(x, pq->errorMessage(pgconn));
    }
    return false;
}

/* The loop */

struct drive_wait {
    size_t n; /* our own open requests */
    struct exchange *open[BRANCH_LIMIT];
    struct pollfd fds[BRANCH_LIMIT + 1]; /* -1 for a spoiled request */
    bool has_spoiled, awaits_caller;     /* the latter: the caller is executing a request itself */
};

static void drive_list_open(const struct txn *t, struct drive_wait *wait)
{
    wait->n = 0;
    wait->has_spoiled = wait->awaits_caller = false;
    for (size_t i = 0; i < t->n_branches; i++) {
        struct exchange *x = t->branches[i]->exchange;
        const struct borrowed *w;
        int fd;

        if (x == NULL || x->state != EXCHANGE_SENT)
            continue;
        w = borrowed_of(x->conn);
        if (w == NULL || w->id != x->id) {
            wait->awaits_caller = true;
            continue;
        }
        fd = drive_is_spoiled(w) ? -1 : w->pq.socket(w->pgconn);
        wait->has_spoiled |= fd < 0;
        wait->fds[wait->n] = (struct pollfd){fd, w->is_unsent ? POLLIN | POLLOUT : POLLIN, 0};
        wait->open[wait->n++] = x;
    }
}

/* Takes the replies that arrive. Returns false after a signal, or if nothing has happened. It also reads if
 * no socket is ready: see DRIVER_REREAD_MS. */
static bool drive_sleep(struct txn *t, struct drive_wait *wait, int wait_ms)
{
    int n_ready;

    wait->fds[wait->n] = (struct pollfd){txn_fd(t), POLLIN, 0};
    n_ready = poll(wait->fds, wait->n + 1, wait->has_spoiled ? 0 : wait_ms);
    for (size_t i = 0; i < wait->n; i++) {
        drive_reading = wait->open[i];
        if ((n_ready == 0 || wait->fds[i].fd < 0 || wait->fds[i].revents != 0) && drive_receive(wait->open[i]))
            drive_reply(t, wait->open[i]);
    }
    drive_reading = NULL;
    return n_ready > 0;
}

/* Turns the request into a TX_WAIT for the caller's ROLLBACK, if the connection needs one. */
static bool drive_yield(struct tx_conn *conn, struct tx_request *r)
{
    struct borrowed *w = borrowed_of(conn);

    if (w == NULL || !w->is_reopened)
        return false;
    w->is_reopened = false;
    if (r->action != TX_WAIT) /* it is handed out again */
        conn->branch->exchange->state = EXCHANGE_TO_SEND;
    *r = (struct tx_request){.action = TX_WAIT, .conn = conn, .user = conn->user, .result = r->result};
    return true;
}

/* Returns false if the caller must get this TX_WAIT. Its ROLLBACKs wait until all votes are in, so that they
 * overlap the decision. */
static bool drive_await(struct txn *t, struct tx_request *r, uint64_t until_ms)
{
    struct drive_wait wait;
    uint64_t now_ms = clock_now_ms();
    int wait_ms = r->wait_ms;

    drive_list_open(t, &wait);
    for (size_t i = 0; wait.n == 0 && i < t->n_branches; i++) {
        if (t->branches[i]->exchange != NULL && drive_yield(t->branches[i]->exchange->conn, r))
            return false;
    }
    if (wait.awaits_caller) {
        r->wait_ms = wait.n > 0 ? MIN(wait_ms, DRIVE_HANDOVER_MS) : wait_ms;
        return false;
    }
    r->wait_ms = 0;
    return now_ms < until_ms && drive_sleep(t, &wait, MIN(wait_ms, (int)(until_ms - now_ms)));
}

enum tx_action txn_drive(txn *t, struct tx_request *request)
{
    uint64_t until_ms = clock_now_ms() + DRIVE_SLICE_MS;
    struct drive_wait wait;
    enum tx_action action;

    if (client_check_process(t->client, NULL) != TX_OK)
        return txn_step(t, request);
    /* The caller may have spent all the time on another server. Replies that are here must not time out. */
    drive_list_open(t, &wait);
    if (wait.n > 0)
        (void)drive_sleep(t, &wait, 0);
    do
        action = txn_step(t, request);
    while (action == TX_WAIT ? drive_await(t, request, until_ms)
                             : (action == TX_QUERY || action == TX_SCRIPT) &&
                                   !drive_yield(request->conn, request) && drive_send(t, request));
    return request->action;
}
