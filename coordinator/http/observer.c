/* observer: see observer.h. */
#include "coordinator/http/observer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"

/* A list of 100,000 transactions is expensive. So an answer is cached for SHARE_FACTOR times as long as it kept
 * the event loop busy, within these bounds. */
enum { SHARE_FACTOR = 100, SHARE_MIN_MS = 1000, SHARE_MAX_MS = 20000 };

static void observer_send(const struct observer *o, uint64_t request_id, const char *json)
{
    if (o->http == NULL)
        return;
    if (json == NULL)
        http_answer_text(&(struct http_request){.http = o->http, .id = request_id}, 503, "out of memory\n");
    else
        http_answer(
            o->http, request_id,
            &(struct http_response){.status = 200, .type = OBSERVER_TYPE, .body = json, .len = strlen(json)});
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
    struct observer_answer *a = &o->answers[to->part];

    a->json = m->type == WIRE_ERROR ? observer_refusal(&m->error) : strdup(m->admin.json);
    if (a->json != NULL)
        utf8_repair(a->json);
    for (size_t i = 0; i < a->n_waiting; i++)
        observer_send(o, a->waiting[i], a->json);
    a->n_waiting = 0;
    o->n_awaited--;
}

int observer_open(struct observer *o, uv_loop_t *loop, struct http *http, const struct admin_options *options,
                  struct tx_error *e)
{
    struct admin_options own = *options;

    own.reply = observer_answered;
    own.ctx = o;
    o->loop = loop;
    o->http = http;
    return admin_new(&o->admin, &own, e);
}

void observer_release(struct observer *o)
{
    admin_free(o->admin);
    for (size_t i = 0; i < OBSERVER_ANSWER_LIMIT; i++)
        free(o->answers[i].json);
}

/* Returns the question's cache slot. A new question replaces the answer that expires first. Returns NULL if
 * every slot has requests waiting. */
static struct observer_answer *observer_place(struct observer *o, const char *question)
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
    static const uint8_t nobody[KEY_SIZE]; /* all zeros; a caller with a NULL key could do everything */
    static const struct caller viewer = {.key = nobody, .name = "http", .roles = ROLE_OBSERVER, .grant = ""};
    const struct reply_to place = {.part = (uint32_t)(a - o->answers)};
    uint64_t now = uv_now(o->loop), began_ns = uv_hrtime(), share_ms;

    free(a->json);
    a->json = NULL;
    o->n_awaited++;
    admin_request(o->admin, now, wall_ms, &viewer, &place, &(struct wire_admin){a->question});
    share_ms = (uv_hrtime() - began_ns) * SHARE_FACTOR / 1000000;
    share_ms = MIN(share_ms, SHARE_MAX_MS);
    a->until_ms = now + MAX(share_ms, SHARE_MIN_MS);
}

static bool observer_has_room(const struct observer *o, const struct observer_answer *a, bool asks_agents)
{
    if (a->n_waiting > 0)
        return a->n_waiting < HTTP_CONNECTION_LIMIT;
    return !asks_agents || o->n_awaited < OBSERVER_INQUIRY_LIMIT;
}

void observer_ask(struct observer *o, const struct http_request *request, const char *question,
                  bool asks_agents, uint64_t wall_ms)
{
    struct observer_answer *a = observer_place(o, question);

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
