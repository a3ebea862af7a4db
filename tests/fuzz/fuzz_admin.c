/*
 * fuzz_admin: fuzzes the JSON requests of admin.h, from operators, observers, clients and senders without a
 * key. The node may or may not lead, agents answer inspections, membership changes succeed or fail, and the log
 * loses entries.
 *
 * Input: the initial state, then steps: requests, agents' answers, time, log entries and membership changes.
 * Checks: every request gets exactly one answer, which decodes. A JSON answer is an object that reports
 * success, or an error's code and text. A sender without permission changes nothing and learns nothing.
 */
#include <cjson/cJSON.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/admin.h"
#include "tests/fuzz/fuzz_admin_group.h"
#include "tests/fuzz/fuzz_ledger.h"
#include "tests/fuzz/targets.h"

enum { NODE = 1, STEPS = 64, ENTRIES = 64, INSPECTIONS = 16, TICK_MS = 50, LAST_MS = 60000 };
enum { NOBODY, OPERATOR, OBSERVER, CLIENT, SENDERS };
enum { AGENT = STEPS /* request numbers from this one on are the agent's PULLs */ };
#define WALL 1700000000000ULL

struct question {
    uint8_t who;
    bool reads; /* the verb is read-only */
    unsigned answers;
};

static struct {
    struct leader *d;
    struct admin *admin;
    struct audit *audit;
    uint64_t now, index, pulled;
    struct {
        uint8_t *data;
        size_t len;
        uint64_t proposal_id;
    } entries[ENTRIES];
    size_t n_entries;
    struct question questions[STEPS];
    uint32_t asked;
    struct txid inspections[INSPECTIONS]; /* inspections sent to the agent, newest last */
    size_t n_inspections;
} world;

static struct wire_scratch scratch;
static const uint8_t key[SENDERS][KEY_SIZE] = {[OPERATOR] = {6}, [OBSERVER] = {7}, [CLIENT] = {8}};

/* answers */

static const cJSON *member(const cJSON *o, const char *name)
{
    return cJSON_GetObjectItemCaseSensitive(o, name);
}

static void check_json(const struct question *q, const char *text)
{
    cJSON *o = cJSON_Parse(text);
    bool good = cJSON_IsTrue(member(o, "ok"));

    fuzz_check(cJSON_IsObject(o) && cJSON_IsBool(member(o, "ok")));
    fuzz_check(good || (cJSON_IsNumber(member(o, "code")) && member(o, "code")->valueint != TX_OK &&
                        cJSON_IsString(member(o, "error"))));
    fuzz_check(q->who == NOBODY || q->who == OPERATOR || (q->who == OBSERVER && q->reads));
    cJSON_Delete(o);
}

static void note_work(const struct wire_work *w)
{
    for (size_t i = 0; i < w->n_items; i++) {
        if (w->items[i].kind != TASK_INSPECT)
            continue;
        fuzz_check(w->items[i].text != NULL);
        world.inspections[world.n_inspections++ % INSPECTIONS] = w->items[i].id;
    }
}

static void on_reply(void *ctx, const struct reply_to *to, const struct wire_message *m)
{
    struct wire_message again;
    uint32_t number;
    struct buf b;

    (void)ctx;
    buf_init(&b);
    fuzz_check(wire_encode(m, &b) == TX_OK);
    fuzz_check(wire_decode(&again, b.data, b.len, &scratch, NULL) == TX_OK);
    number = to->request;
    if (number >= AGENT && again.type == WIRE_WORK)
        note_work(&again.work);
    if (number < AGENT) {
        fuzz_check(++world.questions[number].answers == 1);
        fuzz_check(again.type == WIRE_ADMIN_REPLY || again.type == WIRE_ERROR);
        if (again.type == WIRE_ADMIN_REPLY)
            check_json(&world.questions[number], again.admin.json);
    }
    buf_release(&b);
}

/* the log */

