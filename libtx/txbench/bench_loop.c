/* bench_loop: drives the transfers of all clients from one epoll loop. */
#include "libtx/txbench/bench_loop.h"

#include <errno.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

enum { EVENTS_LIMIT = 256 };

enum slot_state { SLOT_THINKING, SLOT_BEGINNING, SLOT_WORKING, SLOT_COMMITTING, SLOT_ROLLING_BACK, SLOT_OVER };

/* One connection, and the request that it executes. */
struct link {
    struct slot *slot;
    PGconn *conn;              /* NULL: this link stands for txn_fd() */
    PQnoticeReceiver receiver; /* the one to restore after the run */
    uint32_t events;           /* as registered with epoll */
    bool is_busy, warned;
    uint64_t id;      /* libtx's request; 0: the transfer's own statement */
    PGresult *result; /* the error, or else the first result with a row */
};

/* One client's transfer. */
struct slot {
    struct loop *loop;
    struct bench_client *client;
    enum slot_state state;
    txn *txn;
    double due;   /* when to advance without an event */
    double since; /* when the measured part of the transfer began */
    bool failed;
    unsigned n_busy;
    struct link wakeup, links[BENCH_DATABASES];
};

struct loop {
    const struct bench_loop_options *options;
    struct bench_samples *latencies;
    int epoll;
    double end;
    struct slot *slots;
    unsigned n_slots;
};

/* Keeps the first error. The slot starts no further transfer. */
static void slot_fail(struct slot *s, const char *what, const char *why)
{
    if (!s->failed)
        snprintf(s->client->error, sizeof s->client->error, "%s: %s", what, why);
    s->failed = true;
}

/* Connections */

/* Without events, stops watching the descriptor. */
static void link_watch(struct link *l, int fd, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = l};
    int op = events == 0 ? EPOLL_CTL_DEL : l->events == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;

    if (events != l->events && epoll_ctl(l->slot->loop->epoll, op, fd, &event) != 0)
        slot_fail(l->slot, "epoll_ctl", strerror(errno));
    l->events = events;
}

static void link_take_notice(void *link, const PGresult *notice)
{
    const char *severity = PQresultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED);

    if (severity != NULL && strcmp(severity, "WARNING") == 0)
        ((struct link *)link)->warned = true;
}

static struct tx_reply link_make_reply(const struct link *l, bool is_lost)
{
    struct tx_reply reply = {.kind = TX_REPLY_OK, .warned = l->warned};

    if (is_lost) {
        reply.kind = TX_REPLY_LOST;
        reply.text = PQerrorMessage(l->conn);
    } else if (PQntuples(l->result) > 0) {
        reply.text = PQgetvalue(l->result, 0, 0);
    } else if (l->result != NULL) {
        reply.kind = TX_REPLY_ERROR;
        reply.text = PQresultErrorMessage(l->result);
        reply.sqlstate = PQresultErrorField(l->result, PG_DIAG_SQLSTATE);
    }
    return reply;
}

static void link_finish(struct link *l, bool is_lost)
{
    struct tx_reply reply = link_make_reply(l, is_lost);
    struct slot *s = l->slot;
    struct tx_error e;

    if (!l->is_busy)
        return;
    if (l->id == 0 && reply.kind != TX_REPLY_OK)
        slot_fail(s, "UPDATE", reply.text);
    else if (l->id != 0 && txn_reply(s->txn, l->id, &reply, &e) != TX_OK)
        slot_fail(s, "txn_reply", e.msg);
    PQclear(l->result);
    l->result = NULL;
    l->is_busy = false;
    s->n_busy--;
    s->due = 0;
}

/* The client still owns the PGconn, so this only cuts its socket. */
static void link_close(struct link *l)
{
    int fd = PQsocket(l->conn);

    if (fd >= 0) {
        link_watch(l, fd, 0);
        (void)shutdown(fd, SHUT_RDWR);
    }
    link_finish(l, true);
}

static void link_flush(struct link *l)
{
    int left = PQflush(l->conn);

    if (left < 0)
        link_close(l);
    else
        link_watch(l, PQsocket(l->conn), left > 0 ? EPOLLIN | EPOLLOUT : EPOLLIN);
}

