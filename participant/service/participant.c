/* participant: makes a C program a participant (libtx_participant.h). An agent runs inside the program, and its
 * only resource is the program's callbacks (service.h).
 *
 * One lock guards the agent, its loop and the operations. No thread sleeps while it holds the lock: a thread
 * that waits polls the loop's descriptor without it. The program's callbacks are also called without it.
 */
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "libtx/client/client.h"
#include "libtx/client/options.h"
#include "libtx/libtx_participant.h"
#include "libtx/shared/net/address.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/shared/util/thread.h"
#include "participant/agent/agent.h"
#include "participant/service/participant.h"
#include "participant/service/service.h"

enum {
    PARTICIPANT_SCAN_MS = 1000,
    PARTICIPANT_DISPATCH_MS = 10,    /* tx_participant_dispatch() begins no callback after this time */
    PARTICIPANT_STALL_MS = 3000,     /* clients give up on a participant that is silent for this long */
    PARTICIPANT_KEY_CHECK_MS = 2000, /* tx_participant_open() waits this long for the leader's first answer */
    PARTICIPANT_CLOSE_MS = 1000,     /* tx_participant_close() waits this long for the leader's check */
};

struct tx_participant {
    pid_t process;         /* the process that opened the participant */
    pthread_mutex_t mutex; /* recursive, because options.log may be called while it is held */
    uv_loop_t loop;
    uv_async_t wake; /* wakes the thread that polls the loop, when another thread has work for it */
    struct agent agent;
    struct security security;
    struct resource_config resource;
    /* The participant owns these strings, and resource.name too. */
    char *coordinators, *name, *listen, *advertise;
    struct service service;
    struct service_operation *calling; /* the operation whose callback is running */
    int failure;      /* the code that this callback has passed to tx_participant_fail(); 0: none */
    uint64_t turn_ms; /* the loop time of the last turn; 0: none yet */
    void (*log)(void *arg, const char *line);
    void *log_arg;
    pthread_t thread;
    bool threaded, stopping;
};

/* Takes the participant's lock. While it is held, the agent's log lines go to the program's options.log. */
static void participant_lock(tx_participant *p)
{
    pthread_mutex_lock(&p->mutex);
    log_divert(p->log, p->log_arg);
}

static void participant_unlock(tx_participant *p)
{
    log_divert(NULL, NULL);
    pthread_mutex_unlock(&p->mutex);
}

/* Whether this is the process that opened the participant. A child process must not use it: the thread is
 * missing there, the lock may be held for ever, and the connections belong to the parent. */
static bool participant_is_here(const tx_participant *p)
{
    return p->process == getpid();
}

static int participant_check_process(const tx_participant *p, struct tx_error *e)
{
    if (participant_is_here(p))
        return TX_OK;
    return err_set(
        e, TX_EINVAL,
        "the participant was opened before fork() and belongs to the parent process; open one in this process");
}

/* Opening a participant */

static void participant_wake(void *arg)
{
    tx_participant *p = arg;

    uv_async_send(&p->wake);
}

static char *participant_copy(const char *text)
{
    return text != NULL ? strdup(text) : NULL;
}

static struct address participant_address(const struct tx_participant_options *o)
{
    return (struct address){"options.listen", o->listen, "options.advertise", o->advertise};
}

static int participant_check(const struct tx_participant_options *o, const struct tx_participant_callbacks *cb,
                             struct tx_error *e)
{
    struct address address;

    if (o == NULL || o->resource == NULL || !wire_name_valid(o->resource))
        return err_set(e, TX_EINVAL, "options.resource: 1 to %d of a-z A-Z 0-9 _ . -", NAME_LIMIT);
    if (o->name != NULL && !wire_name_valid(o->name))
        return err_set(e, TX_EINVAL, "options.name: 1 to %d of a-z A-Z 0-9 _ . -", NAME_LIMIT);
    if (cb == NULL || cb->prepare == NULL || cb->commit == NULL || cb->rollback == NULL ||
        cb->list_in_doubt == NULL)
        return err_set(e, TX_EINVAL, "a callback is missing: prepare, commit, rollback and list_in_doubt");
    address = participant_address(o);
    return address_check(&address, e);
}

static int participant_copy_options(tx_participant *p, const struct tx_participant_options *o)
{
    const struct address address = participant_address(o);

    p->coordinators = participant_copy(options_coordinators(o->coordinators));
    p->name = participant_copy(o->name != NULL ? o->name : o->resource);
    p->listen = participant_copy(o->listen);
    p->advertise = participant_copy(address_advertised(&address));
    p->log = o->log;
    p->log_arg = o->log_arg;
    p->resource.name = participant_copy(o->resource);
    p->resource.ops = &service_ops;
    p->resource.context = &p->service;
    return p->coordinators == NULL || p->name == NULL || p->resource.name == NULL ||
                   (o->listen != NULL && (p->listen == NULL || p->advertise == NULL))
               ? TX_ENOMEM
               : TX_OK;
}