static void on_propose(void *ctx, uint8_t *entry, size_t len, uint64_t proposal_id)
{
    (void)ctx;
    fuzz_check(world.n_entries < ENTRIES);
    world.entries[world.n_entries].data = entry;
    world.entries[world.n_entries].len = len;
    world.entries[world.n_entries++].proposal_id = proposal_id;
}

static void end_entry(bool committed)
{
    uint8_t *data = world.entries[0].data;
    size_t len = world.entries[0].len;
    uint64_t proposal_id = world.entries[0].proposal_id;

    memmove(&world.entries[0], &world.entries[1], --world.n_entries * sizeof world.entries[0]);
    if (committed)
        fuzz_check(leader_apply(world.d, world.now, ++world.index, data, len, NULL) == 0);
    leader_proposed(world.d, world.now, proposal_id, committed);
    free(data);
}

static void turn(void)
{
    leader_flush(world.d, world.now);
    while (world.n_entries > 0)
        end_entry(true);
    leader_flush(world.d, world.now);
}

static void pass(uint64_t ms, uint64_t tick_ms)
{
    for (uint64_t end = world.now + ms; world.now < end;) {
        world.now += tick_ms;
        leader_tick(world.d, world.now, WALL + world.now);
        turn();
    }
}

/* requests */

static void request(uint32_t number, const struct sender *sender, const struct wire_message *m)
{
    struct reply_to from = {.connection = number + 1ULL, .request = number};

    leader_request(world.d, world.now, WALL + world.now, sender, &from, m);
}

static void pull(size_t n_reports, const struct wire_report *reports)
{
    static const struct wire_resource resources[] = {{.name = "a", .kind = "postgresql", .up = 1},
                                                     {.name = "b", .by_registry = 1, .kind = "mariadb"}};
    const struct sender nobody = {.key = NULL};
    const struct wire_message m = {WIRE_PULL, .pull = {1, ++world.pulled, "bank", "tcp://h:1", 2, resources,
                                                       n_reports, reports, .availability = {1000, 1, 0}}};

    request(AGENT + (uint32_t)world.pulled, &nobody, &m);
}

static bool is_reading(const char *json)
{
    static const char *const commands[] = {"status", "transactions", "show", "resources", "sessions",
                                           "doctor", "nodes",        "keys", "history",   "missing"};
    static const char *const acts[] = {
        "add_resource",    "alter_resource",   "remove_resource", "accept_resource", "drain_resource",
        "resume_resource", "abandon_resource", "test_resource",   "resolve",         "forget",
        "backup",          "node_init",        "node_add",        "node_remove",     "node_transfer",
        "key_add",         "key_revoke",       "unlock",          "salvage",         "key_grant",
        "key_withdraw"};
    cJSON *o = cJSON_Parse(json);
    const char *command = cJSON_GetStringValue(member(o, "verb"));
    bool reading = command == NULL, act = false;

    for (size_t i = 0; command != NULL && i < sizeof commands / sizeof *commands; i++)
        reading = reading || strcmp(commands[i], command) == 0;
    for (size_t i = 0; command != NULL && i < sizeof acts / sizeof *acts; i++)
        act = act || strcmp(acts[i], command) == 0;
    cJSON_Delete(o);
    return reading || !act;
}

static char *text_of(struct cur *c)
{
    size_t len = cur_u16(c);
    uint8_t *bytes = fuzz_bytes(c, &len);
    char *text = fuzz_text(bytes, len);

    free(bytes);
    return text;
}

static void step_question(struct cur *c)
{
    static const struct keyring no_file;
    uint8_t who = cur_u8(c) % SENDERS;
    struct sender sender = {.key = NULL};
    uint32_t number = world.asked++;
    struct reply_to from = {.connection = number + 1ULL, .request = number};
    struct wire_admin m;
    char *json = text_of(c);

    m.json = json;
    world.questions[number] = (struct question){.who = who, .reads = is_reading(json)};
    if (who != NOBODY && !authorize_sender(leader_ledger(world.d), &no_file, key[who], &sender))
        world.questions[number].answers = 1; /* the server ignores a revoked key */
    else
        admin_handle(world.admin, world.now, WALL + world.now, &sender, &from, &m);
    free(json);
}

