/* connection: the one connection to the server, and its requests; see driver.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/redis/driver.h"

struct redis_request {
    STAILQ_ENTRY(redis_request) next;
    enum redis_need need;
    struct buf bytes; /* empty once they are sent, and for redis_await_up() */
    redis_reply_cb done;
    void *arg;
};

/* A socket. It outlives its resource's interest in it, because libuv closes a handle later. */
struct redis_link {
    uv_poll_t poll;
    int events;
    redisAsyncContext *context; /* NULL once hiredis has freed it */
    struct redis_rm *rm;        /* NULL once the resource has given it up */
};

static uint64_t redis_now(const struct redis_rm *rm)
{
    return uv_now(rm->options.loop);
}

/* Words and replies */

static void redis_put_header(struct buf *b, char type, size_t n)
{
    char header[32];

    buf_put_bytes(b, header, (size_t)snprintf(header, sizeof header, "%c%zu\r\n", type, n));
}

void redis_put(struct redis_words *w, const void *word, size_t size)
{
    redis_put_header(&w->bytes, '$', size);
    buf_put_bytes(&w->bytes, word, size);
    buf_put_bytes(&w->bytes, "\r\n", 2);
    w->n++;
}

void redis_put_text(struct redis_words *w, const char *word)
{
    redis_put(w, word, strlen(word));
}

void redis_put_number(struct redis_words *w, uint64_t number)
{
    char digits[24];

    redis_put(w, digits, (size_t)snprintf(digits, sizeof digits, "%" PRIu64, number));
}

const char *redis_text_at(const redisReply *reply, size_t i)
{
    bool exists = reply != NULL && reply->type == REDIS_REPLY_ARRAY && i < reply->elements;

    return exists && reply->element[i]->str != NULL ? reply->element[i]->str : "";
}

uint64_t redis_number_at(const redisReply *reply, size_t i)
{
    return strtoull(redis_text_at(reply, i), NULL, 10);
}

/* Requests */

static void redis_answer_first(struct redis_requests *queue, const redisReply *reply, const char *error)
{
    struct redis_request *r = STAILQ_FIRST(queue);

    STAILQ_REMOVE_HEAD(queue, next);
    buf_release(&r->bytes);
    r->done(r->arg, reply, error);
    free(r);
}

static void redis_replied(redisAsyncContext *context, void *answer, void *arg)
{
    struct redis_rm *rm = ((struct redis_link *)arg)->rm;
    const redisReply *reply = answer;

    (void)context;
    if (rm == NULL || reply == NULL)
        return;
    rm->heard_ms = redis_now(rm);
    rm->untried = NULL;
    redis_answer_first(&rm->sent, reply, reply->type == REDIS_REPLY_ERROR ? reply->str : NULL);
}

static void redis_write(struct redis_rm *rm, struct redis_request *r)
{
    if (STAILQ_EMPTY(&rm->sent))
        rm->heard_ms = redis_now(rm);
    STAILQ_INSERT_TAIL(&rm->sent, r, next);
    buf_put_u8(&r->bytes, 0); /* hiredis reads one byte past a command without arguments */
    if (r->bytes.failed ||
        redisAsyncFormattedCommand(rm->link->context, redis_replied, rm->link, (const char *)r->bytes.data,
                                   r->bytes.len - 1) != REDIS_OK)
        memory_exhausted("a request to Redis");
    buf_release(&r->bytes);
}

/* Sends or answers the requests that wait, if there is a connection. */
static void redis_serve(uv_timer_t *timer)
{
    struct redis_rm *rm = timer->data;
    struct redis_request *r;

    while (rm->state >= REDIS_UNFIT && (r = STAILQ_FIRST(&rm->waiting)) != NULL) {
        if (rm->state == REDIS_UNFIT && r->need == REDIS_FIT_SERVER) {
            redis_answer_first(&rm->waiting, NULL, rm->error);
        } else if (r->bytes.len == 0) {
            redis_answer_first(&rm->waiting, NULL, NULL);
        } else {
            STAILQ_REMOVE_HEAD(&rm->waiting, next);
            redis_write(rm, r);
        }
    }
}

