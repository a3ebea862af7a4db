/* test_history: txadmin history and show in a group of three, and what the history survives. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "coordinator/history/store.h"
#include "libtx/shared/util/clock.h"
#include "tests/lib/kits/missing_kit.h"
#include "tests/lib/load/decisions.h"

#define ADMIN(code, part, ...) kit_assert_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)
#define AWAIT_ADMIN(code, part, ...) kit_await_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)
#define WHOLE "from the group's start"

enum { NODES = 3, MANY = 12000, DISK_BYTES = 48 << 20 };

ON_START(isolate_mounts)
{
    world_private_mounts();
}

SUITE();

/* Frequent snapshots keep the log too short to replay the history. */
KIT(.nodes = NODES, .coordinator_flags = WORLD_ARGS("--segment_size", "2M", "--snapshot_size", "256k"),
    .disk_bytes = DISK_BYTES, .watched = true);

static void pay(const char *application, const char *name, char id[KIT_ID_SIZE])
{
    tx_client *client = kit_open_client(kit.world, (struct tx_client_options){.application_name = application});
    txn *t = kit_begin(client);
    PGconn *conn[2];

    snprintf(id, KIT_ID_SIZE, "%s", txn_id(t));
    assert_int_equal(txn_set_name(t, name), TX_OK);
    kit_connect_both(&kit, conn);
    for (int i = 0; i < 2; i++) {
        kit_enlist(t, i == 0 ? "bank_a" : "bank_b", conn[i]);
        kit_move(conn[i], id, 0);
    }
    kit_commit(t, TXN_COMPLETED);
    kit_disconnect_both(conn);
    tx_client_close(client);
    kit_await_forgotten(&kit, id);
}

static void decide(uint64_t count)
{
    const struct decisions_options options = {
        .coordinators = world_coordinators(kit.world), .outstanding = 64, .count = count};
    struct tx_error e;
    uint64_t done;

    if (decisions_run(&options, &done, &e) != TX_OK)
        fail_msg("%s", e.msg);
}

/* Returns the ids that the command lists, in its order. The caller frees the text. */
static char *list_ids(const char *const *args)
{
    cJSON *lines = admin_lines(args, 0), *line;
    char *ids = calloc((size_t)cJSON_GetArraySize(lines), KIT_ID_SIZE), *end = ids;

    cJSON_ArrayForEach(line, lines)
    {
        if (line->next != NULL)
            end += sprintf(end, "%s%s", end > ids ? " " : "", json_text(line, "id"));
        else
            assert_true(json_is_true(line, "ok") && json_member(line, "covered") != NULL);
    }
    cJSON_Delete(lines);
    return ids;
}

#define ASSERT_LISTS(expected, ...)                                         \
    do {                                                                    \
        char *ids = list_ids(WORLD_ARGS("history", "--json", __VA_ARGS__)); \
                                                                            \
        assert_string_equal(ids, expected);                                 \
        free(ids);                                                          \
    } while (0)

/* Reading */

TEST(test_filters)
{
    char first[KIT_ID_SIZE], second[KIT_ID_SIZE], both[2 * KIT_ID_SIZE], between[CLOCK_TEXT_SIZE];
    char key[WORLD_PATH_SIZE];

    ADMIN(0, "That does not mean that it was rolled back", "history");
    pay("shop", "order \"1\"", first);
    clock_format_wall(clock_wall_ms(), between);
    pay("billing", "order 2", second);
    snprintf(both, sizeof both, "%s %s", second, first);

    ASSERT_LISTS(both, "--since", "1h");
    ASSERT_LISTS(both, "--resource", "bank_b", "--since", "2020-02-29 10:00:00.5+01:00");
    ASSERT_LISTS("", "--resource", "bank");
    ADMIN(0, "No present resource has that name", "history", "--resource", "bank");
    ASSERT_LISTS(second, "--limit", "1");
    ASSERT_LISTS(first, "--application", "shop");
    ASSERT_LISTS(first, "--name", "order \"1\"");
    ASSERT_LISTS(first, "--id", first);
    ASSERT_LISTS(first, "--id", first + strlen(first) - 8);
    ASSERT_LISTS(second, "--since", between);
    ASSERT_LISTS(first, "--until", between);
    ADMIN(0, between, "history", "--name", "none", "--since", between);
    ADMIN(0, between, "history", "--name", "none", "--until", between);
    ADMIN(0, "commit   billing      bank_a, bank_b  order 2\n", "history");
    ADMIN(0, WHOLE, "--identity", world_identity(kit.world, "observer", key), "history");
    ADMIN(5, "may not read the history", "--identity", world_identity(kit.world, "client", key), "history");
    ADMIN(2, "is not a time", "history", "--since", "2026-02-30");
    ADMIN(2, "is not a time", "history", "--since", "yesterday");
    ADMIN(2, "earlier than --until", "history", "--since", "1h", "--until", "2h");
    ADMIN(2, "--name is empty", "history", "--name", "");
}

