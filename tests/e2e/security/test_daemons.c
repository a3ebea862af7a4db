/* test_daemons: both daemons drop their privileges, and report their state to the service manager (systemd's
 * Type=notify). */
#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"

static int manager;              /* the service manager's socket */
static char notifications[4096]; /* the notifications received so far */

static void open_manager(char env[2 * WORLD_PATH_SIZE])
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};

    manager = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    snprintf(a.sun_path, sizeof a.sun_path, "%s/manager", world_dir(kit.world));
    assert_int_equal(bind(manager, (struct sockaddr *)&a, sizeof a), 0);
    snprintf(env, 2 * WORLD_PATH_SIZE, "NOTIFY_SOCKET=%s", a.sun_path);
}

static char environment[2 * WORLD_PATH_SIZE];

FIXTURE(open_group)
{
    struct world_options options = {.name = "daemons", .no_fsync = true, .fail = kit_fail};

    kit.world = world_new(&options);
    open_manager(environment);
    kit.bank[0] = world_server_new(kit.world, "bank_a", NULL);
    kit.node[1] = world_node_new(kit.world, 1, true, NULL);
    kit.node[2] = world_node_new(kit.world, 2, true, NULL);
    kit.agent[0] = world_agent_new(kit.world, "agent", kit.bank, 1, NULL);
}

/* The service manager */

static bool was_notified(void *text)
{
    size_t n = strlen(notifications);
    ssize_t more = recv(manager, notifications + n, sizeof notifications - n - 2, 0);

    if (more > 0) {
        notifications[n + (size_t)more] = '\n';
        notifications[n + (size_t)more + 1] = '\0';
    }
    return strstr(notifications, text) != NULL;
}

static void await_notified(const char *text)
{
    if (!world_wait(KIT_SETTLE_MS, was_notified, (void *)(uintptr_t)text))
        fail_msg("not told: %s; but: %s", text, notifications);
}

static void assert_not_notified(const char *text)
{
    if (was_notified((void *)(uintptr_t)text))
        fail_msg("told: %s", notifications);
}

/* Discards all earlier notifications. */
static void forget_notifications(void)
{
    while (recv(manager, notifications, sizeof notifications, 0) >= 0)
        ;
    notifications[0] = '\0';
}

SUITE(.open = open_group);

/* A node that waits to be added reports READY. An agent that waits for a coordinator does not. */
TEST(test_a_service_is_ready)
{
    struct world_process *agent = kit.agent[0], *node = kit.node[1];

    forget_notifications();
    world_process_start(agent, environment);
    await_notified("STATUS=Waits for a coordinator\n");
    world_process_start(node, environment);
    await_notified("READY=1\nSTATUS=Waits to be added: txadmin node add 1 tcp://");
    assert_false(world_process_logged(agent, "event=ready"));
    kit_assert_admin(&kit, WORLD_ARGS("node", "init", "--coordinators", world_node_address(kit.world, 1)), 0,
                     "");
    await_notified("STATUS=Leads its group\n");
    await_notified("READY=1\nSTATUS=Serves 1 resource");
    forget_notifications();
    world_process_signal(node, SIGTERM);
    await_notified("STOPPING=1\n");
    assert_int_equal(world_process_wait(node, KIT_SETTLE_MS), 0);
    world_process_start(node, environment);
    await_notified("READY=1\n");
    forget_notifications();
    world_process_signal(agent, SIGTERM);
    await_notified("STOPPING=1\n");
    assert_int_equal(world_process_wait(agent, KIT_SETTLE_MS), 0);
}

/* A member becomes ready once it knows a leader. If it loses the leader, only its status text changes. */
TEST(test_a_service_without_a_leader)
{
    world_process_start(kit.node[2], NULL);
    world_process_await(kit.node[2], "event=waiting", KIT_SETTLE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("node", "add", "2", world_node_peer(kit.world, 2)), 0, "");
    assert_int_equal(world_process_stop(kit.node[2]), 0);
    world_process_kill(kit.node[1]);
    forget_notifications();
    world_process_start(kit.node[1], environment);
    world_sleep_ms(1000); /* more than an election takes */
    assert_not_notified("READY=1");
    world_process_start(kit.node[2], NULL);
    await_notified("READY=1\n");
    forget_notifications();
    world_process_kill(kit.node[2]);
    await_notified("STATUS=Knows no leader");
    assert_not_notified("READY=1");
    world_process_start_ready(kit.node[2], NULL);
    world_process_kill(kit.node[1]);
}

/* Privileges */

enum { PROC_SIZE = 8192 };

/* Reads /proc/PID/FILE in one call, so that all its values are of one moment. Returns false if it is gone. */
static bool read_proc(int pid, const char *file, char text[PROC_SIZE])
{
    char path[340];
    ssize_t n;
    int fd;

    snprintf(path, sizeof path, "/proc/%d/%s", pid, file);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    n = read(fd, text, PROC_SIZE - 1);
    close(fd);
    text[n > 0 ? n : 0] = '\0';
    return n > 0;
}

static void assert_value(const char *text, const char *name, const char *want)
{
    const char *line = strstr(text, name), *value = line != NULL ? line + strlen(name) : "";

    if (strncmp(value + strspn(value, ": \t"), want, strlen(want)) != 0)
        fail_msg("%s is not %s in:\n%s", name, want, text);
}

static void assert_proc(int pid, const char *file, const char *name, const char *want)
{
    char text[PROC_SIZE];

    assert_true(read_proc(pid, file, text));
    assert_value(text, name, want);
}

/* Checks every thread, because capabilities are per thread. Skips one that has just ended, such as a login's.
 * Returns the number of checked threads. */
static unsigned assert_threads_unprivileged(int pid)
{
    static const char *const sets[] = {"CapInh", "CapPrm", "CapEff", "CapAmb"};
    char path[64], file[300], status[PROC_SIZE];
    unsigned n = 0;
    struct dirent *entry;
    DIR *tasks;

    snprintf(path, sizeof path, "/proc/%d/task", pid);
    tasks = opendir(path);
    assert_non_null(tasks);
    while ((entry = readdir(tasks)) != NULL) {
        snprintf(file, sizeof file, "task/%s/status", entry->d_name);
        if (entry->d_name[0] == '.' || !read_proc(pid, file, status))
            continue;
        n++;
        assert_value(status, "NoNewPrivs", "1");
        for (size_t i = 0; i < sizeof sets / sizeof *sets; i++)
            assert_value(status, sets[i], "0000000000000000");
        if (geteuid() == 0)
            assert_value(status, "CapBnd", "0000000000000000");
    }
    closedir(tasks);
    return n;
}

static void assert_unprivileged(struct world_process *p)
{
    int pid = world_process_pid(p);

    assert_true(assert_threads_unprivileged(pid) > 1);
    assert_proc(pid, "status", "Umask", "0077");
    assert_proc(pid, "limits", "Max core file size", "0                    0 ");
    if (world_process_logged(p, "event=privileged") != (geteuid() == 0))
        fail_msg("%s: whoever runs it as root is to be warned, and nobody else", world_process_name(p));
}

TEST(test_nothing_is_kept_that_is_not_needed)
{
    world_process_start_ready(kit.node[1], NULL);
    world_process_start_ready(kit.agent[0], NULL);
    assert_unprivileged(kit.node[1]);
    assert_unprivileged(kit.agent[0]);
}