/* Makes the agent answer one of the recent inspections. */
static void step_agent(struct cur *c)
{
    uint8_t which = cur_u8(c);
    char *json = text_of(c);
    struct wire_report r = {.kind = REPORT_ANSWER, .resource = "a", .text = json};

    if (world.n_inspections > 0)
        r.id = world.inspections[(world.n_inspections - 1 - which % INSPECTIONS % world.n_inspections) %
                                 INSPECTIONS];
    pull(world.n_inspections > 0, &r);
    free(json);
}

static void step(struct cur *c)
{
    switch (cur_u8(c) % 6) {
    case 0:
    case 1:
        step_question(c);
        break;
    case 2:
        step_agent(c);
        break;
    case 3:
        pass(TICK_MS * (uint64_t)cur_u8(c), TICK_MS);
        break;
    case 4:
        leader_flush(world.d, world.now);
        if (world.n_entries > 0)
            end_entry(cur_u8(c) % 2 == 0);
        break;
    default:
        (void)fuzz_group_change(cur_u8(c));
        break;
    }
}

/* Fills the ledger with its initial resource and keys. */
static void apply_first(void)
{
    static const struct record records[] = {
        {.type = RECORD_ADD_KEY, .key = {{1}, "node1", ROLE_COORDINATOR, ""}},
        {.type = RECORD_ADD_KEY, .key = {{6}, "ops", ROLE_OPERATOR, ""}},
        {.type = RECORD_ADD_KEY, .key = {{7}, "eyes", ROLE_OBSERVER, ""}},
        {.type = RECORD_ADD_KEY, .key = {{8}, "shop", ROLE_CLIENT, ""}},
        {.type = RECORD_DECLARE_RESOURCE, .resource = {"b", "mariadb", "host=h"}},
    };
    struct buf entry;

    buf_init(&entry);
    record_begin(&entry);
    for (size_t i = 0; i < sizeof records / sizeof *records; i++)
        record_append(&entry, &records[i]);
    fuzz_ledger_entry(&entry);
    fuzz_check(!entry.failed);
    fuzz_check(leader_apply(world.d, world.now, ++world.index, entry.data, entry.len, NULL) == 0);
    buf_release(&entry);
}

static void begin(uint8_t how)
{
    static const struct leader_options options = {.node_id = NODE, .address = "tcp://h:1"};
    static const uint64_t members[] = {NODE, 2, 3};
    const struct leader_ops ops = {.reply = on_reply, .propose = on_propose};
    struct admin_options with = {.listen = "tcp://h:1", .data_dir = "/var/lib/assent", .reply = on_reply};

    memset(&world, 0, sizeof world);
    world.now = 1000;
    fuzz_group_begin(how % 8 == 7);
    fuzz_check(leader_new(&world.d, FUZZ_GROUP, &options, &ops, NULL) == TX_OK);
    apply_first();
    leader_set_role(world.d, world.now, WALL + world.now, how % 8 != 6, how % 8 != 6 ? NODE : 2);
    leader_set_members(world.d, world.now, members, 3);
    fuzz_check(audit_open(&world.audit, NULL, NULL) == TX_OK);
    with.audit = world.audit;
    with.leader = world.d;
    fuzz_check(admin_new(&world.admin, &with, NULL) == TX_OK);
    turn();
    pull(0, NULL);
    turn();
}

void fuzz_admin_run(const uint8_t *data, size_t len)
{
    struct cur c;

    cur_init(&c, data, len);
    begin(cur_u8(&c));
    for (unsigned i = 0; i < STEPS && c.p < c.end; i++)
        step(&c);
    turn();
    while (fuzz_group_change(0))
        turn();
    pass(LAST_MS, LAST_MS / 60);
    for (uint32_t i = 0; i < world.asked; i++)
        fuzz_check(world.questions[i].answers == 1);
    leader_free(world.d);
    admin_free(world.admin);
    audit_close(world.audit);
    fuzz_group_end();
}

