/* connection: keeps the one connection to the server, queues and sends requests, and delivers their replies. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/redis/link.h"
#include "participant/redis/sentinel.h"
#include "participant/redis/tls.h"

enum { DIGEST_REQUEST_LIMIT = 4096 }; /* bytes; a request by digest stays in memory until its reply */

struct redis_request {
    STAILQ_ENTRY(redis_request) next;
    enum redis_need need;
    bool needs_text;          /* the script must be sent as text, not as a digest */
    uint64_t queued_ms;       /* only for redis_await_up() */
    struct redis_words words; /* emptied when sent, unless a digest was sent; empty for redis_await_up() */
    redisReply *reply;        /* NULL until it has come */
    redis_reply_cb done;
    void *arg;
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

struct buf redis_pack(struct redis_words *head, const struct redis_words *tail)
{
    struct buf command = {0};

    if (head->n > 0) {
        redis_put_header(&command, '*', head->n + (tail != NULL ? tail->n : 0));
        buf_put_bytes(&command, head->bytes.data, head->bytes.len);
    }
    if (tail != NULL)
        buf_put_bytes(&command, tail->bytes.data, tail->bytes.len);
    if (command.failed || head->bytes.failed)
        memory_exhausted("a request to Redis");
    buf_release(&head->bytes);
    return command;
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

const char *redis_text_of(const redisReply *reply, const char *name)
{
    for (size_t i = 0; *redis_text_at(reply, i) != '\0'; i += 2) {
        if (strcmp(redis_text_at(reply, i), name) == 0)
            return redis_text_at(reply, i + 1);
    }
    return "";
}

/* Requests */

static void redis_answer_first(struct redis_requests *queue, const redisReply *reply, const char *error)
{
    struct redis_request *r = STAILQ_FIRST(queue);

    STAILQ_REMOVE_HEAD(queue, next);
    buf_release(&r->words.bytes);
    r->done(r->arg, reply, error);
    freeReplyObject(r->reply);
    free(r);
}

static void redis_deliver_first(struct redis_requests *queue)
{
    const redisReply *reply = STAILQ_FIRST(queue)->reply;

    redis_answer_first(queue, reply, reply->type == REDIS_REPLY_ERROR ? reply->str : NULL);
}

void redis_deliver_held(struct redis_rm *rm)
{
    while (!STAILQ_EMPTY(&rm->held))
        redis_deliver_first(&rm->held);
}

/* Counts the request as sent, and returns its command. `digest` may be NULL. */
static struct buf redis_issue(struct redis_rm *rm, struct redis_request *r, const char *digest)
{
    struct redis_words head = {0};
    struct buf command;