static void participant_stopped(void *arg)
{
    tx_participant *p = arg;

    uv_close((uv_handle_t *)&p->wake, NULL);
}

static void participant_free(tx_participant *p)
{
    service_close(&p->service);
    security_release(&p->security);
    pthread_mutex_destroy(&p->mutex);
    free(p->coordinators);
    free(p->name);
    free(p->listen);
    free(p->advertise);
    free((char *)(uintptr_t)p->resource.name);
    free(p);
}

/* Stops the agent, runs the loop until it is empty, and frees everything. */
static void participant_end(tx_participant *p)
{
    log_divert(p->log, p->log_arg);
    agent_stop(&p->agent, participant_stopped, p);
    uv_run(&p->loop, UV_RUN_DEFAULT);
    agent_release(&p->agent);
    uv_loop_close(&p->loop);
    log_divert(NULL, NULL);
    participant_free(p);
}

static tx_participant *participant_new(void)
{
    tx_participant *p = calloc(1, sizeof *p);
    pthread_mutexattr_t attributes;

    if (p == NULL)
        return NULL;
    p->process = getpid();
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_settype(&attributes, PTHREAD_MUTEX_RECURSIVE);
    pthread_mutex_init(&p->mutex, &attributes);
    pthread_mutexattr_destroy(&attributes);
    service_init(&p->service);
    p->service.wake = participant_wake;
    p->service.wake_arg = p;
    return p;
}

/* Whether enough file descriptors are free. A process's first libuv loop opens one for epoll, up to two for
 * io_uring (since libuv 1.45), and then a signal pipe. libuv aborts if it cannot open the pipe. */
static bool participant_may_open_loop(void)
{
    enum { NEEDED = 5 };
    int fds[NEEDED], n = 0;

    while (n < NEEDED && (fds[n] = epoll_create1(EPOLL_CLOEXEC)) >= 0)
        n++;
    for (int i = 0; i < n; i++)
        close(fds[i]);
    return n == NEEDED;
}

static int participant_open_loop(tx_participant *p, struct tx_error *e)
{
    if (!participant_may_open_loop() || uv_loop_init(&p->loop) != 0)
        return err_set(e, TX_EIO, "out of file descriptors");
    if (uv_async_init(&p->loop, &p->wake, NULL) == 0)
        return TX_OK;
    uv_loop_close(&p->loop);
    return err_set(e, TX_EIO, "out of file descriptors");
}

static int participant_begin(tx_participant *p, unsigned scan_interval_ms, struct tx_error *e)
{
    const struct agent_options options = {
        .name = p->name,
        .coordinators = p->coordinators,
        .listen = p->listen,
        .security = &p->security,
        .advertise = p->advertise,
        .scan_interval_ms = scan_interval_ms != 0 ? scan_interval_ms : PARTICIPANT_SCAN_MS,
        .n_resources = 1,
        .resources = &p->resource,
    };

    int rc;

    log_divert(p->log, p->log_arg);
    rc = agent_open(&p->agent, &p->loop, &options, e);
    log_divert(NULL, NULL);
    return rc;
}

static int participant_check_role(const tx_participant *p, struct tx_error *e)
{
    if (!p->agent.coordinator.lacks_role)
        return TX_OK;
    return err_set(
        e, TX_EDENIED,
        "identity: this key lacks the role agent. Name another in this option or ASSENT_IDENTITY: "
        "$PARTICIPANT_KEY with txadmin dev, or one from txadmin keygen FILE and txadmin key add NAME "
        "agent KEY %s",
        p->resource.name);
}

/* Waits for the leader's first answer, which shows the key's role. Only a wrong role is an error, because it is
 * final: a coordinator may still start, and an operator may still add the key or grant the resource. */
static int participant_check_key(tx_participant *p, struct tx_error *e)
{
    const struct coordinator_client *c = &p->agent.coordinator;
    const uint64_t deadline_ms = clock_now_ms() + PARTICIPANT_KEY_CHECK_MS;

    log_divert(p->log, p->log_arg);
    while (c->reception == RECEPTION_NONE && !c->lacks_role && coordinator_client_why_locked_out(c) == NULL &&
           clock_now_ms() < deadline_ms)
        uv_run(&p->loop, UV_RUN_ONCE); /* the agent's ticks end each turn */
    log_divert(NULL, NULL);
    return participant_check_role(p, e);
}