/* seeds */

static void put_question(struct buf *to, uint8_t who, const char *json)
{
    buf_put_u8(to, 0);
    buf_put_u8(to, who);
    buf_put_u16(to, (uint16_t)strlen(json));
    buf_put_bytes(to, json, strlen(json));
}

static void put_agent(struct buf *to, const char *json)
{
    buf_put_u8(to, 3);
    buf_put_u8(to, 2);
    buf_put_u8(to, 2);
    buf_put_u8(to, 0);
    buf_put_u16(to, (uint16_t)strlen(json));
    buf_put_bytes(to, json, strlen(json));
}

#define ID "0000000000000007-2-1-0000000000000005"

void fuzz_admin_seed(struct fuzz_sink *to)
{
    static const char *const stories[][4] = {
        {"{\"verb\":\"status\"}", "{\"verb\":\"sessions\",\"limit\":1,\"after\":\"1\"}", "{\"verb\":\"nodes\"}",
         "{\"verb\":\"sessions\",\"limit\":1e300}"},
        {"{\"verb\":\"transactions\",\"all\":true,\"in_doubt\":true,\"older_ms\":5,\"resource\":\"a\","
         "\"limit\":2}",
         "{\"verb\":\"show\",\"id\":\"" ID "\"}", "{\"verb\":\"resources\",\"limit\":1,\"after\":\"a\"}"},
        {"{\"verb\":\"add_resource\",\"name\":\"c\",\"kind\":\"postgresql\",\"settings\":\"host=h\"}",
         "{\"verb\":\"alter_resource\",\"name\":\"b\",\"settings\":\"host=i\"}",
         "{\"verb\":\"remove_resource\",\"name\":\"c\"}", "{\"verb\":\"test_resource\",\"name\":\"a\"}"},
        {"{\"verb\":\"resolve\",\"id\":\"" ID "\",\"verdict\":\"commit\"}",
         "{\"verb\":\"forget\",\"id\":\"" ID "\"}", "{\"verb\":\"doctor\"}"},
        {"{\"verb\":\"backup\"}", "{\"verb\":\"backup\",\"at\":196608,\"number\":1}",
         "{\"verb\":\"node_init\"}"},
        {"{\"verb\":\"node_add\",\"node\":4,\"address\":\"tcp://h:4\",\"replaces\":2}",
         "{\"verb\":\"node_remove\",\"node\":3,\"force\":true}", "{\"verb\":\"node_transfer\",\"node\":0}"},
        {"{\"verb\":\"locks\",\"limit\":9,\"after\":\"1\"}", "{\"verb\":\"unlock\",\"name\":\"b\",\"token\":3}",
         "{\"verb\":\"locks\",\"name\":\"b\"}"},
        {"{\"verb\":\"keys\"}",
         "{\"verb\":\"key_add\",\"key\":\"CQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\",\"name\":\"till\","
         "\"roles\":"
         "\"client\",\"resources\":\"\"}",
         "{\"verb\":\"key_revoke\",\"key\":\"CAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\",\"force\":true}"},
    };
    struct buf b;

    for (size_t i = 0; i < sizeof stories / sizeof *stories; i++) {
        buf_init(&b);
        buf_put_u8(&b, 0);
        for (size_t k = 0; k < 4 && stories[i][k] != NULL; k++) {
            put_question(&b, k == 3 ? OBSERVER : OPERATOR, stories[i][k]);
            put_agent(
                &b, "{\"prepared\":true,\"findings\":[{\"level\":\"warning\",\"check\":\"c\",\"text\":\"t\"}],"
                    "\"checks\":[{\"check\":\"c\",\"ok\":true,\"text\":\"t\"}]}");
        }
        fuzz_put_buf(to, &b);
    }
}
