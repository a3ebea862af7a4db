/* page: serves the status page, and answers its questions from a cache of admin's answers. */
#include "coordinator/http/page.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/http/history.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"

enum {
    OBSERVER_ANSWER_LIMIT = 64,    /* most answers that are cached or pending */
    OBSERVER_INSPECTION_LIMIT = 3, /* most questions that may wait for agents at once */
    OBSERVER_QUESTION_SIZE = 160,
    /* A list of 100,000 transactions is expensive. So an answer is cached for CACHE_FACTOR times as long as it
     * kept the event loop busy, within these bounds. */
    CACHE_FACTOR = 100,
    CACHE_MIN_MS = 1000,
    CACHE_MAX_MS = 20000,
};

/* The observer, which runs txadmin's commands for the page, with the read-only role of that name.
 *
 * In an outage many people open the page, while node and databases are at their busiest. So viewers share each
 * answer for a while, and only a few questions wait for agents at once. The observer has its own struct admin,
 * so viewers do not count against the limit on operators' questions. */

#define JSON_TYPE "application/json"

struct observer_answer {
    char question[OBSERVER_QUESTION_SIZE];
    char *json;        /* the cached answer, owned; NULL until it has arrived */
    uint64_t until_ms; /* when the cached answer expires */
    size_t n_waiting;
    uint64_t waiting[HTTP_CONNECTION_LIMIT]; /* ids of the HTTP requests that wait for this answer */
};

/* The caller must zero this struct before observer_open(). */
struct observer {
    struct admin *admin;
    uv_loop_t *loop;
    struct http *http; /* NULL after the endpoint has closed; late answers are then dropped */
    size_t n_awaited;
    struct observer_answer answers[OBSERVER_ANSWER_LIMIT];
};

static void observer_send(const struct observer *o, uint64_t request_id, const char *json)
{
    if (o->http == NULL)
        return;
    if (json == NULL)
        http_answer_text(&(struct http_request){.http = o->http, .id = request_id}, 503, "out of memory\n");
    else
        http_answer(
            o->http, request_id,
            &(struct http_response){.status = 200, .type = JSON_TYPE, .body = json, .len = strlen(json)});
}

static char *observer_refusal(const struct wire_error *error)
{
    cJSON *o = cJSON_CreateObject();
    char *json;

    cJSON_AddFalseToObject(o, "ok");
    cJSON_AddNumberToObject(o, "code", error->code);
    cJSON_AddStringToObject(o, "error", error->text);
    json = cJSON_PrintUnformatted(o);
    cJSON_Delete(o);
    return json;
}

static void observer_answered(void *ctx, const struct reply_to *to, const struct wire_message *m)
{
    struct observer *o = ctx;
    struct observer_answer *a = &o->answers[to->item];

    a->json = m->type == WIRE_ERROR ? observer_refusal(&m->error) : strdup(m->admin.json);
    if (a->json != NULL)
        utf8_repair(a->json);
    for (size_t i = 0; i < a->n_waiting; i++)
        observer_send(o, a->waiting[i], a->json);
    a->n_waiting = 0;
    o->n_awaited--;
}

/* Ignores the options' `reply` and `ctx`. May return TX_ENOMEM. */
static int observer_open(struct observer *o, uv_loop_t *loop, struct http *http,
                         const struct admin_options *options, struct tx_error *e)
{
    struct admin_options own = *options;

    own.reply = observer_answered;
    own.ctx = o;
    o->loop = loop;
    o->http = http;
    return admin_new(&o->admin, &own, e);
}

/* Free the leader first, as for admin_free(). */
static void observer_release(struct observer *o)
{
    admin_free(o->admin);
    for (size_t i = 0; i < OBSERVER_ANSWER_LIMIT; i++)
        free(o->answers[i].json);
}

/* Returns the question's cache slot. A new question replaces the answer that expires first. Returns NULL if
 * every slot has requests waiting. */
static struct observer_answer *observer_find_slot(struct observer *o, const char *question)
{
    struct observer_answer *spare = NULL;

    for (struct observer_answer *a = o->answers; a < o->answers + OBSERVER_ANSWER_LIMIT; a++) {
        if (strcmp(a->question, question) == 0)
            return a;
        if (a->n_waiting == 0 && (spare == NULL || a->until_ms < spare->until_ms))
            spare = a;
    }
    if (spare != NULL) {
        snprintf(spare->question, sizeof spare->question, "%s", question);
        spare->until_ms = 0;
    }
    return spare;
}