void redis_send(struct redis_rm *rm, enum redis_need need, struct redis_words *head,
                const struct redis_words *tail, redis_reply_cb done, void *arg)
{
    struct redis_request *r = memory_require(1, sizeof *r, "a request to Redis");

    *r = (struct redis_request){.need = need, .done = done, .arg = arg};
    if (head->n > 0) {
        redis_put_header(&r->bytes, '*', head->n + (tail != NULL ? tail->n : 0));
        buf_put_bytes(&r->bytes, head->bytes.data, head->bytes.len);
    }
    if (tail != NULL)
        buf_put_bytes(&r->bytes, tail->bytes.data, tail->bytes.len);
    if (r->bytes.failed || head->bytes.failed)
        memory_exhausted("a request to Redis");
    buf_release(&head->bytes);
    if (need == REDIS_CHECKING) {
        redis_write(rm, r);
        return;
    }
    STAILQ_INSERT_TAIL(&rm->waiting, r, next);
    if (rm->closed == NULL)
        uv_timer_start(&rm->soon, redis_serve, 0, 0);
}

void redis_ask(struct redis_rm *rm, const char *const *words, redis_reply_cb done, void *arg)
{
    struct redis_words w = {0};

    while (*words != NULL)
        redis_put_text(&w, *words++);
    redis_send(rm, REDIS_ANY_SERVER, &w, NULL, done, arg);
}

void redis_await_up(struct redis_rm *rm, redis_reply_cb done, void *arg)
{
    struct redis_words none = {0};

    redis_send(rm, REDIS_FIT_SERVER, &none, NULL, done, arg);
}

/* The resource's state */

/* Enters a state, and reports it if that is news. `error` is NULL for REDIS_UP. */
static void redis_enter(struct redis_rm *rm, enum redis_state state, const char *error)
{
    struct tx_error e = {0};
    bool is_news;

    if (error != NULL)
        (void)err_set(&e, TX_EUNREACHABLE, "%.*s", TEXT_LIMIT - 3, error); /* makes it valid UTF-8 */
    is_news = (state == REDIS_UP) != (rm->state == REDIS_UP) || strcmp(rm->error, e.msg) != 0;
    rm->state = state;
    snprintf(rm->error, sizeof rm->error, "%.*s", TEXT_LIMIT, e.msg);
    if (is_news && rm->closed == NULL)
        rm->options.status(rm->options.arg, state == REDIS_UP, error != NULL ? rm->error : NULL);
}

void redis_set_fitness(struct redis_rm *rm, const char *problem)
{
    rm->is_checking = false;
    rm->checked_ms = redis_now(rm);
    uv_timer_start(&rm->soon, redis_serve, 0, 0);
    redis_enter(rm, problem == NULL ? REDIS_UP : REDIS_UNFIT, problem);
}

void redis_disconnect(struct redis_rm *rm, const char *why)
{
    struct redis_requests failed = STAILQ_HEAD_INITIALIZER(failed);
    struct redis_link *link = rm->link;
    char reason[TEXT_LIMIT + 1];

    snprintf(reason, sizeof reason, "%s", why); /* `why` may belong to the context */
    rm->link = NULL;
    rm->is_checking = false;
    if (link != NULL) {
        link->rm = NULL;
        if (link->context != NULL)
            redisAsyncFree(link->context);
    }
    STAILQ_CONCAT(&failed, &rm->sent);
    if (rm->untried != NULL && rm->closed == NULL) {
        rm->state = REDIS_DISCONNECTED; /* the next tick tries the host's next address */
    } else {
        STAILQ_CONCAT(&failed, &rm->waiting);
        redis_enter(rm, REDIS_DISCONNECTED, reason);
    }
    while (!STAILQ_EMPTY(&failed))
        redis_answer_first(&failed, NULL, reason);
}