int tx_participant_open(tx_participant **out, const struct tx_participant_options *options,
                        const struct tx_participant_callbacks *callbacks, struct tx_error *error)
{
    int rc = participant_check(options, callbacks, error);
    struct tx_error e = {0};
    struct client_settings settings;
    tx_participant *p;

    if (rc != TX_OK)
        return rc;
    settings = (struct client_settings){.coordinators = options->coordinators,
                                        .identity = options->identity,
                                        .keys = options->keys,
                                        .insecure = options->insecure};
    standard_fds_reserve();
    p = participant_new();
    if (p == NULL)
        return err_set(error, TX_ENOMEM, "out of memory");
    p->service.callbacks = *callbacks;
    rc = participant_copy_options(p, options) == TX_OK ? settings_security(&settings, &p->security, &e)
                                                       : err_set(&e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK)
        rc = participant_open_loop(p, &e);
    if (rc != TX_OK) {
        participant_free(p);
        return err_set(error, rc, "%s", e.msg);
    }
    rc = participant_begin(p, options->scan_interval_ms, &e);
    if (rc == TX_OK && !p->security.insecure)
        rc = participant_check_key(p, &e);
    if (rc != TX_OK) {
        participant_end(p);
        return err_set(error, rc, "%s", e.msg);
    }
    *out = p;
    return TX_OK;
}

/* Running the program's callbacks */

static void participant_answered(tx_participant *p)
{
    struct service_operation *op, *next;

    for (op = TAILQ_FIRST(&p->service.running); op != NULL; op = next) {
        next = TAILQ_NEXT(op, link);
        if (op->answered && op != p->calling)
            service_done(&p->service, op);
    }
}

/* Turns a code that would mean yes, read-only or LATER into an error. `op` may be NULL. */
static int participant_make_failure(const struct service_operation *op, int answer)
{
    if (answer < TX_OK)
        return answer;
    return op != NULL && op->action == SERVICE_EXEC ? TX_ESTATEMENT : TX_EIO;
}

static void participant_turn(tx_participant *p)
{
    participant_answered(p);
    uv_run(&p->loop, UV_RUN_NOWAIT);
    if (p->turn_ms != 0 && uv_now(&p->loop) - p->turn_ms >= PARTICIPANT_STALL_MS)
        log_line(LOG_WARN, "stalled",
                 "resource=%s ms=%llu text=\"the thread that makes the callbacks was blocked. "
                 "If it ran a transaction that uses this participant, move that to another thread\"",
                 p->resource.name, (unsigned long long)(uv_now(&p->loop) - p->turn_ms));
    p->turn_ms = uv_now(&p->loop);
}

/* Runs one callback, without the lock. */
static void participant_call(tx_participant *p, struct service_operation *op)
{
    int rc;

    p->calling = op;
    p->failure = 0;
    participant_unlock(p);
    rc = service_call(&p->service, op);
    participant_lock(p);
    p->calling = NULL;
    /* Keep the failure if the callback has ignored the result of tx_participant_fail(). */
    if (p->failure != 0 && (rc == p->failure || rc == TX_PARTICIPANT_READ_ONLY))
        rc = participant_make_failure(op, p->failure);
    if (rc != TX_PARTICIPANT_LATER) {
        op->answer = rc;
        op->answered = true;
        op->later = false;
    }
}

/* Returns at once while a callback is running, because the thread that called it will run the remaining
 * operations. Also returns at once after tx_participant_stop().
 *
 * ◆ Returns before the queue is empty, because the caller may force its votes to disk only between two calls.
 * Clients that are refused need no forced write, so they can keep the queue full for ever. */
void tx_participant_dispatch(tx_participant *p)
{
    struct service_operation *op;
    uint64_t until_ms;

    if (!participant_is_here(p))
        return;
    participant_lock(p);
    if (p->calling != NULL || p->stopping) {
        participant_unlock(p);
        return;
    }
    participant_turn(p);
    until_ms = uv_now(&p->loop) + PARTICIPANT_DISPATCH_MS;
    while (!p->stopping && (op = service_take(&p->service, uv_now(&p->loop))) != NULL) {
        participant_call(p, op);
        participant_turn(p);
        if (uv_now(&p->loop) >= until_ms) {
            participant_wake(p);
            break;
        }
    }
    participant_unlock(p);
}

int tx_participant_fd(const tx_participant *p)
{
    return participant_is_here(p) ? uv_backend_fd(&p->loop) : -1;
}

int tx_participant_timeout_ms(tx_participant *p)
{
    uint64_t due;
    int ms;

    if (!participant_is_here(p))
        return -1;
    pthread_mutex_lock(&p->mutex);
    uv_update_time(&p->loop);
    ms = uv_backend_timeout(&p->loop);
    due = service_due_ms(&p->service);
    if (due <= uv_now(&p->loop))
        ms = 0;
    else if (due != UINT64_MAX && (ms < 0 || due - uv_now(&p->loop) < (uint64_t)ms))
        ms = (int)(due - uv_now(&p->loop));
    pthread_mutex_unlock(&p->mutex);
    return ms;
}