static void link_send(struct link *l, uint64_t id, const char *sql)
{
    l->id = id;
    l->is_busy = true;
    l->warned = false;
    l->slot->n_busy++;
    if (PQsendQuery(l->conn, sql))
        link_flush(l);
    else
        link_close(l);
}

static void link_receive(struct link *l)
{
    if (!PQconsumeInput(l->conn)) {
        link_close(l);
        return;
    }
    if (l->events & EPOLLOUT)
        link_flush(l);
    while (l->is_busy && !PQisBusy(l->conn)) {
        PGresult *r = PQgetResult(l->conn);

        if (r != NULL && l->id == 0)
            tx_conn_note_result(l->slot->client->session[l - l->slot->links], PQcmdStatus(r),
                                PQresultStatus(r) == PGRES_FATAL_ERROR ? 'E' : 0);
        if (r == NULL) {
            link_finish(l, PQstatus(l->conn) != CONNECTION_OK);
        } else if (PQresultStatus(r) == PGRES_FATAL_ERROR || (l->result == NULL && PQntuples(r) > 0)) {
            PQclear(l->result);
            l->result = r;
        } else {
            PQclear(r);
        }
    }
}

/* Transfers */

static void slot_end(struct slot *s)
{
    link_watch(&s->wakeup, txn_fd(s->txn), 0);
    txn_free(s->txn);
    s->txn = NULL;
    s->state = s->failed ? SLOT_OVER : SLOT_THINKING;
    s->due = bench_now() + s->loop->options->think_ms / 1e3;
}

/* Commits, or rolls back after a failure, because other transfers may wait for the locks. */
static void slot_start_ending(struct slot *s)
{
    struct tx_error e;

    if (s->loop->options->commit_alone)
        s->since = bench_now();
    s->state = s->failed ? SLOT_ROLLING_BACK : SLOT_COMMITTING;
    if ((s->failed ? txn_start_rollback(s->txn, &e) : txn_start_commit(s->txn, s->client->setup->when, &e)) ==
        TX_OK)
        return;
    slot_fail(s, "txn_start_commit", e.msg);
    slot_end(s);
}

static void slot_start(struct slot *s)
{
    struct bench_client *c = s->client;
    struct tx_error e;

    s->since = bench_now();
    s->state = SLOT_OVER;
    if (s->failed || s->since >= s->loop->end)
        return;
    if (txn_start(c->setup->client, &s->txn, &e) != TX_OK) {
        slot_fail(s, "txn_start", e.msg);
        return;
    }
    s->state = SLOT_BEGINNING;
    link_watch(&s->wakeup, txn_fd(s->txn), EPOLLIN);
    for (unsigned i = 0; !s->failed && i < c->setup->branches; i++) {
        unsigned flags = PQtransactionStatus(c->conn[i]) == PQTRANS_IDLE ? TXN_IDLE : 0;

        if (txn_enlist(s->txn, c->setup->resource[i], c->session[i], flags, &e) != TX_OK)
            slot_fail(s, "txn_enlist", e.msg);
    }
}

static void slot_start_work(struct slot *s)
{
    bench_statement sql[BENCH_DATABASES];

    s->state = SLOT_WORKING;
    bench_choose_work(s->client, "", sql);
    for (unsigned i = 0; !s->failed && i < s->client->setup->branches; i++)
        link_send(&s->links[i], 0, sql[i]);
}

static void slot_take_result(struct slot *s, const struct tx_error *result)
{
    if (result->code != TX_OK)
        slot_fail(s, s->state == SLOT_BEGINNING ? "begin" : "commit", result->msg);
    if (s->state == SLOT_BEGINNING) {
        slot_start_work(s);
        return;
    }
    if (!s->failed && !bench_sample(s->loop->latencies, bench_now() - s->since))
        slot_fail(s, "latency", "out of memory");
    slot_end(s);
}

static struct link *slot_find_link(struct slot *s, const struct tx_request *r)
{
    return &s->links[(PGconn **)r->user - s->client->conn];
}

static void slot_step(struct slot *s)
{
    struct tx_request r;

    switch (txn_step(s->txn, &r)) {
    case TX_QUERY:
    case TX_SCRIPT:
        link_send(slot_find_link(s, &r), r.id, r.sql);
        break;
    case TX_CLOSE:
        link_close(slot_find_link(s, &r));
        break;
    case TX_WAIT:
        s->due = bench_now() + r.wait_ms / 1e3;
        break;
    case TX_DONE:
        slot_take_result(s, &r.result);
        break;
    }
}