static void redis_fail(struct redis_rm *rm, const char *cause)
{
    const struct redis_settings *s = &rm->settings;
    const char *what = rm->state < REDIS_UNFIT ? "cannot connect to" : "lost the connection to";
    char why[TEXT_LIMIT + 1];

    if (s->tls && strcmp(cause, strerror(0)) == 0) /* hiredis reports errno for some errors of OpenSSL */
        cause = "TLS failed; check that the server's certificate matches ssl-ca and the host's name";
    if (s->host != NULL)
        snprintf(why, sizeof why, "%s %.100s port %u: %.110s", what, s->host, s->port, cause);
    else
        snprintf(why, sizeof why, "%s %.110s: %.110s", what, s->unix_socket, cause);
    redis_disconnect(rm, why);
}

/* hiredis on the loop. These hooks replace its libuv adapter, which in version 0.14 ignores socket errors and
 * so misses a refused or reset connection. */

static void redis_link_polled(uv_poll_t *poll, int status, int events)
{
    struct redis_link *link = poll->data;

    if (status != 0 || (events & UV_READABLE) != 0)
        redisAsyncHandleRead(link->context);
    if (status != 0 && link->rm != NULL)
        redis_fail(link->rm, "the socket has failed"); /* libuv has stopped polling it */
    else if (link->context != NULL && (events & UV_WRITABLE) != 0)
        redisAsyncHandleWrite(link->context);
}

static void redis_link_watch(struct redis_link *link, int add, int remove)
{
    int events = (link->events | add) & ~remove;

    if (events != link->events && link->context != NULL)
        uv_poll_start(&link->poll, events, redis_link_polled);
    link->events = events;
}

static void redis_link_add_read(void *link)
{
    redis_link_watch(link, UV_READABLE, 0);
}

static void redis_link_add_write(void *link)
{
    redis_link_watch(link, UV_WRITABLE, 0);
}

static void redis_link_remove_write(void *link)
{
    redis_link_watch(link, 0, UV_WRITABLE);
}

static void redis_link_closed(uv_handle_t *poll)
{
    free(poll->data);
}

/* hiredis calls this before it closes the socket, for whatever reason. */
static void redis_link_end(void *arg)
{
    struct redis_link *link = arg;
    const redisAsyncContext *context = link->context;

    if (context == NULL)
        return;
    link->context = NULL;
    uv_close((uv_handle_t *)&link->poll, redis_link_closed);
    if (link->rm != NULL)
        redis_fail(link->rm, context->c.errstr);
}

/* Connecting */

/* Takes a new context, which may be NULL or have failed. */
static void redis_attach(struct redis_rm *rm, redisAsyncContext *context)
{
    struct redis_link *link = memory_require(1, sizeof *link, "a connection to Redis");
    struct tx_error e;
    int rc = TX_OK;

    if (context == NULL)
        memory_exhausted("a connection to Redis");
    if (context->err != 0)
        rc = err_set(&e, TX_EUNREACHABLE, "%s", context->errstr);
    else if (rm->settings.tls)
        rc = redis_tls_start(&rm->settings, rm->settings.host, &context->c, &e);
    if (rc == TX_OK && uv_poll_init(rm->options.loop, &link->poll, context->c.fd) != 0)
        rc = err_set(&e, TX_EIO, "its socket cannot be polled");
    if (rc != TX_OK) {
        redisAsyncFree(context);
        free(link);
        redis_fail(rm, e.msg);
        return;
    }
    link->poll.data = context->ev.data = link;
    link->context = context;
    link->rm = rm;
    context->ev.addRead = redis_link_add_read;
    context->ev.addWrite = redis_link_add_write;
    context->ev.delWrite = redis_link_remove_write;
    context->ev.cleanup = redis_link_end;
    rm->link = link;
    rm->state = REDIS_CONNECTING;
    redis_check_fitness(rm);
}