    STAILQ_INSERT_TAIL(&rm->sent, r, next);
    if (r->words.script == NULL)
        return redis_pack(&r->words, NULL);
    redis_put_text(&head, digest != NULL ? "EVALSHA" : "EVAL");
    redis_put_text(&head, digest != NULL ? digest : r->words.script);
    command = redis_pack(&head, &r->words);
    if (digest == NULL)
        buf_release(&r->words.bytes);
    return command;
}

static void redis_write(struct redis_rm *rm, struct redis_request *r)
{
    struct buf command = redis_issue(rm, r, NULL);

    redis_link_send(rm->link, &command);
}

/* If the server has refused the first request's digest, sends the script's text and returns true. That request
 * has had no effect, so it waits like a new one: the server may have become unfit meanwhile. */
static bool redis_repeat_with_text(struct redis_rm *rm, const redisReply *reply)
{
    struct redis_request *r = STAILQ_FIRST(&rm->sent);

    if (r->words.bytes.len == 0 || reply->type != REDIS_REPLY_ERROR)
        return false;
    if (strncmp(reply->str, "NOSCRIPT ", 9) != 0) {
        if (strcasestr(reply->str, "'evalsha'") == NULL) /* the ACL forbids the command, or it was renamed */
            return false;
        rm->lacks_evalsha = true;
    }
    r->needs_text = true;
    STAILQ_REMOVE_HEAD(&rm->sent, next);
    STAILQ_INSERT_TAIL(&rm->waiting, r, next);
    redis_resume((struct rm *)rm);
    return true;
}

static void redis_replied(void *arg, redisReply *reply)
{
    struct redis_rm *rm = arg;
    struct redis_request *r = STAILQ_FIRST(&rm->sent);
    bool is_first = STAILQ_EMPTY(&rm->held);
    bool is_replicated = rm->sentinels != NULL || rm->replicas.n_awaited > 0;

    if (redis_repeat_with_text(rm, reply)) {
        freeReplyObject(reply);
        return;
    }
    r->reply = reply;
    /* An error needs no confirmation, nor does a server without replicas. Hold such a reply back only to keep
     * the replies in order. */
    if (r->need == REDIS_CHECKING || (is_first && (!is_replicated || reply->type == REDIS_REPLY_ERROR))) {
        redis_deliver_first(&rm->sent);
        return;
    }
    STAILQ_REMOVE_HEAD(&rm->sent, next);
    STAILQ_INSERT_TAIL(&rm->held, r, next);
    if (is_first)
        redis_replicas_await(rm);
}

static void redis_serve_gate(struct redis_rm *rm)
{
    const struct redis_request *r;

    while (rm->state >= REDIS_UNFIT && (r = STAILQ_FIRST(&rm->at_gate)) != NULL) {
        const char *error = rm->state == REDIS_UNFIT
                                ? rm->error
                                : rm_gate_refusal(rm->options.gate, redis_now(rm) - r->queued_ms);

        if (error == NULL && !rm_gate_is_open(rm->options.gate))
            return;
        redis_answer_first(&rm->at_gate, NULL, error);
    }
}

/* Sends or answers the requests that wait, if there is a connection. */
static void redis_serve(uv_timer_t *timer)
{
    struct redis_rm *rm = timer->data;
    struct redis_request *r;

    if (rm->is_retired)
        return;
    redis_serve_gate(rm);
    while (rm->state >= REDIS_UNFIT && (r = STAILQ_FIRST(&rm->waiting)) != NULL) {
        if (rm->state == REDIS_UNFIT && r->need == REDIS_FIT_SERVER) {
            redis_answer_first(&rm->waiting, NULL, rm->error);
        } else {
            struct buf command;

            STAILQ_REMOVE_HEAD(&rm->waiting, next);
            command = redis_issue(rm, r, r->needs_text ? NULL : redis_find_digest(rm, r->words.script));
            redis_link_queue(rm->link, &command);
        }
    }
    if (rm->link != NULL)
        redis_link_flush(rm->link);
}

static void redis_serve_soon(struct redis_rm *rm)
{
    if (rm->closed == NULL)
        uv_timer_start(&rm->soon, redis_serve, 0, 0);
}

void redis_resume(struct rm *rm)
{
    redis_serve_soon(redis_rm_of(rm));
}

void redis_send(struct redis_rm *rm, enum redis_need need, struct redis_words *head,
                const struct redis_words *tail, redis_reply_cb done, void *arg)
{
    struct redis_request *r = memory_require(1, sizeof *r, "a request to Redis");

    *r = (struct redis_request){.need = need, .words = *head, .done = done, .arg = arg};
    *head = (struct redis_words){0};
    if (tail != NULL) {
        buf_put_bytes(&r->words.bytes, tail->bytes.data, tail->bytes.len);
        r->words.n += tail->n;
    }
    if (r->words.bytes.failed)
        memory_exhausted("a request to Redis");
    r->needs_text = r->words.bytes.len > DIGEST_REQUEST_LIMIT;
    if (need == REDIS_CHECKING || need == REDIS_CHECKING_WRITE) {
        redis_write(rm, r);
        return;
    }
    STAILQ_INSERT_TAIL(&rm->waiting, r, next);
    redis_serve_soon(rm);
}

void redis_await_up(struct redis_rm *rm, redis_reply_cb done, void *arg)
{
    struct redis_request *r = memory_require(1, sizeof *r, "a request to Redis");

    *r = (struct redis_request){.queued_ms = redis_now(rm), .done = done, .arg = arg};
    STAILQ_INSERT_TAIL(&rm->at_gate, r, next);
    redis_serve_soon(rm);
}

/* The resource's state */

/* Enters a state, and reports it if it has changed. `error` is NULL for REDIS_UP. */
static void redis_enter(struct redis_rm *rm, enum redis_state state, const char *error)
{
    struct tx_error e = {0};
    bool is_news;

    if (error != NULL)
        (void)err_set(&e, TX_EUNREACHABLE, "%.*s", TEXT_LIMIT - 3, error); /* makes it valid UTF-8 */
    is_news = (state == REDIS_UP) != rm->is_up || strcmp(rm->error, e.msg) != 0;
    rm->state = state;
    rm->is_up = state == REDIS_UP;
    snprintf(rm->error, sizeof rm->error, "%.*s", TEXT_LIMIT, e.msg);
    if (is_news && rm->closed == NULL)
        rm->options.status(rm->options.arg, state == REDIS_UP, error != NULL ? rm->error : NULL);
}

void redis_suspend(struct redis_rm *rm, const char *why)
{
    if (rm->state == REDIS_UP)
        redis_enter(rm, REDIS_UNFIT, why);
}

void redis_set_fitness(struct redis_rm *rm, const char *problem)
{
    if (problem == NULL && rm->sentinels != NULL)
        problem = redis_sentinels_find_objection(rm);
    rm->is_checking = false;
    rm->checked_ms = redis_now(rm);
    uv_timer_start(&rm->soon, redis_serve, 0, 0);
    redis_enter(rm, problem == NULL ? REDIS_UP : REDIS_UNFIT, problem);
}

void redis_disconnect(struct redis_rm *rm, const char *why)
{
    struct redis_requests failed = STAILQ_HEAD_INITIALIZER(failed);
    char reason[TEXT_LIMIT + 1];

    snprintf(reason, sizeof reason, "%s", why); /* a callback may change `why` */
    redis_link_close(rm->link);
    rm->link = NULL;
    rm->is_checking = rm->is_retired = false;
    STAILQ_CONCAT(&failed, &rm->held);
    STAILQ_CONCAT(&failed, &rm->sent);
    STAILQ_CONCAT(&failed, &rm->waiting);
    STAILQ_CONCAT(&failed, &rm->at_gate);
    redis_enter(rm, REDIS_DISCONNECTED, reason);
    while (!STAILQ_EMPTY(&failed))
        redis_answer_first(&failed, NULL, reason);
}

static void redis_fail(void *arg, const char *cause)
{
    struct redis_rm *rm = arg;
    const char *what = rm->state < REDIS_UNFIT ? "cannot connect to" : "lost the connection to";
    char why[TEXT_LIMIT + 1];

    if (rm->settings.unix_socket == NULL)
        snprintf(why, sizeof why, "%s %.100s port %u: %.110s", what, rm->address.host, rm->address.port, cause);
    else
        snprintf(why, sizeof why, "%s %.110s: %.110s", what, rm->settings.unix_socket, cause);
    redis_disconnect(rm, why);
}

/* Connecting and closing */

static void redis_connect(struct redis_rm *rm)
{
    static const struct redis_link_owner owner = {REDIS_SILENCE_MS, redis_replied, redis_fail};
    struct tx_error e;
    int rc = rm->sentinels != NULL ? redis_sentinels_check_address(rm, &e) : TX_OK;

    if (rc == TX_EBUSY)
        return;
    rm->attempted_ms = redis_now(rm);
    if (rc != TX_OK) {
        redis_disconnect(rm, e.msg);
        return;
    }
    rm->link = redis_link_open(rm, &rm->address, &owner, rm);
    rm->state = REDIS_CONNECTING;
    memset(rm->cached, 0, sizeof rm->cached);
    rm->lacks_evalsha = false;
    redis_check_fitness(rm);
}

static bool redis_has_unsent(const struct redis_rm *rm)
{
    return !STAILQ_EMPTY(&rm->waiting) || !STAILQ_EMPTY(&rm->at_gate);
}

void redis_reconnect(struct rm *rm)
{
    redis_rm_of(rm)->is_retired = redis_rm_of(rm)->state >= REDIS_UNFIT;
}

static void redis_tick_connected(struct redis_rm *rm)
{
    bool is_drained = rm->is_retired && STAILQ_EMPTY(&rm->sent) && STAILQ_EMPTY(&rm->held);

    if (is_drained && !rm->is_up) {
        redis_disconnect(rm, rm->error); /* the requests that wait must not reach the next generation */
    } else if (is_drained) {
        redis_link_close(rm->link);
        rm->link = NULL;
        rm->is_retired = false;
        rm->state = REDIS_DISCONNECTED;
        redis_connect(rm);
    } else if (!rm->is_retired && !rm->is_checking && redis_now(rm) - rm->checked_ms >= REDIS_CHECK_MS) {
        rm->is_retired = redis_link_check_name(rm->link);
        redis_check_fitness(rm);
    }
}

static void redis_tick(uv_timer_t *timer)
{
    struct redis_rm *rm = timer->data;

    if (rm->sentinels != NULL)
        redis_sentinels_tick(rm);
    if (rm->state >= REDIS_UNFIT)
        redis_tick_connected(rm);
    else if (rm->state == REDIS_DISCONNECTED && (redis_has_unsent(rm) || rm->attempted_ms == 0 ||
                                                 redis_now(rm) - rm->attempted_ms >= REDIS_RECONNECT_MS))
        redis_connect(rm);
}

void redis_connection_open(struct redis_rm *rm)
{
    if (rm->settings.n_sentinels > 0)
        redis_sentinels_open(rm);
    else if (rm->settings.host != NULL)
        snprintf(rm->address.host, sizeof rm->address.host, "%s", rm->settings.host);
    rm->address.port = rm->settings.port;
    STAILQ_INIT(&rm->waiting);
    STAILQ_INIT(&rm->at_gate);
    STAILQ_INIT(&rm->sent);
    STAILQ_INIT(&rm->held);
    uv_timer_init(rm->options.loop, &rm->tick);
    uv_timer_init(rm->options.loop, &rm->soon);
    rm->tick.data = rm->soon.data = rm;
    rm->references = 2;
    uv_timer_start(&rm->tick, redis_tick, 0, REDIS_TICK_MS);
}

void redis_release(struct redis_rm *rm)
{
    if (--rm->references > 0)
        return;
    rm->closed(rm->closed_arg);
    redis_credentials_release(rm->credentials);
    redis_settings_release(&rm->settings);
    free(rm);
}

static void redis_timer_closed(uv_handle_t *timer)
{
    struct redis_rm *rm = timer->data;

    while (redis_has_unsent(rm)) /* callbacks may have made new requests */
        redis_answer_first(STAILQ_EMPTY(&rm->waiting) ? &rm->at_gate : &rm->waiting, NULL, rm->error);
    redis_release(rm);
}

void redis_connection_close(struct redis_rm *rm)
{
    if (rm->sentinels != NULL)
        redis_sentinels_close(rm);
    redis_disconnect(rm, "the resource is being closed");
    uv_close((uv_handle_t *)&rm->tick, redis_timer_closed);
    uv_close((uv_handle_t *)&rm->soon, redis_timer_closed);
}
