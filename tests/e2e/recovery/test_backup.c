/* test_backup: backs up a group of three coordinators, and restores it while one old node still runs. An
 * operator must resolve the transactions whose outcome the backup cannot know. */
#include <cjson/cJSON.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/wire.h"
#include "tests/lib/kits/banks_kit.h"

enum { NODES = 3 };

/* Leaves a transfer prepared in both banks. Its client is dead, but the session lasts for an hour. */
static void leave_in_doubt(char id[KIT_ID_SIZE])
{
    static struct kit_account account;
    struct world_process *client = kit_start_patient(&kit, "ASSENT_CRASH=client.all_prepared=kill");

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), -SIGKILL);
    assert_int_equal(account.n, 1);
    snprintf(id, KIT_ID_SIZE, "%s", account.results[0].id);
}

static bool in_doubt(void *arg)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("transactions", "--in-doubt"));
    bool listed = o.code == 0 && strstr(o.text, arg) != NULL;

    world_output_release(&o);
    return listed;
}

/* Makes a directory that looks like the root of a new file system. */
static void make_mount_point(const char *dir)
{
    char path[2 * WORLD_PATH_SIZE];

    snprintf(path, sizeof path, "%s/lost+found", dir);
    (void)mkdir(dir, 0700);
    (void)mkdir(path, 0700);
    assert_int_equal(access(path, F_OK), 0);
}

/* The restored node takes node 1's address, so that the agents find it. */
static struct world_process *restored_node(const char *file)
{
    static char program[WORLD_PATH_SIZE], data[WORLD_PATH_SIZE + 32], listen[64];
    char identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];

    snprintf(data, sizeof data, "%s/restored.data", world_dir(kit.world));
    make_mount_point(data);
    snprintf(listen, sizeof listen, "%.*s", (int)strcspn(world_coordinators(kit.world), ","),
             world_coordinators(kit.world));
    return world_process_new(
        kit.world, "restored",
        WORLD_ARGS(world_program(kit.world, "txcoordd", program), "--data_dir", data, "--listen", listen,
                   "--peer_listen", world_node_peer(kit.world, 1), "--restore", file, "--identity",
                   world_identity(kit.world, "node_1", identity), "--keys", world_keys(kit.world, keys)));
}

/* Prepares a transaction in both banks without locking an account. Its session lasts for an hour. */
static tx_client *prepare_by_hand(char id[KIT_ID_SIZE])
{
    tx_client *client;
    struct tx_error e;
    txn *t;

    client = kit_open_client(kit.world, (struct tx_client_options){.application_name = "test",
                                                                   .session_timeout_ms = 3600000,
                                                                   .transaction_timeout_ms = 3600000});
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    snprintf(id, KIT_ID_SIZE, "%s", txn_id(t));
    kit_prepare(&kit, id);
    txn_free(t);
    return client;
}

static void assert_both_stay_prepared(void)
{
    world_sleep_ms(2000); /* lets the agents scan a few times */
    assert_int_equal(world_prepared_count(kit.bank[0]), 2);
    assert_int_equal(world_prepared_count(kit.bank[1]), 2);
}

/* Node `id` survives from the old group. It can join the restored group only after its data is wiped. */
static void assert_survivor_is_refused(struct world_process *restored, unsigned id)
{
    char number[16];

    snprintf(number, sizeof number, "%u", id);
    world_process_await(restored, "different logs of one group", KIT_SETTLE_MS);
    world_process_await(kit.node[id], "different logs of one group", KIT_SETTLE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("node", "add", number, world_node_peer(kit.world, id)), 1,
                     "empty its data directory");
    world_process_kill(kit.node[id]);
    world_node_wipe(kit.world, id);
    kit_add_node(&kit, id);
}