static void observer_renew(struct observer *o, struct observer_answer *a, uint64_t wall_ms)
{
    static const uint8_t nobody[KEY_SIZE]; /* all zeros; a sender with a NULL key could do everything */
    static const struct sender viewer = {.key = nobody, .name = "http", .roles = ROLE_OBSERVER, .grant = ""};
    const struct reply_to place = {.item = (uint32_t)(a - o->answers)};
    uint64_t now = uv_now(o->loop), began_ns = uv_hrtime(), cache_ms;

    free(a->json);
    a->json = NULL;
    o->n_awaited++;
    admin_handle(o->admin, now, wall_ms, &viewer, &place, &(struct wire_admin){a->question});
    cache_ms = (uv_hrtime() - began_ns) * CACHE_FACTOR / 1000000;
    cache_ms = MIN(cache_ms, CACHE_MAX_MS);
    a->until_ms = now + MAX(cache_ms, CACHE_MIN_MS);
}

static bool observer_has_room(const struct observer *o, const struct observer_answer *a, bool asks_agents)
{
    if (a->n_waiting > 0)
        return a->n_waiting < HTTP_CONNECTION_LIMIT;
    return !asks_agents || o->n_awaited < OBSERVER_INSPECTION_LIMIT;
}

/* Answers the request, now or later, with admin's JSON; a refusal has "ok": false. If `asks_agents` is set, the
 * question counts against OBSERVER_INSPECTION_LIMIT, and gets status 429 beyond that. */
static void observer_ask(struct observer *o, const struct http_request *request, const char *question,
                         bool asks_agents, uint64_t wall_ms)
{
    struct observer_answer *a = observer_find_slot(o, question);

    if (a != NULL && a->json != NULL && uv_now(o->loop) < a->until_ms) {
        observer_send(o, request->id, a->json);
    } else if (a == NULL || !observer_has_room(o, a, asks_agents)) {
        http_answer_text(request, 429, "too many questions are waiting for agents; try again\n");
    } else {
        a->waiting[a->n_waiting++] = request->id;
        if (a->n_waiting == 1)
            observer_renew(o, a, wall_ms);
    }
}

/* The page */

#define SCRIPT_BEGIN "<script type=module>"
#define SCRIPT_END "</script></body></html>"

/* The assembler embeds the file, because GCC has #embed only since version 15. */
__asm__(".pushsection .rodata\n"
        ".globl page_text\n"
        ".hidden page_text\n"
        "page_text:\n"
        ".ascii \"<!doctype html><html lang=en><head><meta charset=utf-8><style>\"\n"
        ".incbin \"coordinator/http/page.css\"\n"
        ".ascii \"</style>\"\n"
        ".incbin \"coordinator/http/page.html\"\n"
        ".ascii \"" SCRIPT_BEGIN "\"\n"
        ".incbin \"coordinator/http/page.js\"\n"
        ".asciz \"" SCRIPT_END "\"\n"
        ".popsection");
extern const char page_text[];

struct page {
    struct page_options with;
    char policy[320];
    struct observer observer;
    struct history history;
    uv_timer_t timer;
    uint64_t leader_index; /* the leader's last log index when the counters were last read; 0: unknown */
};

/* Serving the page */

/* Builds the Content-Security-Policy. It allows the page's own script, by its hash, and forbids that script to
 * turn any text into HTML. */
static void page_make_policy(struct page *p)
{
    const char *script = strstr(page_text, SCRIPT_BEGIN) + strlen(SCRIPT_BEGIN);
    uint8_t hash[crypto_hash_sha256_BYTES];
    char text[2 * sizeof hash];

    crypto_hash_sha256(hash, (const uint8_t *)script, strlen(script) - strlen(SCRIPT_END));
    sodium_bin2base64(text, sizeof text, hash, sizeof hash, sodium_base64_VARIANT_ORIGINAL);
    snprintf(p->policy, sizeof p->policy,
             "default-src 'none'; script-src 'sha256-%s'; style-src 'unsafe-inline'; connect-src 'self'; "
             "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
             "require-trusted-types-for 'script'",
             text);
}

static void page_serve_file(void *arg, const struct http_request *request)
{
    const struct page *p = arg;

    http_answer(request->http, request->id,
                &(struct http_response){.status = 200,
                                        .type = "text/html; charset=utf-8",
                                        .policy = p->policy,
                                        .body = page_text,
                                        .len = strlen(page_text)});
}

/* The history */

/* Adds the node's counters to the history. A follower counts as up to date if it has applied all entries that
 * the leader had at the previous reading. */
