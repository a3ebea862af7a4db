/* test_stalled_log: the daemons go on while nobody reads their logs. */
#include <signal.h>
#include <sys/stat.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/mocks/log_pipe.h"

static struct log_pipe output;

KIT(.coordinator_flags = WORLD_ARGS("--log_level", "debug"));

static void restart_into_pipe(struct world_process *p)
{
    char log[WORLD_PATH_SIZE], kept[WORLD_PATH_SIZE];

    assert_int_equal(world_process_stop(p), 0);
    snprintf(log, sizeof log, "%s/%s.log", world_dir(kit.world), world_process_name(p));
    snprintf(kept, sizeof kept, "%s/kept", world_dir(kit.world));
    log_pipe_open(&output);
    assert_int_equal(rename(log, kept), 0);
    assert_int_equal(symlink(output.path, log), 0);
    world_process_start(p, NULL);
    assert_int_equal(rename(kept, log), 0);
    log_pipe_await(&output, "event=ready");
    kit_await_agents(&kit);
}

static void stop_and_read(struct world_process *p)
{
    world_process_signal(p, SIGTERM);
    log_pipe_await(&output, "event=stopped");
    assert_int_equal(world_process_wait(p, KIT_SETTLE_MS), 0);
    close(output.fd);
}

static void transfer(enum kit_mode mode)
{
    static struct kit_account account;

    account.n = 0;
    kit_hear(kit_start_transfers(&kit, mode, 3, NULL), &account, KIT_SETTLE_MS);
    assert_int_equal(account.n, 3);
    for (size_t i = 0; i < account.n; i++)
        assert_int_equal(account.results[i].rc, TX_OK);
}

static void stall_coordinator(void)
{
    log_pipe_stall(&output);
    transfer(KIT_DIRECT);
    kit_await_admin(&kit, WORLD_ARGS("--timeout=300ms", "resource", "test", "bank_a"), 1,
                    "cannot write its audit log");
}

TEST(test_a_kill_loses_no_line_if_the_reader_keeps_up)
{
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_a"), 0, "");
    world_process_kill(kit.coordinator);
    assert_true(world_process_logged(kit.coordinator, "act=test_resource what=bank_a outcome=ok"));
}

TEST(test_a_coordinator_commits_but_refuses_new_actions)
{
    restart_into_pipe(kit.coordinator);
    stall_coordinator();
    kit_await_admin(&kit, WORLD_ARGS("--timeout=300ms", "resource", "add", "stock", "service"), 1,
                    "cannot write its audit log");
    kit_assert_admin(&kit, WORLD_ARGS("resources"), 0, "bank_a");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, "cannot write its audit log");
    log_pipe_await(&output, "event=transaction");
    assert_null(strstr(output.text, "what=stock"));
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "stock", "service"), 0, "");
    log_pipe_await(&output, "act=add_resource what=stock");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "remove", "stock"), 0, "");
    stop_and_read(kit.coordinator);
}

TEST(test_an_open_snapshot_survives)
{
    char program[WORLD_PATH_SIZE], line[WORLD_LINE_SIZE];
    struct world_process *dump =
        world_client_new(kit.world, "dump",
                         WORLD_ARGS(world_program(kit.world, "txadmin", program), "snapshot", "--", "sh", "-c",
                                    "echo open; read line", "{snapshot}"));

    restart_into_pipe(kit.coordinator);
    world_process_start(dump, NULL);
    do
        assert_true(world_client_hear(dump, line, KIT_SETTLE_MS));
    while (strcmp(line, "open") != 0);
    stall_coordinator();
    for (int bank = 0; bank < 2; bank++)
        world_client_tell(dump, "done");
    assert_int_equal(world_process_wait(dump, KIT_SETTLE_MS), 0);
    stop_and_read(kit.coordinator);
    assert_non_null(strstr(output.text, "act=snapshot_close"));
}

TEST(test_an_agent_commits)
{
    restart_into_pipe(kit.agent[0]);
    log_pipe_stall(&output);
    world_process_signal(kit.agent[0], SIGHUP); /* makes it log */
    transfer(KIT_REMOTE);
    log_pipe_await(&output, "event=reload");
    stop_and_read(kit.agent[0]);
}