TEST(test_show_finds_a_finished_transaction)
{
    char id[KIT_ID_SIZE], again[KIT_ID_SIZE];

    pay("shop", "4711", id);
    ADMIN(0, "commit, decided by client at 20", "show", id);
    ADMIN(0, "direct  xid=", "show", id + strlen(id) - 8);
    ADMIN(0, id, "show", "4711");
    pay("shop", "Grüße", id);
    ADMIN(0, id, "--json", "show", "Grüße");
    pay("shop", "Grüße", again);
    ADMIN(1, "matches 2 transactions", "show", "Grüße");
    ADMIN(1, id, "show", "Grüße");
    ADMIN(1, "does not mean that it was rolled back", "show", "no such name");

    /* The session's next number, which no transaction has had. */
    strrchr(id, '-')[-1]++;
    ADMIN(1, "The history has no decision for it.", "show", id);
}

TEST(test_an_abort_keeps_its_reason)
{
    static struct kit_account account;
    struct world_process *client = kit_start_transfers(&kit, KIT_REFUSED, 1, NULL);

    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(account.results[0].rc, TX_EROLLBACK);
    kit_await_forgotten(&kit, account.results[0].id);
    ADMIN(0, "Verdict      abort", "show", account.results[0].id);
    ADMIN(0, "Reason       ", "show", account.results[0].id);
}

/* Surviving */

static void assert_history_is(const char *expected)
{
    char *ids;

    AWAIT_ADMIN(0, "\"whole\":true,\"gaps\":[]", "history", "--json", "--name", "none");
    ids = list_ids(WORLD_ARGS("history", "--json"));
    assert_int_equal(strlen(ids), strlen(expected));
    assert_true(strcmp(ids, expected) == 0);
    free(ids);
}

static size_t count_words(const char *text)
{
    size_t n = 1;

    while ((text = strchr(text + 1, ' ')) != NULL)
        n++;
    return n;
}

TEST(test_it_survives_restarts_and_the_replacement_of_every_machine)
{
    char *before = list_ids(WORLD_ARGS("history", "--json")), *all;

    decide(MANY);
    all = list_ids(WORLD_ARGS("history", "--json"));
    assert_int_equal(count_words(all), (*before != '\0' ? count_words(before) : 0) + MANY);
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    for (unsigned id = 1; id <= NODES; id++)
        world_process_start(kit.node[id], NULL);
    kit_settle(&kit);
    assert_history_is(all);
    for (unsigned id = 1; id <= NODES; id++) {
        kit_make_leader(&kit, id % NODES + 1);
        kit_remove_node(&kit, id);
        kit_add_node(&kit, id);
        kit_make_leader(&kit, id);
        assert_history_is(all);
    }
    free(before);
    free(all);
}

/* Overwrites a byte in the middle of each of the node's files. */
static void damage_files(unsigned id)
{
    char path[WORLD_PATH_SIZE];
    DIR *dir = opendir(world_node_data(kit.world, id, path));

    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        bool is_history = strncmp(entry->d_name, HISTORY_PREFIX, strlen(HISTORY_PREFIX)) == 0;
        int fd = is_history ? openat(dirfd(dir), entry->d_name, O_WRONLY) : -1;

        if (fd < 0)
            continue;
        assert_int_equal(pwrite(fd, "\xff\xfe", 2, lseek(fd, 0, SEEK_END) / 2), 2);
        close(fd);
    }
    closedir(dir);
}

TEST(test_damage_is_a_gap_until_another_node_fills_it)
{
    unsigned leader = kit_await_group(&kit);
    char *all;

    decide(MANY / 4);
    all = list_ids(WORLD_ARGS("history", "--json"));
    damage_files(leader);
    ADMIN(0, "It has a gap from 20", "history", "--name", "none");
    assert_true(world_process_logged(kit.node[leader], "event=history_damaged"));
    assert_history_is(all);
    free(all);
}

TEST(test_a_survivor_answers_without_a_majority)
{
    char id[KIT_ID_SIZE];
    unsigned survivor = kit_await_group(&kit) % NODES + 1;

    pay("shop", "last", id);
    (void)kit_await_group(&kit);
    for (unsigned node = 1; node <= NODES; node++) {
        if (node != survivor)
            world_process_kill(kit.node[node]);
    }
    AWAIT_ADMIN(0, id, "--coordinators", world_node_address(kit.world, survivor), "--timeout", "1s", "history",
                "--name", "last");
}

