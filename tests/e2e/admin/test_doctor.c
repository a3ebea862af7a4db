/* test_doctor: the figures and long lists of `txadmin doctor`. The test sends the agents' reports itself. */
#include "tests/lib/kits/keys_kit.h"

static struct line line; /* too large for the stack */

FIXTURE(open_coordinator)
{
    open_world("doctor");
}

FIXTURE(close_coordinator)
{
    assert_true(world_free(world, false));
}

/* Introduces an agent whose databases are all unreachable. They are called r<set>_0, r<set>_1 and so on. */
static void introduce_for(unsigned agent, unsigned set, const char *error, const struct wire_report *reports,
                          size_t n_reports)
{
    struct wire_resource resources[RESOURCE_LIMIT];
    char name[32], names[RESOURCE_LIMIT][32];
    const struct wire_message m = {.type = WIRE_PULL,
                                   .pull = {.instance = agent + 1,
                                            .availability = {.renew_ms = 1000, .weight = 1},
                                            .number = 1,
                                            .name = name,
                                            .n_resources = RESOURCE_LIMIT,
                                            .resources = resources,
                                            .n_reports = n_reports,
                                            .reports = reports}};

    snprintf(name, sizeof name, "r%u_0", agent);
    for (int i = 0; i < RESOURCE_LIMIT; i++) {
        snprintf(names[i], sizeof names[i], "r%u_%d", set, i);
        resources[i] = (struct wire_resource){.name = names[i], .kind = "postgresql", .error = error};
    }
    assert_true(line_open(&line, "agent"));
    assert_non_null(line_ask(&line, &m, LINE_MS));
    assert_int_equal(line.answer.type, WIRE_WORK);
    line_close(&line);
}

static void introduce_agent(unsigned agent, const struct wire_report *reports, size_t n_reports)
{
    introduce_for(agent, agent, NULL, reports, n_reports);
}

static bool are_registered(void *n)
{
    cJSON *answer = world_admin_json(world, WORLD_ARGS("resources"), NULL);
    bool are_all = cJSON_GetObjectItem(answer, "total")->valueint == *(int *)n;

    cJSON_Delete(answer);
    return are_all;
}

SUITE(.set_up = open_coordinator, .tear_down = close_coordinator);

TEST(test_silence_timeout_off_is_no_warning)
{
    world_process_kill(coordinator);
    coordinator = world_coordinator_new(
        world, "patient", WORLD_ARGS("--listen", world_coordinators(world), "--silence_timeout=0s"));
    world_process_start_ready(coordinator, NULL);
    assert_admin(WORLD_ARGS("doctor"), DONE, "ok       silence_timeout           off|Silent programs");
}

TEST(test_every_resource_is_examined)
{
    enum { AGENTS = 16 };
    const struct wire_message unpaged = {.type = WIRE_ADMIN, .admin = {.json = "{\"verb\": \"doctor\"}"}};
    int n = AGENTS * RESOURCE_LIMIT, code;
    cJSON *answer;

    for (unsigned i = 0; i < AGENTS; i++)
        introduce_agent(i, NULL, 0);
    assert_true(world_wait(KIT_SETTLE_MS, are_registered, &n));
    answer = world_admin_json(world, WORLD_ARGS("doctor"), &code);
    assert_int_equal(code, FINDINGS);
    assert_int_equal(cJSON_GetArraySize(cJSON_GetObjectItem(answer, "subjects")), 1 + n);
    assert_int_equal(cJSON_GetObjectItem(answer, "errors")->valueint, n);
    for (int i = 0; i < n; i++) { /* in the order of registration, although the pages go by name */
        const cJSON *subject = cJSON_GetArrayItem(cJSON_GetObjectItem(answer, "subjects"), 1 + i);
        char name[32];

        snprintf(name, sizeof name, "r%d_%d", i / RESOURCE_LIMIT, i % RESOURCE_LIMIT);
        assert_string_equal(cJSON_GetObjectItem(subject, "subject")->valuestring, name);
        assert_int_equal(cJSON_GetArraySize(subject), 2);
    }
    cJSON_Delete(answer);
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "r0_0|r1_35|r1_36|r15_63|1024 errors");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "txadmin resource test NAME says");
    /* A caller that asks for no further pages learns what was left out. */
    assert_true(line_open(&line, "operator"));
    assert_non_null(line_ask(&line, &unpaged, LINE_MS));
    assert_non_null(strstr(line.answer.admin.json, "only 1000 of 1024 were examined"));
    line_close(&line);
}

