/* test_old_copies: nodes start from images of their data directories. The tests run in order, and the last one
 * restores the group. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { NODES = 3, ERRORS = 3 /* doctor's exit code */ };

static const char *path_of(const char *name, char out[2 * WORLD_PATH_SIZE])
{
    snprintf(out, 2 * WORLD_PATH_SIZE, "%s/%s", world_dir(kit.world), name);
    return out;
}

static void copy_directory(const char *from, const char *to)
{
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", "rm -rf \"$1\" && cp -a \"$0\" \"$1\"", from, to));

    assert_int_equal(o.code, 0);
    world_output_release(&o);
}

static void save_image(unsigned id, const char *name)
{
    char data[WORLD_PATH_SIZE], image[2 * WORLD_PATH_SIZE];

    assert_int_equal(world_process_stop(kit.node[id]), 0);
    copy_directory(world_node_data(kit.world, id, data), path_of(name, image));
    world_process_start_ready(kit.node[id], NULL);
}

static void put_image(unsigned id, const char *name)
{
    char data[WORLD_PATH_SIZE], image[2 * WORLD_PATH_SIZE];

    world_process_kill(kit.node[id]);
    copy_directory(path_of(name, image), world_node_data(kit.world, id, data));
}

/* Commits until every node has heard of the first of these transfers. */
static void work(void)
{
    tx_client *client = kit_client(&kit);

    for (int i = 0; i < 3; i++) {
        kit_transfer(&kit, client);
        kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--wait"), 0, "leader");
    }
    tx_client_close(client);
}

static void assert_refused(struct world_process *copy)
{
    assert_int_equal(world_process_wait(copy, KIT_SETTLE_MS), 1);
    assert_true(world_process_logged(copy, "this data directory is an old copy"));
    assert_true(world_process_logged(copy, "operations/recover.md"));
    assert_false(world_process_logged(copy, "state=leader"));
}

static void assert_doctor_at(unsigned id, int code, const char *cause, const char *remedy)
{
    const char *const *args = WORLD_ARGS("--coordinators", world_node_address(kit.world, id), "doctor");
    struct world_output o;

    kit_await_admin(&kit, args, code, cause);
    o = world_admin(kit.world, args);
    assert_non_null(strstr(o.text, remedy));
    assert_null(strstr(o.text, "check the disk"));
    world_output_release(&o);
}

static bool is_listed_as_copy(unsigned id)
{
    cJSON *answer = world_admin_json(kit.world, WORLD_ARGS("node", "list"), NULL), *n;
    bool is_copy = false;

    cJSON_ArrayForEach(n, cJSON_GetObjectItem(answer, "nodes"))
    {
        if (cJSON_GetObjectItem(n, "node")->valueint == (int)id)
            is_copy = cJSON_IsTrue(cJSON_GetObjectItem(n, "old_copy"));
    }
    cJSON_Delete(answer);
    return is_copy;
}

SUITE(.set_up = NULL);
KIT(.nodes = NODES);

TEST(test_a_clone_stops_and_its_original_stays)
{
    char program[WORLD_PATH_SIZE], image[2 * WORLD_PATH_SIZE], identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    char listen[64], peer[64];
    struct world_process *clone;

    save_image(2, "clone");
    kit_make_leader(&kit, 1);
    work();
    snprintf(listen, sizeof listen, "tcp://127.0.0.1:%u", world_port(kit.world));
    snprintf(peer, sizeof peer, "tcp://localhost:%u", world_port(kit.world));
    clone = world_process_new(
        kit.world, "clone",
        WORLD_ARGS(world_program(kit.world, "txcoordd", program), "--node_id=2", "--data_dir",
                   path_of("clone", image), "--listen", listen, "--peer_listen", peer, "--identity",
                   world_identity(kit.world, "node_2", identity), "--keys", world_keys(kit.world, keys)));
    world_process_start(clone, NULL);
    assert_refused(clone);
    assert_doctor_at(1, 0, peer, "the original node is healthy");
    assert_false(is_listed_as_copy(2));
    kit_make_leader(&kit, 2);
    work();
}

/* Without the watermarks, nodes 2 and 3 would elect a leader that lacks the last decision. */
TEST(test_a_restored_node_and_a_lagging_one_undo_no_commit)
{
    static struct kit_account half_committed;

    save_image(2, "image");
    kit_make_leader(&kit, 1);
    work();
    assert_int_equal(world_process_stop(kit.node[3]), 0);
    world_process_kill(kit.agent[0]);
    world_process_kill(kit.agent[1]);
    kit_hear(kit_start_patient(&kit, "ASSENT_CRASH=client.one_committed=kill"), &half_committed, KIT_SETTLE_MS);
    world_process_kill(kit.node[1]);
    put_image(2, "image");
    for (unsigned id = 2; id <= NODES; id++)
        world_process_start(kit.node[id], NULL);
    assert_refused(kit.node[2]);
    assert_false(world_process_logged(kit.node[3], "state=leader"));
    assert_doctor_at(3, ERRORS, "an old copy of node 2", "If no majority can return");

    world_process_start_ready(kit.node[1], NULL);
    world_process_start(kit.node[2], NULL);
    assert_refused(kit.node[2]);
    assert_true(is_listed_as_copy(2));
    kit_assert_admin(&kit, WORLD_ARGS("node", "list"), 0, "follower  old copy");
    kit_remove_node(&kit, 2);
    kit_add_node(&kit, 2);
    for (int i = 0; i < 2; i++)
        world_process_start_ready(kit.agent[i], NULL);
    kit_assert_results(&kit, &half_committed);
    assert_int_equal(kit_receipts(&kit, half_committed.results[0].id), 2);
    assert_false(is_listed_as_copy(2));
}

TEST(test_two_copies_lead_to_a_restore_from_the_third_node)
{
    char file[2 * WORLD_PATH_SIZE];

    save_image(1, "first");
    save_image(2, "second");
    work();
    put_image(1, "first");
    put_image(2, "second");
    for (unsigned id = 1; id <= 2; id++)
        world_process_start(kit.node[id], NULL);
    for (unsigned id = 1; id <= 2; id++)
        assert_refused(kit.node[id]);
    assert_doctor_at(3, ERRORS, ", and of node 2 at", "follow operations/recover.md");

    kit_assert_admin(&kit,
                     WORLD_ARGS("--coordinators", world_node_address(kit.world, 3), "backup",
                                path_of("salvaged", file), "--salvage"),
                     0, "");
    assert_int_equal(world_process_stop(kit.node[3]), 0);
    world_node_restore(kit.world, kit.node[3], 3, file);
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restore", "--yes"), 0, "");
    for (unsigned id = 1; id <= 2; id++) {
        world_node_wipe(kit.world, id);
        kit_add_node(&kit, id);
    }
    kit_await_agents(&kit);
    work();
    kit_assert_sound(&kit);
}

SUITE(.tear_down = close_kit);

TEST(test_a_copy_from_before_the_group_grew_never_leads)
{
    kit_open(&kit, "grown", &(struct kit_options){.nodes = 1});
    save_image(1, "alone");
    for (unsigned id = 2; id <= NODES; id++) {
        kit_new_node(&kit, id, true);
        kit_add_node(&kit, id);
    }
    kit.n_nodes = NODES;
    work();
    put_image(1, "alone");
    world_process_start(kit.node[1], NULL);
    assert_refused(kit.node[1]);
    for (unsigned id = 2; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    world_process_start(kit.node[1], NULL);
    assert_refused(kit.node[1]);
}
