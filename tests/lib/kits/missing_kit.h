/* missing_kit: keeps a client's diary of its commits, and compares the list of txadmin missing with that diary
 * and with the rows in bank_b. */
#ifndef ASSENT_TESTS_MISSING_KIT_H
#define ASSENT_TESTS_MISSING_KIT_H

#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/json.h"
#include "tests/lib/kits/banks_kit.h"

struct losses {
    int missing, prepared, unproven;
};

static struct kit_account diary;

/* Commits these transfers, and waits until the ledger has forgotten them. */
static inline void diary_pay(int count)
{
    struct world_process *client = kit_start_transfers(&kit, KIT_DIRECT, count, NULL);
    size_t before = diary.n;

    kit_hear(client, &diary, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_int_equal(diary.n - before, count);
    for (size_t i = before; i < diary.n; i++)
        assert_int_equal(diary.results[i].rc, TX_OK);
    kit_await_forgotten(&kit, diary.results[diary.n - 1].id);
}

/* Runs txadmin with --json, and returns its lines as an array. */
static inline cJSON *admin_lines(const char *const *args, int code)
{
    struct world_output o = world_admin(kit.world, args);
    cJSON *lines = cJSON_CreateArray();
    char *rest = o.text, *line;

    if (o.code != code)
        fail_msg("exit status %d instead of %d: %.2000s%s", o.code, code, o.text, o.error);
    while ((line = strsep(&rest, "\n")) != NULL && *line != '\0')
        assert_true(cJSON_AddItemToArray(lines, json_parse(line)));
    world_output_release(&o);
    return lines;
}

static inline const char *state_in_list(const cJSON *lines, const char *id)
{
    const cJSON *line;

    cJSON_ArrayForEach(line, lines)
    {
        if (strcmp(json_text(line, "id"), id) == 0)
            return json_text(line, "state");
    }
    return "";
}

/* Asserts that the list has each payment that bank_b lacks, and calls none missing that it has. */
static inline struct losses diary_compare(int code)
{
    cJSON *lines = admin_lines(WORLD_ARGS("missing", "bank_b", "--json"), code);
    const cJSON *summary = cJSON_GetArrayItem(lines, cJSON_GetArraySize(lines) - 1);
    char *rows = kit_all_receipts(&kit, 1);
    struct losses n = {0};

    for (const struct kit_commit_result *r = diary.results; r < diary.results + diary.n; r++) {
        const char *state = state_in_list(lines, r->id);
        bool is_there = strstr(rows, r->id) != NULL;

        if (is_there ? *state != '\0' && strcmp(state, "unproven") != 0 : *state == '\0')
            fail_msg("bank_b %s %s, and the list says \"%s\"", is_there ? "has" : "lacks", r->id, state);
        n.missing += strcmp(state, "missing") == 0;
        n.prepared += strcmp(state, "prepared") == 0;
        n.unproven += strcmp(state, "unproven") == 0;
    }
    assert_int_equal(json_number(json_member(summary, "checked"), 0), diary.n);
    assert_int_equal(json_number(json_member(summary, "missing"), UINT64_MAX), n.missing);
    assert_int_equal(cJSON_GetArraySize(lines) - 1, n.missing + n.prepared + n.unproven);
    free(rows);
    cJSON_Delete(lines);
    return n;
}

static inline void diary_assert_losses(struct losses expected)
{
    struct losses n = diary_compare(expected.missing + expected.prepared + expected.unproven > 0 ? 3 : 0);

    assert_int_equal(n.missing, expected.missing);
    assert_int_equal(n.prepared, expected.prepared);
    assert_int_equal(n.unproven, expected.unproven);
}

#endif