static void declare_resources(int from, int to)
{
    for (int i = from; i <= to; i++) {
        char name[16];

        snprintf(name, sizeof name, "idle_%d", i);
        assert_admin(WORLD_ARGS("resource", "add", name, "postgresql", "dbname=idle"), DONE, name);
    }
}

static int count_in_doctor(const char *part)
{
    struct world_output o = world_admin(world, WORLD_ARGS("doctor"));
    int n = 0;

    for (const char *at = strstr(o.text, part); at != NULL; at = strstr(at + 1, part))
        n++;
    world_output_release(&o);
    return n;
}

TEST(test_equal_findings_are_printed_once_above_20_resources)
{
    declare_resources(1, 20);
    assert_int_equal(count_in_doctor("no agent has reported it"), 20);
    /* This name is also a part of many words in the finding. */
    assert_admin(WORLD_ARGS("resource", "add", "e", "postgresql", "dbname=e"), DONE, "e");
    assert_int_equal(count_in_doctor("no agent has reported it"), 1);
    assert_admin(WORLD_ARGS("doctor"), FINDINGS,
                 "\nall 21 resources\n  error |resource remove NAME\n|21 errors");
    assert_admin(WORLD_ARGS("doctor", "--json"), FINDINGS, "resource remove idle_1\"|resource remove e\"");
}

TEST(test_a_heading_names_the_resources_or_the_exceptions)
{
    int n = 1 + RESOURCE_LIMIT;

    declare_resources(1, 1);
    introduce_agent(0, NULL, 0);
    assert_true(world_wait(KIT_SETTLE_MS, are_registered, &n));
    /* The agent's own name is that of its first resource, which therefore stands alone. */
    assert_admin(WORLD_ARGS("doctor"), FINDINGS,
                 "\nall resources except idle_1, r0_0\n|\nidle_1\n  error |resource remove idle_1\n");
    declare_resources(2, 12);
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "\n12 resources: idle_1, |,\nidle_|\n63 resources: r0_1, ");
}

TEST(test_a_terminal_shows_the_progress)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE], command[2 * WORLD_LINE_SIZE];
    int n = 2 * RESOURCE_LIMIT;
    struct world_output o;

    introduce_agent(0, NULL, 0);
    introduce_agent(1, NULL, 0);
    assert_true(world_wait(KIT_SETTLE_MS, are_registered, &n));
    snprintf(command, sizeof command, "'%s' --identity '%s' doctor", world_program(world, "txadmin", program),
             world_identity(world, "operator", key));
    o = world_run(world, WORLD_ARGS("/usr/bin/script", "-qec", command, "/dev/null"));
    assert_non_null(strstr(o.text, "\rExamining resources: 100 of 128\r\033[Kcoordinator"));
    world_output_release(&o);
}

/* Returns the answer, and frees the question. */
static cJSON *ask_admin(cJSON *question)
{
    char *text = cJSON_PrintUnformatted(question);

    assert_true(line_open(&line, "operator"));
    assert_non_null(
        line_ask(&line, &(struct wire_message){.type = WIRE_ADMIN, .admin = {.json = text}}, LINE_MS));
    cJSON_free(text);
    cJSON_Delete(question);
    question = cJSON_Parse(line.answer.admin.json);
    line_close(&line);
    return question;
}

TEST(test_a_removal_between_pages_hides_no_resource)
{
    int n = 1 + 2 * RESOURCE_LIMIT;
    cJSON *first, *second, *question = cJSON_Parse("{\"verb\": \"doctor_page\"}");

    assert_admin(WORLD_ARGS("resource", "add", "idle", "postgresql", "dbname=idle"), DONE, "idle");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "txadmin resource remove idle");
    introduce_agent(0, NULL, 0);
    introduce_agent(1, NULL, 0);
    assert_true(world_wait(KIT_SETTLE_MS, are_registered, &n));
    first = ask_admin(cJSON_Parse("{\"verb\": \"doctor\", \"paged\": true}"));
    assert_admin(WORLD_ARGS("resource", "remove", "idle"), DONE, "idle");
    cJSON_AddItemToObject(question, "after", cJSON_DetachItemFromObject(first, "next"));
    second = ask_admin(question);
    assert_int_equal(cJSON_GetArraySize(cJSON_GetObjectItem(first, "subjects")) +
                         cJSON_GetArraySize(cJSON_GetObjectItem(second, "subjects")),
                     1 + n);
    cJSON_Delete(first);
    cJSON_Delete(second);
}

