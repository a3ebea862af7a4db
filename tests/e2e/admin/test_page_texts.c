/* test_page_texts: whatever bytes applications, agents and databases supply, the status page gets valid JSON in
 * valid UTF-8. The test plays client and agent itself, because ours repair a text before they send it, and
 * older ones may not. The page's own test checks what a browser then shows. */
#include <locale.h>
#include <poll.h>

#include "tests/lib/kits/keys_kit.h"
#include "tests/lib/world/monitored.h"

/* On the wire, INVALID replaces each GAP: a stray byte, an overlong slash, a surrogate and half a character. */
#define GAP "~~~~~~~"
#define INVALID "\xff\xc0\xaf\xed\xa0\x80\xc3"
#define BAD(route) route GAP "\x1b[2J\n</script>\"\\"
#define BAD_IN_JSON(route) route GAP "\\u001b[2J\\n</script>\\\"\\\\"
#define SERVED(route) route "???????\\u001b[2J\\n</script>\\\"\\\\"

static struct monitored node;
static struct line client, agent;
static struct txid id = {.nonce = 31};
static uint64_t pulls;

/* Returns the answer, or NULL if none comes within `ms`. */
static const struct wire_message *ask_spoiled(struct line *l, const struct wire_message *m, unsigned ms)
{
    const size_t n = strlen(GAP);
    struct buf out;

    line_forget(l);
    buf_init(&out);
    assert_int_equal(wire_encode(m, &out), TX_OK);
    for (size_t i = 0; i + n <= out.len; i++)
        if (memcmp(out.data + i, GAP, n) == 0)
            memcpy(out.data + i, INVALID, n);
    assert_int_equal(channel_send(&l->channel, ++l->id, out.data, out.len), TX_OK);
    buf_release(&out);
    l->answered = world_wait(ms, line_answered, l);
    if (!l->answered)
        return NULL;
    assert_int_equal(wire_decode(&l->answer, l->in.data, l->in.len, &l->scratch, NULL), TX_OK);
    return &l->answer;
}

static struct wire_message pull_of(const struct wire_resource *resource, const struct wire_report *report)
{
    return (struct wire_message){.type = WIRE_PULL,
                                 .pull = {.instance = 77,
                                          .availability = {.renew_ms = 1000, .weight = 1},
                                          .number = ++pulls,
                                          .name = "agent",
                                          .address = "tcp://127.0.0.1:1" GAP,
                                          .n_resources = 1,
                                          .resources = resource,
                                          .n_reports = report != NULL,
                                          .reports = report}};
}

/* Reports on the branch unless `kind` is 0, and answers an inspection with `answer` unless that is NULL. */
static void act_as_agent(uint8_t kind, const char *text, const char *answer)
{
    static const struct wire_resource bank = {
        .name = "bank", .kind = "postgresql", .up = 1, .error = BAD("error")};
    struct wire_report report = {.kind = kind, .id = id, .branch = 1, .resource = "bank", .text = text};
    struct wire_message pull = pull_of(&bank, kind != 0 ? &report : NULL);
    const struct wire_message *m = ask_spoiled(&agent, &pull, 100);

    for (size_t i = 0; answer != NULL && m != NULL && m->type == WIRE_WORK && i < m->work.n_items; i++) {
        if (m->work.items[i].kind != TASK_INSPECT)
            continue;
        report = (struct wire_report){
            .kind = REPORT_ANSWER, .id = m->work.items[i].id, .resource = "bank", .text = answer};
        pull = pull_of(&bank, &report);
        (void)ask_spoiled(&agent, &pull, 100);
        return;
    }
}

/* Checks the encoding with the C library, independently of our own code. */
static void assert_clean(const char *answer)
{
    const char *body = strstr(answer, "\r\n\r\n");
    cJSON *json;

    assert_non_null(body);
    assert_non_null(strstr(answer, "application/json"));
    assert_non_null(strstr(answer, "nosniff"));
    if (mbstowcs(NULL, body, 0) == (size_t)-1)
        fail_msg("invalid UTF-8: %s", body);
    for (const char *p = body + 4; *p != '\0'; p++)
        if ((unsigned char)*p < ' ')
            fail_msg("a raw control character: %s", body);
    json = cJSON_Parse(body);
    assert_non_null(json);
    cJSON_Delete(json);
}

struct route {
    const char *path;   /* below /api/; "show/" gets the transaction's id */
    uint8_t report;     /* what the agent keeps reporting; 0: nothing */
    const char *text;   /* the report's text */
    const char *answer; /* the agent's answer to inspections */
    const char *served;
};

static bool has_answer(int fd)
{
    return poll(&(struct pollfd){fd, POLLIN, 0}, 1, 0) == 1;
}