static void *participant_thread(void *arg)
{
    tx_participant *p = arg;
    struct pollfd fd = {.fd = tx_participant_fd(p), .events = POLLIN};
    bool stopping;

    do {
        (void)poll(&fd, 1, tx_participant_timeout_ms(p));
        tx_participant_dispatch(p);
        pthread_mutex_lock(&p->mutex);
        stopping = p->stopping;
        pthread_mutex_unlock(&p->mutex);
    } while (!stopping);
    return NULL;
}

int tx_participant_start(tx_participant *p, struct tx_error *error)
{
    int rc = participant_check_process(p, error);

    if (rc != TX_OK)
        return rc;
    if (p->threaded || p->stopping)
        return err_set(error, TX_EINVAL,
                       p->stopping ? "the participant has been stopped" : "the participant is already started");
    rc = thread_start(&p->thread, participant_thread, p);
    p->threaded = rc == 0;
    return rc == 0 ? TX_OK : err_set(error, TX_ENOMEM, "cannot start a thread: %s", strerror(rc));
}

void tx_participant_stop(tx_participant *p)
{
    if (!participant_is_here(p))
        return;
    pthread_mutex_lock(&p->mutex);
    p->stopping = true;
    pthread_mutex_unlock(&p->mutex);
    participant_wake(p);
    if (p->threaded)
        pthread_join(p->thread, NULL);
    p->threaded = false;
}

/* Stays for the leader's check of the store, and until the leader has the answer. Otherwise the position would
 * lack the last commit, and its transaction might keep its record and its named lock until the next start. */
static void participant_await_check(tx_participant *p)
{
    const uint64_t deadline_ms = clock_now_ms() + PARTICIPANT_CLOSE_MS;

    log_divert(p->log, p->log_arg);
    if (service_answer_checks(&p->service))
        agent_drain(&p->agent); /* announce the stop, so that the leader checks at once */
    while ((service_answer_checks(&p->service) || p->agent.outbox.n > 0) && clock_now_ms() < deadline_ms)
        uv_run(&p->loop, UV_RUN_ONCE); /* the agent's ticks end each turn */
    log_divert(NULL, NULL);
}

void tx_participant_close(tx_participant *p)
{
    if (p == NULL || !participant_is_here(p))
        return;
    tx_participant_stop(p);
    participant_await_check(p);
    participant_end(p);
}

/* Joining transactions and answering callbacks */

int tx_participant_join(tx_participant *p, const char *context, char branch[TX_BRANCH_SIZE],
                        struct tx_error *error)
{
    struct wire_exec x = {.number = 0};
    struct context c;
    struct tx_error e = {0};
    int rc = participant_check_process(p, error);

    if (rc != TX_OK)
        return rc;
    if (context == NULL || !context_parse(context, &c))
        return err_set(error, TX_EINVAL, "not a transaction's context");
    if (strcmp(c.resource, p->resource.name) != 0)
        return err_set(error, TX_EINVAL, "the context is for %s, and this is %s", c.resource, p->resource.name);
    x.id = c.id;
    x.branch = c.branch;
    x.number = c.number;
    x.timeout_ms = c.timeout_ms;
    x.resource = c.resource;
    participant_lock(p);
    uv_update_time(&p->loop);
    rc = p->stopping ? err_set(&e, TX_EROLLBACK, "this service is being stopped")
                     : participant_check_role(p, &e);
    if (rc == TX_OK)
        rc = agent_exec_join(&p->agent.server, &x, &e);
    participant_unlock(p);
    participant_wake(p);
    if (rc != TX_OK)
        return err_set(error, rc, "%s", e.msg);
    gid_format(&c.id, c.branch, branch);
    return TX_OK;
}

void tx_participant_answer(tx_participant *p, const char *branch, int answer, const char *result)
{
    if (!participant_is_here(p))
        return;
    participant_lock(p);
    service_answer(&p->service, branch, answer, result);
    participant_unlock(p);
    participant_wake(p);
}

int tx_participant_fail(tx_participant *p, int answer, const char *reason)
{
    if (!participant_is_here(p))
        return participant_make_failure(NULL, answer);
    participant_lock(p);
    p->failure = answer;
    answer = participant_make_failure(p->calling, answer);
    if (p->calling != NULL)
        snprintf(p->calling->text, sizeof p->calling->text, "%s", reason != NULL ? reason : "");
    participant_unlock(p);
    return answer;
}

void participant_report_obstacle(tx_participant *p, const char *text)
{
    participant_lock(p);
    snprintf(p->service.obstacle, sizeof p->service.obstacle, "%s", text);
    participant_unlock(p);
}

void participant_note_journal(tx_participant *p)
{
    p->service.has_journal = true;
}

uint64_t participant_get_group(tx_participant *p)
{
    uint64_t group;

    participant_lock(p);
    group = p->agent.group;
    participant_unlock(p);
    return group;
}