/* Faults cost history, and no commit */

static void fail_writes(int error)
{
    for (unsigned id = 1; id <= NODES; id++)
        world_process_fault(kit.node[id],
                            (struct world_fault){error != 0 ? WORLD_WRITE : 0, "/history-", error});
}

TEST(test_failed_writes_leave_a_gap_with_their_period)
{
    char lost[KIT_ID_SIZE], kept[KIT_ID_SIZE], since[CLOCK_TEXT_SIZE];

    pay("shop", "before", kept);
    fail_writes(EIO);
    pay("shop", "lost", lost);
    AWAIT_ADMIN(0, "this node cannot write its history: Input/output error", "doctor");
    for (unsigned id = 1; id <= NODES; id++)
        world_process_await(kit.node[id], "event=history_failed", KIT_SETTLE_MS);
    /* Let each node try to write that decision. */
    for (unsigned id = 1; id <= NODES; id++) {
        kit_make_leader(&kit, id);
        ASSERT_LISTS("", "--name", "lost");
    }
    fail_writes(0);
    pay("shop", "between", kept);
    clock_format_wall(clock_wall_ms(), since);
    pay("shop", "after", kept);

    ADMIN(1, "It has a gap from", "show", lost);
    AWAIT_ADMIN(0, "with gaps", "doctor");
    ADMIN(0, "\"gaps\":[]", "history", "--json", "--since", since);
    ASSERT_LISTS(kept, "--since", since);
}

static uint64_t history_bytes(unsigned id)
{
    char path[WORLD_PATH_SIZE];
    struct world_output o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", "cat \"$0\"/history-* | wc -c",
                                                            world_node_data(kit.world, id, path)));
    uint64_t n = strtoull(o.text, NULL, 10);

    world_output_release(&o);
    return n;
}

TEST(test_the_oldest_history_makes_room_for_the_log)
{
    unsigned leader = kit_await_group(&kit);
    char newest[KIT_ID_SIZE];

    decide(5 * MANY);
    pay("shop", "newest", newest);
    assert_in_range(history_bytes(leader), DISK_BYTES / 8, DISK_BYTES / 4);
    ADMIN(0, "This covers the history from 20", "history", "--name", "none");
    ADMIN(0, "does not reach back to --since", "history", "--name", "none", "--since", "1h");

    world_node_disk_fill(kit.world, leader, 0);
    UNTIL (history_bytes(leader) < DISK_BYTES / 12, KIT_SETTLE_MS)
        world_sleep_ms(50);
    ASSERT_LISTS(newest, "--name", "newest");
    decide(MANY);
    assert_int_equal(kit_await_group(&kit), leader);
    world_node_disk_free(kit.world, leader);
}

/* A single node */

SUITE(.tear_down = close_kit);

TEST(test_a_node_stops_during_searches)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_process *searches;

    kit_open(&kit, "history", NULL);
    kit_await_agents(&kit);
    decide(2 * MANY);
    world_process_stop(kit.coordinator);
    world_process_start_ready(kit.coordinator, "MALLOC_PERTURB_=165");
    searches = world_process_new(
        kit.world, "searches",
        WORLD_ARGS("/bin/sh", "-c", "for i in 1 2 3 4; do while \"$@\"; do :; done & done; wait", "sh",
                   world_program(kit.world, "txadmin", program), "--coordinators",
                   world_coordinators(kit.world), "--identity", world_identity(kit.world, "operator", key),
                   "--timeout", "1s", "history", "--name", "none"));
    world_process_start(searches, NULL);
    world_process_await(searches, "This covers", KIT_SETTLE_MS);
    assert_int_equal(world_process_stop(kit.coordinator), 0);
    world_process_wait(searches, KIT_SETTLE_MS);
    world_process_start_ready(kit.coordinator, NULL);
}

TEST(test_it_can_be_turned_off)
{
    char id[KIT_ID_SIZE];

    kit_open(&kit, "history", &(struct kit_options){.coordinator_flags = WORLD_ARGS("--history", "0s")});
    kit_await_agents(&kit);
    pay("shop", "unkept", id);
    ADMIN(1, "finished and forgotten", "show", id);
    ADMIN(1, "no known transaction", "show", "unkept");
    ADMIN(1, "keeps no history", "history");
    ADMIN(1, "keeps no history", "missing", "bank_a");
    ADMIN(0, "cannot list what a restored database lacks", "doctor");
}
