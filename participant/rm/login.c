/* login: limits the logins' threads, and watches the socket while a thread pauses; see login.h. */
#include "participant/rm/login.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/memory.h"
#include "participant/rm/worker.h"

enum login_state {
    LOGIN_QUEUED,    /* the pool has no thread for it yet */
    LOGIN_RUNNING,   /* the thread is in the client library */
    LOGIN_PAUSED,    /* the thread waits for the loop */
    LOGIN_ABANDONED, /* the thread is in the library, and the connection has left the pool */
    LOGIN_STOPPED,   /* the thread has ended early, and the connection is gone */
};

struct rm_login {
    const struct rm_login_ops *ops;
    struct rm_pool *pool;
    struct rm_conn *conn;
    enum login_state state;
    int socket_flags; /* the library's fcntl() flags, saved because libuv changes them */
    int duplicate;    /* a copy of `fd` for shutdown(), because the library may close its own; -1: none */
    /* The thread writes these before it pauses. */
    struct rm_worker *worker;
    int fd;
    bool writes;
    /* The loop writes this before it resumes the thread. */
    bool must_stop;
};

static unsigned n_shared_threads;

static void login_start_queued(struct rm_pool *p);

/* On the thread */

static void login_run(struct rm_worker *w, void *arg)
{
    struct rm_login *l = arg;

    l->worker = w;
    l->ops->run(l->conn, l);
}

bool rm_login_wait(struct rm_login *l, int fd, bool writes)
{
    l->fd = fd;
    l->writes = writes;
    rm_worker_pause(l->worker);
    return !l->must_stop;
}

/* On the loop */

static void login_close_duplicate(struct rm_login *l)
{
    if (l->duplicate >= 0)
        close(l->duplicate);
    l->duplicate = -1;
}

static void login_stop(struct rm_login *l)
{
    l->must_stop = true;
    rm_worker_finish(l->worker);
}

static void login_polled(uv_poll_t *poll, int status, int events)
{
    struct rm_conn *c = poll->data;
    struct rm_login *l = c->login;

    (void)status;
    (void)events;
    dial_watch(&c->dial, l->fd, rm_pool_now(l->pool));
    rm_socket_release(c); /* the library may close the socket, and another connection may get its number */
    (void)fcntl(l->fd, F_SETFL, l->socket_flags);
    if (l->ops->blocks_on_socket && (l->duplicate = fcntl(l->fd, F_DUPFD_CLOEXEC, 0)) < 0) {
        rm_conn_lost(c, strerror(errno));
        return;
    }
    l->state = LOGIN_RUNNING;
    rm_worker_resume(l->worker);
}

static void login_paused(void *arg)
{
    struct rm_login *l = arg;
    struct rm_conn *c = l->conn;
    uint64_t inode = c->dial.inode;

    login_close_duplicate(l);
    if (l->state == LOGIN_ABANDONED) {
        login_stop(l);
        return;
    }
    l->state = LOGIN_PAUSED;
    l->socket_flags = fcntl(l->fd, F_GETFL);
    if (inode == 0) /* ask early, because the answer may need a look-up */
        (void)l->pool->ops->has_several_addresses(c);
    if (!rm_socket_watch(c, l->fd, l->writes ? UV_WRITABLE : UV_READABLE, login_polled))
        rm_conn_lost(c, "cannot watch its socket");
    else if (c->dial.inode != inode) /* give each address the whole time limit, however long its look-up took */
        c->since_ms = rm_pool_now(l->pool);
}

bool rm_login_will_free_thread(const struct rm_pool *p)
{
    return p->n_login_threads > p->n_abandoned_logins;
}

static void login_retry_look_up(struct rm_pool *p)
{
    for (const struct rm_conn *c = p->conns; c != NULL; c = c->next) {
        if (c->awaits_name)
            rm_resolve_again(p);
    }
}

static void login_ran(void *arg, const char *error)
{
    struct rm_login *l = arg;
    struct rm_conn *c = l->conn;
    struct rm_pool *p = l->pool;

    login_close_duplicate(l);
    n_shared_threads -= p->n_login_threads > RM_LOGIN_OWN_THREADS;
    p->n_login_threads--;
    p->open_handles--;
    if (error != NULL && l->state == LOGIN_RUNNING && rm_login_will_free_thread(p)) {
        l->state = LOGIN_QUEUED;
        return;
    }
    if (l->state == LOGIN_ABANDONED) {
        p->n_abandoned_logins--;
        p->ops->disconnect(c, (char[TEXT_LIMIT + 1]){""});
        free(c);
    } else if (l->state == LOGIN_RUNNING) {
        c->login = NULL;
        if (error != NULL)
            rm_conn_lost(c, error);
        else
            l->ops->done(c);
    }
    free(l);
    login_retry_look_up(p);
    login_start_queued(p);
}

/* A pool with abandoned logins borrows no threads, because it might never return them. */
static bool login_has_room(const struct rm_pool *p)
{
    return p->n_login_threads < RM_LOGIN_OWN_THREADS ||
           (p->n_abandoned_logins == 0 && n_shared_threads < RM_LOGIN_SHARED_THREADS);
}

static void login_start_queued(struct rm_pool *p)
{
    static const struct rm_worker_ops ops = {.run = login_run, .done = login_ran, .paused = login_paused};

    for (struct rm_conn *c = p->conns; c != NULL && login_has_room(p); c = c->next) {
        if (c->login == NULL || c->login->state != LOGIN_QUEUED)
            continue;
        c->login->state = LOGIN_RUNNING;
        c->since_ms = rm_pool_now(p);
        p->open_handles++;
        p->n_login_threads++;
        n_shared_threads += p->n_login_threads > RM_LOGIN_OWN_THREADS;
        rm_worker_start(p->options.loop, &ops, c->login);
    }
}

void rm_login_start(struct rm_conn *c, const struct rm_login_ops *ops)
{
    c->login = memory_require(1, sizeof *c->login, "a login");
    *c->login = (struct rm_login){.ops = ops, .pool = c->pool, .conn = c, .duplicate = -1};
    login_start_queued(c->pool);
}

/* A library blocks for long only on its socket or in a name look-up. An abandoned login's socket is shut down,
 * so one that still runs must be in a look-up. */
bool rm_login_awaits_name(const struct rm_conn *c)
{
    const struct rm_login *l = c->login;

    if (l == NULL)
        return c->awaits_name;
    if (l->state == LOGIN_QUEUED)
        return l->pool->n_abandoned_logins > 0;
    return l->state == LOGIN_RUNNING && l->duplicate < 0;
}

bool rm_login_abandon(struct rm_conn *c)
{
    struct rm_login *l = c->login;

    if (l->state == LOGIN_QUEUED) {
        free(l);
        return true;
    }
    if (l->state == LOGIN_PAUSED) {
        l->state = LOGIN_STOPPED;
        login_stop(l);
        return true;
    }
    l->state = LOGIN_ABANDONED;
    l->pool->n_abandoned_logins++;
    if (l->duplicate >= 0)
        (void)shutdown(l->duplicate, SHUT_RDWR);
    return false;
}
