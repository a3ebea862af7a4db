/* page: see page.h. */
#include "coordinator/http/page.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/http/history.h"
#include "coordinator/http/observer.h"

#define SCRIPT_BEGIN "<script type=module>"
#define SCRIPT_END "</script></body></html>"

/* C11 cannot embed a file, but the assembler can. */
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
            &(struct http_response){.status = 200, .type = OBSERVER_TYPE, .body = json.data, .len = json.len});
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