static void slot_advance(struct slot *s)
{
    while (s->state != SLOT_OVER && s->due <= bench_now()) {
        if (s->state == SLOT_THINKING)
            slot_start(s);
        else if (s->state != SLOT_WORKING)
            slot_step(s);
        else if (s->n_busy == 0)
            slot_start_ending(s);
        else
            s->due = INFINITY;
    }
}

static void slot_open(struct slot *s, struct loop *loop, struct bench_client *c)
{
    struct tx_error e;

    *s = (struct slot){.loop = loop, .client = c, .wakeup.slot = s};
    for (unsigned i = 0; i < c->setup->branches; i++) {
        struct link *l = &s->links[i];

        *l = (struct link){.slot = s, .conn = c->conn[i]};
        l->receiver = PQsetNoticeReceiver(l->conn, link_take_notice, l);
        (void)PQsetnonblocking(l->conn, 1);
        if (c->session[i] == NULL &&
            tx_conn_new(&c->session[i], TX_POSTGRESQL, TX_SCRIPT_VALUE | TX_WARNINGS | TX_TAGS,
                        (uint64_t)PQbackendPID(l->conn), &c->conn[i], &e) != TX_OK)
            slot_fail(s, "tx_conn_new", e.msg);
    }
}

static bool slot_close(struct slot *s)
{
    for (unsigned i = 0; i < s->client->setup->branches; i++) {
        PQsetNoticeReceiver(s->links[i].conn, s->links[i].receiver, NULL);
        (void)PQsetnonblocking(s->links[i].conn, 0);
    }
    if (s->failed)
        fprintf(stderr, "txbench: step: %s\n", s->client->error);
    return !s->failed;
}

/* The loop */

static void loop_wait(struct loop *loop, double until)
{
    struct epoll_event events[EVENTS_LIMIT];
    double ms = MIN((until - bench_now()) * 1e3, 1000);
    int n = epoll_wait(loop->epoll, events, EVENTS_LIMIT, ms > 0 ? (int)ms + 1 : 0);

    for (int i = 0; i < n; i++) {
        struct link *l = events[i].data.ptr;

        if (l->conn != NULL)
            link_receive(l);
        else
            l->slot->due = 0;
    }
}

static void *loop_run(void *arg)
{
    struct loop *loop = arg;

    for (;;) {
        double now = bench_now(), until = INFINITY;
        bool is_over = true;

        for (struct slot *s = loop->slots; s < loop->slots + loop->n_slots; s++) {
            if (s->due <= now)
                slot_advance(s);
            if (s->state == SLOT_OVER)
                continue;
            is_over = false;
            until = MIN(until, s->due);
        }
        if (is_over)
            return NULL;
        loop_wait(loop, until);
    }
}

/* The loop needs a thread of its own, because the calling thread's processor time is not counted (bench_cpu.h).
 */
static bool loop_run_in_thread(struct loop *loop)
{
    pthread_t thread;

    if (pthread_create(&thread, NULL, loop_run, loop) == 0)
        return pthread_join(thread, NULL) == 0;
    fprintf(stderr, "txbench: step: cannot start a thread\n");
    return false;
}

bool bench_loop_run(struct bench_client *const *clients, unsigned n, const struct bench_loop_options *options,
                    struct bench_samples *latencies)
{
    struct loop loop = {options, latencies, epoll_create1(EPOLL_CLOEXEC), bench_now() + options->seconds,
                        NULL,    n};
    struct slot *slots = loop.epoll >= 0 ? calloc(n, sizeof *slots) : NULL;
    bool ok = slots != NULL;

    if (ok) {
        for (unsigned i = 0; i < n; i++)
            slot_open(&slots[i], &loop, clients[i]);
        loop.slots = slots;
        ok = loop_run_in_thread(&loop);
        for (unsigned i = 0; i < n; i++)
            ok = slot_close(&slots[i]) && ok;
    } else {
        perror("txbench: step");
    }
    free(slots);
    if (loop.epoll >= 0)
        close(loop.epoll);
    return ok;
}