static void await_served(const struct route *r)
{
    char request[512], text[TXID_TEXT_SIZE] = "";
    uint64_t end = world_now_ms() + KIT_SETTLE_MS;
    const char *answer;

    if (strcmp(r->path, "show/") == 0)
        txid_format(&id, text);
    snprintf(request, sizeof request,
             "GET /api/%s%s HTTP/1.0\r\nAuthorization: Bearer " MONITORED_TOKEN "\r\n\r\n", r->path, text);
    do {
        int fd = monitored_send(&node, request);

        do
            act_as_agent(r->report, r->text, r->answer != NULL ? r->answer : "{}");
        while (!has_answer(fd) && world_now_ms() < end);
        answer = monitored_receive(&node, fd);
        assert_clean(answer);
        if (world_now_ms() >= end)
            fail_msg("%s lacks %s: %s", r->path, r->served, answer);
        world_sleep_ms(50);
    } while (strstr(answer, r->served) == NULL);
}

static const struct wire_message *commit(uint8_t kind, const char *resource, const char *label, unsigned ms)
{
    const struct branch_ref branch = {
        .number = 1, .kind = kind, .resource = resource, .evidence = BAD("proof")};
    struct wire_message m = {.type = WIRE_DECIDE};

    id.sequence++;
    m.decide = (struct wire_decide){.id = id,
                                    .verdict = VERDICT_COMMIT,
                                    .wait = WAIT_DECIDED,
                                    .agents_finish = 1,
                                    .n_branches = 1,
                                    .branches = &branch,
                                    .label = label};
    return ask_spoiled(&client, &m, ms);
}

FIXTURE(open_group)
{
    world = world_new(&(struct world_options){.name = "page-texts", .fail = kit_fail});
    monitored_init(&node, world);
    node.process = world_coordinator_new(world, "coordinator", WORLD_ARGS(MONITORED_FLAGS(&node)));
    world_process_start_ready(node.process, NULL);
    assert_true(line_open(&client, "client"));
    assert_true(line_open(&agent, "agent"));
    id.session = open_session(&client, id.nonce);
    id.group = client.answer.session.group;
    assert_true(setlocale(LC_CTYPE, "C.UTF-8") != NULL);
}

FIXTURE(close_group)
{
    line_close(&client);
    line_close(&agent);
}

SUITE(.open = open_group, .close = close_group);

TEST(test_free_texts_are_repaired_and_escaped)
{
    static const struct route routes[] = {
        {"resources", 0, NULL, NULL, SERVED("error")},
        {"transactions", 0, NULL, NULL, "<b>\\\"label\\\\"},
        {"transactions", REPORT_STUCK, BAD("stuck"), NULL, SERVED("stuck")},
        {"show/", 0, NULL, "{\"blocked\":[{\"query\":\"" BAD_IN_JSON("query") "\"}]}", SERVED("query")},
        {"show/", 0, NULL, "{\"error\":\"" BAD_IN_JSON("inquiry") "\"}", SERVED("inquiry")},
        {"show/", REPORT_HAZARD, BAD("hazard"), NULL, SERVED("hazard")},
        {"transactions", 0, NULL, NULL, SERVED("hazard")},
        {"in-doubt", 0, NULL, NULL, "\"ok\":true"},
        {"status", 0, NULL, NULL, "\"ok\":true"},
    };

    await_served(&routes[0]);
    assert_non_null(commit(BRANCH_DIRECT, "bank", "<b>\"label\\", LINE_MS));
    for (size_t i = 1; i < sizeof routes / sizeof *routes; i++)
        await_served(&routes[i]);
    (void)commit(BRANCH_REMOTE, "bank", NULL, 0);
    await_served(&(struct route){"show/", REPORT_REFUSED, BAD("refusal"), NULL, "refusal???????"});
}

static void assert_malformed(const struct wire_message *m)
{
    assert_non_null(m);
    assert_int_equal(m->type, WIRE_ERROR);
    assert_int_equal(m->error.code, TX_EPROTO);
}

TEST(test_bad_names_are_rejected)
{
    static const char *const names[] = {("a" GAP), "a\x1b", "<b>"};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct wire_message m = {.type = WIRE_OPEN_SESSION, .open_session = {1, 5000, 5000, names[i], 0}};
        const struct wire_resource resources[] = {{.name = names[i], .kind = "postgresql"},
                                                  {.name = "bank", .kind = names[i]},
                                                  {.name = "bank", .kind = "postgresql"}};

        assert_malformed(commit(BRANCH_DIRECT, names[i], NULL, LINE_MS));
        if (names[i][0] != '<') { /* the names of applications and transactions may contain markup */
            assert_malformed(ask_spoiled(&client, &m, LINE_MS));
            assert_malformed(commit(BRANCH_DIRECT, "bank", names[i], LINE_MS));
        }
        for (int k = 0; k < 3; k++) {
            m = pull_of(&resources[k], NULL);
            m.pull.name = k == 2 ? names[i] : "agent";
            assert_malformed(ask_spoiled(&agent, &m, LINE_MS));
        }
    }
}
