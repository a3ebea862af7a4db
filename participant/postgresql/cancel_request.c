/* cancel_request: sends the protocol's cancel request for one of the agent's own statements; see driver.h.
 *
 * PQcancel() waits until the server closes the socket, and nothing can interrupt it. So a frozen server gets
 * only a few of the resource's threads, and its successor gets others. A burst borrows shared ones. Further
 * requests wait, even after their connections are closed, because a statement runs on with its locks when the
 * server wakes up. */
#include <stdlib.h>
#include <utlist.h>

#include "libtx/shared/util/log.h"
#include "participant/postgresql/driver.h"
#include "participant/rm/worker.h"

struct pg_cancel_request {
    struct pg_cancel_request *prev, *next;
    struct pg_rm *rm;
    PGcancel *cancel;
    uint64_t server_run, pid;
    bool has_thread;
    bool borrows;    /* its thread is a shared one */
    bool is_delayed; /* a thread for it has failed to start */
};

static unsigned n_shared_threads;

/* `error` is NULL if the request was sent. */
static void request_end(struct pg_cancel_request *r, const char *error)
{
    if (error != NULL)
        log_line(LOG_WARN, "cancel_dropped",
                 "resource=%s pid=%llu error=\"%s\" text=\"if the session still runs the statement, end it "
                 "with pg_terminate_backend()\"",
                 r->rm->pool.options.name, (unsigned long long)r->pid, error);
    DL_DELETE(r->rm->cancel_requests, r);
    r->rm->pool.open_handles--;
    PQfreeCancel(r->cancel);
    free(r);
}

static void request_run(struct rm_worker *w, void *arg)
{
    const struct pg_cancel_request *r = arg;
    char error[256];

    (void)w;
    PQcancel(r->cancel, error, sizeof error);
}

static void request_ran(void *arg, const char *error)
{
    struct pg_cancel_request *r = arg;
    struct pg_rm *rm = r->rm;

    n_shared_threads -= r->borrows;
    r->has_thread = r->borrows = false;
    if (error != NULL && !rm->pool.closing) {
        if (!r->is_delayed)
            log_line(LOG_WARN, "cancel_delayed", "resource=%s pid=%llu error=\"%s\"", rm->pool.options.name,
                     (unsigned long long)r->pid, error);
        r->is_delayed = true;
        return; /* the tick tries again */
    }
    request_end(r, error);
    rm_pg_start_cancels(rm);
}

static bool request_has_room(const struct pg_cancel_request *r)
{
    unsigned n_threads = 0, n_at_server = 0;

    for (const struct pg_cancel_request *other = r->rm->cancel_requests; other != NULL; other = other->next) {
        if (!other->has_thread || other->borrows)
            continue;
        n_threads++;
        n_at_server += other->server_run == r->server_run;
    }
    return n_threads < PG_CANCEL_THREADS && n_at_server < PG_CANCEL_THREADS_PER_SERVER;
}

void rm_pg_start_cancels(struct pg_rm *rm)
{
    static const struct rm_worker_ops ops = {.run = request_run, .done = request_ran, .is_cancel = true};
    struct pg_cancel_request *oldest = NULL;
    unsigned n_waiting = 0;

    for (struct pg_cancel_request *r = rm->cancel_requests; r != NULL; r = r->next) {
        if (r->has_thread)
            continue;
        r->has_thread = rm->pool.closing || request_has_room(r);
        if (!r->has_thread && n_shared_threads < PG_CANCEL_SHARED_THREADS) {
            r->has_thread = r->borrows = true;
            n_shared_threads++;
        }
        if (r->has_thread)
            rm_worker_start(rm->pool.options.loop, &ops, r);
        else if (n_waiting++ == 0)
            oldest = r;
    }
    if (oldest != NULL && n_waiting > rm->pool.options.connections)
        request_end(oldest, "the server does not answer earlier cancel requests");
}

void rm_pg_conn_cancel(struct pg_conn *c)
{
    struct pg_cancel_request *r = calloc(1, sizeof *r);

    c->cancelled = true;
    if (r == NULL)
        return;
    *r = (struct pg_cancel_request){
        .rm = c->rm, .cancel = PQgetCancel(c->pg), .server_run = c->base.server.run, .pid = c->pid};
    DL_APPEND(c->rm->cancel_requests, r);
    c->rm->pool.open_handles++;
    rm_pg_start_cancels(c->rm);
}