/* Opens a session, and returns the report of an old branch of it. If the session is closed, that counts as
 * aborted. */
static struct wire_report old_branch(uint64_t age_ms, bool is_closed)
{
    struct wire_report r = {.kind = REPORT_FOUND, .branch = 1, .resource = "r0_0", .age_ms = age_ms};
    struct wire_message m = {.type = WIRE_OPEN_SESSION, .open_session = {age_ms, 60000, 3600000, "test", 0}};

    assert_true(line_open(&line, "client"));
    assert_non_null(line_ask(&line, &m, LINE_MS));
    assert_int_equal(line.answer.type, WIRE_SESSION);
    r.id = (struct txid){line.answer.session.group, line.answer.session.session, 1, age_ms};
    m = (struct wire_message){.type = WIRE_CLOSE_SESSION,
                              .heartbeat = {.session = r.id.session, .nonce = r.id.nonce}};
    if (is_closed)
        assert_non_null(line_ask(&line, &m, LINE_MS));
    line_close(&line);
    return r;
}

/* The whole list is larger than a message. */
TEST(test_many_agents_of_many_resources_are_listed)
{
    char error[TEXT_LIMIT + 1] = "\033[2J";
    const cJSON *resources, *r;
    struct world_output o;
    cJSON *answer;
    int n = RESOURCE_LIMIT;

    memset(error + strlen(error), '"', TEXT_LIMIT - strlen(error));
    for (unsigned i = 0; i < 33; i++)
        introduce_for(i, 0, error, NULL, 0);
    assert_true(world_wait(KIT_SETTLE_MS, are_registered, &n));
    answer = world_admin_json(world, WORLD_ARGS("resources"), NULL);
    resources = cJSON_GetObjectItem(answer, "resources");
    assert_int_equal(cJSON_GetArraySize(resources), RESOURCE_LIMIT);
    cJSON_ArrayForEach(r, resources)
    {
        assert_int_equal(cJSON_GetArraySize(cJSON_GetObjectItem(r, "served_by")), 32);
    }
    cJSON_Delete(answer);
    o = world_admin(world, WORLD_ARGS("resources"));
    assert_non_null(strstr(o.text, "WEIGHT"));
    assert_null(strchr(o.text, '\033'));
    world_output_release(&o);
}

TEST(test_each_finding_has_its_own_age)
{
    const struct wire_report reports[] = {old_branch(700000, true), old_branch(200000, false)};
    int n = RESOURCE_LIMIT;

    introduce_agent(0, reports, 2);
    assert_true(world_wait(KIT_SETTLE_MS, are_registered, &n));
    /* Only the hundreds are compared, because the branches keep ageing. */
    assert_admin(WORLD_ARGS("doctor"), FINDINGS,
                 "(oldest 7|undecided for over a minute: 1, the oldest for 2|error    transactions");
}

TEST(test_a_full_list_of_lockouts_says_so)
{
    char who[32], key[KEY_TEXT_SIZE];

    for (int i = 0; i < 9; i++) {
        snprintf(who, sizeof who, "unlisted_%d", i);
        world_identity_make(world, who, key);
        assert_false(line_open(&line, who));
        line_close(&line);
    }
    assert_admin(WORLD_ARGS("doctor"), DONE, "only the last 8 refused programs are listed|audit log");
}

TEST(test_a_note_when_the_keys_run_low)
{
    char path[WORLD_PATH_SIZE], text[KEY_TEXT_SIZE];
    FILE *keys;

    assert_int_equal(count_in_doctor("key limit"), 0);
    assert_int_equal(world_process_stop(coordinator), 0);
    keys = fopen(world_keys(world, path), "a");
    assert_non_null(keys);
    for (unsigned i = 0; i < KEY_LIMIT * 4 / 5; i++) {
        key_format((const uint8_t[KEY_SIZE]){9, (uint8_t)i, (uint8_t)(i >> 8)}, text);
        fprintf(keys, "person_%u operator %s\n", i, text);
    }
    assert_int_equal(fclose(keys), 0);
    world_process_start_ready(coordinator, NULL);
    UNTIL (count_in_doctor("note     key limit") == 1, KIT_SETTLE_MS)
        world_sleep_ms(50);
    assert_admin(WORLD_ARGS("doctor"), DONE, "of 4096 keys are used|share a key");
}