static void redis_connect_next(struct redis_rm *rm)
{
    const struct addrinfo *a = rm->untried;
    char address[NI_MAXHOST];
    int rc = getnameinfo(a->ai_addr, a->ai_addrlen, address, sizeof address, NULL, 0, NI_NUMERICHOST);

    rm->untried = a->ai_next;
    if (rc != 0)
        redis_fail(rm, gai_strerror(rc));
    else
        redis_attach(rm, redisAsyncConnect(address, (int)rm->settings.port));
}

static void redis_release(struct redis_rm *rm)
{
    if (--rm->n_closing > 0)
        return;
    rm->closed(rm->closed_arg);
    uv_freeaddrinfo(rm->addresses);
    redis_settings_release(&rm->settings);
    free(rm);
}

static void redis_resolved(uv_getaddrinfo_t *lookup, int status, struct addrinfo *addresses)
{
    struct redis_rm *rm = lookup->data;

    uv_freeaddrinfo(rm->addresses);
    rm->addresses = rm->untried = addresses;
    if (rm->closed != NULL)
        redis_release(rm);
    else if (addresses == NULL)
        redis_fail(rm, uv_strerror(status));
    else
        redis_connect_next(rm);
}

static void redis_connect(struct redis_rm *rm)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    int rc;

    rm->attempted_ms = redis_now(rm);
    if (rm->settings.unix_socket != NULL) {
        redis_attach(rm, redisAsyncConnectUnix(rm->settings.unix_socket));
        return;
    }
    rm->state = REDIS_RESOLVING;
    rc = uv_getaddrinfo(rm->options.loop, &rm->lookup, redis_resolved, rm->settings.host, NULL, &hints);
    if (rc != 0)
        redis_fail(rm, uv_strerror(rc));
}

static void redis_tick(uv_timer_t *timer)
{
    struct redis_rm *rm = timer->data;
    uint64_t now = redis_now(rm);

    if (rm->state == REDIS_DISCONNECTED && rm->untried != NULL)
        redis_connect_next(rm);
    else if (rm->state == REDIS_DISCONNECTED && (!STAILQ_EMPTY(&rm->waiting) || rm->attempted_ms == 0 ||
                                                 now - rm->attempted_ms >= REDIS_RECONNECT_MS))
        redis_connect(rm);
    else if (!STAILQ_EMPTY(&rm->sent) && now - rm->heard_ms >= REDIS_SILENCE_MS)
        redis_fail(rm, "the server does not answer");
    else if (rm->state >= REDIS_UNFIT && !rm->is_checking && now - rm->checked_ms >= REDIS_CHECK_MS)
        redis_check_fitness(rm);
}

void redis_connection_open(struct redis_rm *rm)
{
    STAILQ_INIT(&rm->waiting);
    STAILQ_INIT(&rm->sent);
    uv_timer_init(rm->options.loop, &rm->tick);
    uv_timer_init(rm->options.loop, &rm->soon);
    rm->tick.data = rm->soon.data = rm->lookup.data = rm;
    uv_timer_start(&rm->tick, redis_tick, 0, REDIS_TICK_MS);
}

static void redis_timer_closed(uv_handle_t *timer)
{
    struct redis_rm *rm = timer->data;

    while (!STAILQ_EMPTY(&rm->waiting)) /* callbacks may have made new requests */
        redis_answer_first(&rm->waiting, NULL, rm->error);
    redis_release(rm);
}

void redis_connection_close(struct redis_rm *rm)
{
    rm->n_closing = 2;
    if (rm->state == REDIS_RESOLVING) {
        rm->n_closing++;
        (void)uv_cancel((uv_req_t *)&rm->lookup);
    }
    redis_disconnect(rm, "the resource is being closed");
    uv_close((uv_handle_t *)&rm->tick, redis_timer_closed);
    uv_close((uv_handle_t *)&rm->soon, redis_timer_closed);
}