/* Begins a salvage at this node, and returns the number that identifies it in requests for further pieces. */
static double begin_backup_at(unsigned id)
{
    struct wire_message m = {.type = WIRE_ADMIN, .admin = {.json = "{\"verb\": \"salvage\"}"}}, reply;
    static struct wire_scratch scratch;
    struct channel_message in;
    struct channel channel;
    struct pollfd p;
    struct buf out;
    cJSON *answer;
    double number;

    buf_init(&out);
    assert_int_equal(wire_encode(&m, &out), TX_OK);
    assert_int_equal(channel_dial(&channel, world_node_address(kit.world, id), MESSAGE_LIMIT,
                                  world_security(kit.world, "operator"), NULL),
                     TX_OK);
    while (channel_send(&channel, 1, out.data, out.len) != TX_OK)
        world_sleep_ms(10);
    p = (struct pollfd){.fd = channel_fd(&channel), .events = POLLIN};
    while (channel_receive(&channel, &in) != 1)
        assert_int_equal(poll(&p, 1, KIT_SETTLE_MS), 1);
    assert_int_equal(wire_decode(&reply, in.data, in.len, &scratch, NULL), TX_OK);
    assert_int_equal(reply.type, WIRE_ADMIN_REPLY);
    answer = cJSON_Parse(reply.admin.json);
    assert_true(cJSON_IsNumber(cJSON_GetObjectItem(answer, "number")));
    number = cJSON_GetNumberValue(cJSON_GetObjectItem(answer, "number"));
    cJSON_Delete(answer);
    channel_release(&in);
    channel_close(&channel);
    buf_release(&out);
    return number;
}

KIT(.nodes = NODES);

/* txadmin fetches a backup in pieces, and may switch to a node that holds a different backup. */
TEST(test_backups_of_two_nodes_are_not_mixed)
{
    unsigned leader = kit_await_group(&kit), other = leader % NODES + 1;
    double first;

    world_process_kill(kit.node[leader]);
    world_process_kill(kit.node[other]);
    world_process_start(kit.node[leader], NULL);
    world_process_start(kit.node[other], NULL);
    (void)kit_await_group(&kit);
    first = begin_backup_at(leader);
    assert_true(begin_backup_at(other) != first);
}

/* Extracts the client's session number from a transaction id. */
static void session_number(tx_client *client, char out[32])
{
    txn *t = kit_begin(client);

    assert_int_equal(sscanf(txn_id(t), "%*[^-]-%31[0-9]", out), 1);
    txn_free(t);
}

/* Session numbers after a restore derive from the time, so they are long. If they were printed as doubles, a
 * number that ends in 0 would get an exponent. One session in ten has such a number. */
static void assert_sessions_are_exact(void)
{
    tx_client *client = kit_client(&kit);
    char number[32], json[64];

    for (session_number(client, number); number[strlen(number) - 1] != '0'; session_number(client, number)) {
        tx_client_close(client);
        client = kit_client(&kit);
    }
    assert_true(strlen(number) > 15);
    snprintf(json, sizeof json, "\"session\":\t%s,", number);
    kit_assert_admin(&kit, WORLD_ARGS("sessions"), 0, number);
    kit_assert_admin(&kit, WORLD_ARGS("--json", "sessions"), 0, json);
    tx_client_close(client);
}

/* One transaction is in doubt during the backup, and another begins after it. The restored ledger can decide
 * neither, so both stay prepared until an operator resolves them. */
TEST(test_backup_and_restore)
{
    char file[WORLD_PATH_SIZE + 32], before[KIT_ID_SIZE], after[KIT_ID_SIZE];
    struct world_process *restored;
    struct stat st;
    tx_client *client;

    snprintf(file, sizeof file, "%s/backup", world_dir(kit.world));
    leave_in_doubt(before);
    kit_assert_admin(&kit, WORLD_ARGS("backup", file), 0, "log index");
    assert_int_equal(stat(file, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0600);
    kit_assert_admin(&kit, WORLD_ARGS("--json", "backup", file), 0, "\"index\":");
    client = prepare_by_hand(after);
    for (unsigned id = 1; id < NODES; id++)
        world_process_kill(kit.node[id]);
    restored = restored_node(file);
    world_process_start_ready(restored, NULL);
    assert_survivor_is_refused(restored, NODES);
    assert_true(world_wait(KIT_SETTLE_MS, in_doubt, before));
    assert_true(world_wait(KIT_SETTLE_MS, in_doubt, after));
    assert_both_stay_prepared();
    kit_assert_admin(&kit, WORLD_ARGS("resolve", before, "commit", "--yes"), 0, "commit");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", after, "abort", "--yes"), 0, "abort");
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, before), 2);
    assert_int_equal(kit_receipts(&kit, after), 0);
    assert_sessions_are_exact();
    tx_client_close(client);
    assert_int_equal(world_process_stop(restored), 0);
    world_process_start(restored, NULL);
    assert_int_equal(world_process_wait(restored, KIT_SETTLE_MS), 1);
    assert_true(world_process_logged(restored, "is not empty"));
}

/* The group */
