/* test_process: the state of a process after process_harden(), and notifications to the service manager
 * (process.h, process.h). */
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "libtx/shared/daemon/process.h"
#include "tests/lib/test.h"

/* Hardening. It cannot be undone, so it runs in a child process. */

/* Returns one of this thread's capability masks, such as "CapEff". */
static unsigned long long capabilities(const char *name)
{
    FILE *f = fopen("/proc/thread-self/status", "r");
    unsigned long long mask = ~0ull;
    char line[256];

    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, name, strlen(name)) == 0)
            mask = strtoull(line + strlen(name) + 1, NULL, 16);
    }
    if (f != NULL)
        fclose(f);
    return mask;
}

/* Returns 0 if the process is hardened, or else the number of the check that failed. */
static int look(unsigned long long kept)
{
    struct rlimit core;

    if (prctl(PR_GET_DUMPABLE, 0, 0, 0, 0) != 0)
        return 1;
    if (prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) != 1)
        return 2;
    if (umask(0) != 077)
        return 3;
    if (getrlimit(RLIMIT_CORE, &core) != 0 || core.rlim_cur != 0 || core.rlim_max != 0)
        return 4;
    if (capabilities("CapEff") != kept || capabilities("CapPrm") != kept)
        return 5;
    if (capabilities("CapInh") != 0 || capabilities("CapAmb") != 0)
        return 6;
    if (geteuid() == 0 && capabilities("CapBnd") != kept)
        return 7;
    return 0;
}

static int hardened(unsigned times, bool low_ports, unsigned long long kept)
{
    int status = 0;
    pid_t child;

    fflush(NULL);
    child = fork();
    if (child == 0) {
        struct tx_error e;

        while (times-- > 0) {
            if (process_harden(low_ports, &e) != TX_OK)
                _exit(100);
        }
        _exit(look(kept));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

TEST(nothing_is_left)
{
    assert_int_equal(hardened(1, false, 0), 0);
}

/* The second call finds no capabilities, as in a daemon that an ordinary user has started. */
TEST(nothing_to_drop_is_no_error)
{
    assert_int_equal(hardened(2, false, 0), 0);
}

/* The process keeps the capability to bind low ports, if it had it. */
TEST(low_ports_are_left)
{
    assert_int_equal(hardened(1, true, capabilities("CapPrm") & 1ull << CAP_NET_BIND_SERVICE), 0);
}

TEST(low_ports_are_known)
{
    static const char *const low[] = {"tcp://10.0.0.1:1023", "tcp://[::1]:1",
                                      "tcp://a:7401,tcp://b:443,tcp://c:7402"};
    static const char *const high[] = {"tcp://10.0.0.1:1024", "tcp://a:7401,tcp://b:7402", "ipc:///run/assent",
                                       "none", ""};

    assert_false(process_has_low_port(NULL));
    for (size_t i = 0; i < sizeof low / sizeof *low; i++)
        assert_true(process_has_low_port(low[i]));
    for (size_t i = 0; i < sizeof high / sizeof *high; i++)
        assert_false(process_has_low_port(high[i]));
}

/* Notifying the service manager */

static char directory[64];

/* Binds a socket as a service manager would, and points NOTIFY_SOCKET at it. */
static int listen_at(const char *path)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    memcpy(a.sun_path, path, strlen(path));
    if (*path == '@')
        a.sun_path[0] = '\0';
    assert_int_equal(
        bind(fd, (struct sockaddr *)&a, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path))), 0);
    assert_int_equal(setenv("NOTIFY_SOCKET", path, 1), 0);
    return fd;
}

static void assert_hears(int fd, const char *want)
{
    char message[1024];
    ssize_t n = recv(fd, message, sizeof message - 1, 0);

    assert_true(n >= 0);
    message[n] = '\0';
    assert_string_equal(message, want);
}

static void assert_notified_at(const char *path)
{
    int fd = listen_at(path);

    process_notify("READY=1\nSTATUS=Follows node %d", 3);
    assert_hears(fd, "READY=1\nSTATUS=Follows node 3");
    process_notify("STOPPING=1");
    assert_hears(fd, "STOPPING=1");
    close(fd);
}

TEST(notifies_a_socket_file)
{
    char path[80];

    snprintf(path, sizeof path, "%s/notify", directory);
    assert_notified_at(path);
    process_notify("READY=1"); /* the file exists, but nobody listens */
    unlink(path);
}

TEST(notifies_an_abstract_socket)
{
    char path[80];

    snprintf(path, sizeof path, "@%s/notify", directory);
    assert_notified_at(path);
}

/* The longest possible address works. A longer one is ignored instead of truncated. */
TEST(long_addresses)
{
    char path[sizeof((struct sockaddr_un *)0)->sun_path + 1];
    int n = snprintf(path, sizeof path, "@%s", directory), fd;

    memset(path + n, 'x', sizeof path - (size_t)n);
    path[sizeof path - 2] = '\0';
    assert_notified_at(path);
    fd = listen_at(path);
    path[sizeof path - 2] = 'y';
    path[sizeof path - 1] = '\0';
    assert_int_equal(setenv("NOTIFY_SOCKET", path, 1), 0);
    process_notify("READY=1");
    assert_int_equal(recv(fd, path, sizeof path, 0), -1);
    close(fd);
}

/* A message that is too long is truncated. */
TEST(a_long_status)
{
    char path[80], text[2048], message[1024] = "";
    int fd;

    snprintf(path, sizeof path, "@%s/long", directory);
    fd = listen_at(path);
    memset(text, 's', sizeof text);
    text[sizeof text - 1] = '\0';
    process_notify("READY=1\nSTATUS=%s", text);
    assert_int_equal(recv(fd, message, sizeof message, 0), 511);
    assert_memory_equal(message, "READY=1\nSTATUS=sss", 18);
    close(fd);
}

TEST(notifies_nobody)
{
    static const char *const none[] = {"", "@", "/", "relative/path", "/no/such/socket", "@nobody"};

    unsetenv("NOTIFY_SOCKET");
    process_notify("READY=1");
    for (size_t i = 0; i < sizeof none / sizeof *none; i++) {
        assert_int_equal(setenv("NOTIFY_SOCKET", none[i], 1), 0);
        process_notify("READY=1");
    }
}

FIXTURE(make_directory)
{
    snprintf(directory, sizeof directory, "/tmp/assent-notify-XXXXXX");
    assert_int_equal(mkdtemp(directory) == NULL, 0);
}

FIXTURE(remove_directory)
{
    assert_int_equal(rmdir(directory), 0);
}

SUITE(.open = make_directory, .close = remove_directory);