static void page_take_reading(uv_timer_t *timer)
{
    struct page *p = timer->data;
    const struct admin_options *node = &p->with.admin;
    const struct group_node *leader;
    struct leader_counters counters;
    struct replog_status log;
    bool keeps_up;

    if (p->with.unready_reason() != NULL)
        return;
    leader_count(node->leader, &counters);
    replog_get_status(node->replog, &log);
    leader = group_find(node->group, leader_node_id(node->leader));
    keeps_up = leader != NULL && p->leader_index != 0 && log.applied_index >= p->leader_index;
    p->leader_index = leader != NULL ? leader->last_index : 0;
    history_add(&p->history,
                &(struct history_reading){.at_ms = uv_now(timer->loop),
                                          .commits = counters.committed,
                                          .aborts = counters.aborted,
                                          .appends = *p->with.appends,
                                          .is_current = keeps_up || leader_is_active(node->leader)});
}

static void page_serve_history(const struct page *p, const struct http_request *request)
{
    struct buf json;

    buf_init(&json);
    history_print(&p->history, uv_now(p->with.loop), &json);
    if (json.failed)
        http_answer_text(request, 503, "out of memory\n");
    else
        http_answer(
            request->http, request->id,
            &(struct http_response){.status = 200, .type = JSON_TYPE, .body = json.data, .len = json.len});
    buf_release(&json);
}

/* Serving /api/. The questions are fixed texts; only a validated transaction id is copied from the HTTP
 * request. */

/* Leaves out transactions younger than a second, because healthy commits would make the list flicker. */
#define LIST_TRANSACTIONS "\"verb\":\"transactions\",\"older_ms\":1000,\"limit\":100"

static const char *page_question(const char *path)
{
    static const char *const questions[][2] = {
        {"status", "{\"verb\":\"status\"}"},
        {"resources", "{\"verb\":\"resources\"}"},
        {"deadlocks", "{\"verb\":\"deadlocks\",\"limit\":5}"},
        {"locks", "{\"verb\":\"locks\",\"limit\":100}"},
        {"transactions", "{" LIST_TRANSACTIONS "}"},
        {"in-doubt", "{" LIST_TRANSACTIONS ",\"in_doubt\":true}"},
    };

    for (size_t i = 0; i < sizeof questions / sizeof *questions; i++)
        if (strcmp(path, questions[i][0]) == 0)
            return questions[i][1];
    return NULL;
}

static bool page_show_question(const char *path, char out[OBSERVER_QUESTION_SIZE])
{
    const size_t n = strlen("show/");
    struct txid id;

    if (strncmp(path, "show/", n) != 0 || !txid_parse(path + n, &id))
        return false;
    snprintf(out, OBSERVER_QUESTION_SIZE, "{\"verb\":\"show\",\"id\":\"%s\"}", path + n);
    return true;
}

static void page_serve_data(void *arg, const struct http_request *request)
{
    struct page *p = arg;
    const char *unready_reason = p->with.unready_reason(), *question = page_question(request->rest);
    char show[OBSERVER_QUESTION_SIZE];

    if (unready_reason != NULL)
        http_answer_text(request, 503, unready_reason);
    else if (strcmp(request->rest, "history") == 0)
        page_serve_history(p, request);
    else if (question != NULL)
        observer_ask(&p->observer, request, question, false, p->with.wall_ms());
    else if (page_show_question(request->rest, show))
        observer_ask(&p->observer, request, show, true, p->with.wall_ms());
    else
        http_answer_text(request, 404, "no such path. The status page is at /\n");
}

/* Start and stop */

int page_open(struct page **out, const struct page_options *options, struct tx_error *e)
{
    struct page *p = calloc(1, sizeof *p);

    if (p == NULL || observer_open(&p->observer, options->loop, options->http, &options->admin, e) != TX_OK) {
        free(p);
        return err_set(e, TX_ENOMEM, "no memory for the status page");
    }
    p->with = *options;
    page_make_policy(p);
    http_route(options->http, "/", page_serve_file, p);
    http_route(options->http, "/api/*", page_serve_data, p);
    uv_timer_init(options->loop, &p->timer);
    p->timer.data = p;
    uv_timer_start(&p->timer, page_take_reading, HISTORY_STEP_MS, HISTORY_STEP_MS);
    *out = p;
    return TX_OK;
}

void page_stop(struct page *p)
{
    if (p == NULL)
        return;
    p->observer.http = NULL;
    uv_close((uv_handle_t *)&p->timer, NULL);
}

void page_free(struct page *p)
{
    if (p != NULL)
        observer_release(&p->observer);
    free(p);
}
