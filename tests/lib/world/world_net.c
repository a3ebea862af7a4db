/* world_net: builds the network with ip, and injects faults with nft. */
#include "tests/lib/world/world_net.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <sched.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

/* Tools */

/* Runs ip or nft in the host's namespace, or in the hub if `h` is NULL. The arguments are split at spaces. */
__attribute__((format(printf, 4, 5))) static void run(struct world *w, struct world_host *h, const char *tool,
                                                      const char *format, ...)
{
    char words[WORLD_LINE_SIZE], path[WORLD_NAME_SIZE], *rest = words;
    const char *argv[WORLD_ARG_LIMIT + 1] = {path};
    struct world_output o;
    va_list args;
    size_t n = 1;

    va_start(args, format);
    vsnprintf(words, sizeof words, format, args);
    va_end(args);
    while (n < WORLD_ARG_LIMIT && (argv[n] = strsep(&rest, " ")) != NULL)
        n++;
    snprintf(path, sizeof path, "/usr/sbin/%s", tool);
    if (access(path, X_OK) != 0)
        snprintf(path, sizeof path, "/sbin/%s", tool);
    o = world_run_at(w, h, argv);
    if (o.code != 0)
        world_fail(w, "%s %s: exit code %d: %s%s", tool, argv[1], o.code, o.text, o.error);
    world_output_release(&o);
}

/* The hub */

static void write_file(struct world *w, const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);

    if (fd < 0 || write(fd, text, strlen(text)) != (ssize_t)strlen(text))
        world_fail(w, "%s: %s", path, strerror(errno));
    close(fd);
}

/* Keeps the user's own uid in the namespace, because PostgreSQL refuses to run as uid 0. */
static void map_user(struct world *w, uid_t uid, gid_t gid)
{
    char line[64];

    snprintf(line, sizeof line, "%u %u 1\n", (unsigned)uid, (unsigned)uid);
    write_file(w, "/proc/self/uid_map", line);
    write_file(w, "/proc/self/setgroups", "deny");
    snprintf(line, sizeof line, "%u %u 1\n", (unsigned)gid, (unsigned)gid);
    write_file(w, "/proc/self/gid_map", line);
}

/* Lets ip and nft inherit one of the capabilities that this process has in its user namespace. */
static void hand_down_capability(struct world *w, unsigned capability)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[_LINUX_CAPABILITY_U32S_3];

    if (syscall(SYS_capget, &header, data) != 0)
        world_fail(w, "capget: %s", strerror(errno));
    data[0].inheritable |= 1u << capability;
    if (syscall(SYS_capset, &header, data) != 0 ||
        prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, capability, 0, 0) != 0)
        world_fail(w, "cannot hand down capability %u: %s", capability, strerror(errno));
}

static void leave_network(struct world *w)
{
    uid_t uid = geteuid();
    gid_t gid = getegid();

    if (uid == 0) {
        if (unshare(CLONE_NEWNET) != 0)
            world_fail(
                w,
                "cannot make a network namespace: %s. A container needs the capabilities CAP_SYS_ADMIN and "
                "CAP_NET_ADMIN for these tests",
                strerror(errno));
        return;
    }
    if (unshare(CLONE_NEWUSER | CLONE_NEWNET) != 0)
        world_fail(w,
                   "cannot make a user namespace: %s. Allow them to ordinary users (sysctl "
                   "user.max_user_namespaces, kernel.unprivileged_userns_clone=1, "
                   "kernel.apparmor_restrict_unprivileged_userns=0), or run the tests as root",
                   strerror(errno));
    map_user(w, uid, gid);
    hand_down_capability(w, CAP_NET_ADMIN);
    hand_down_capability(w, CAP_SYS_PTRACE); /* Debian 13's ip opens our /proc/PID/ns/net */
}

static int open_namespace(struct world *w)
{
    int fd = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        world_fail(w, "/proc/thread-self/ns/net: %s", strerror(errno));
    return fd;
}

void world_net_open(struct world *w)
{
    leave_network(w);
    w->hub = open_namespace(w);
    snprintf(w->address, sizeof w->address, "10.77.0.254");
    run(w, NULL, "ip", "link set lo up");
    /* Without an address of its own, a bridge takes the lowest one of its ports. A new host could then cut the
     * others off from the databases until their ARP entries expire. */
    run(w, NULL, "ip", "link add hub address 02:00:00:00:00:fe type bridge");
    run(w, NULL, "ip", "addr add %s/24 dev hub", w->address);
    run(w, NULL, "ip", "link set hub up");
}

/* Mounts a private /proc for one write. A container's /proc/sys is read-only even for our own network. */
static void write_through_own_proc(struct world *w, const char *path, const char *text)
{
    struct world_output o = world_run(
        w, WORLD_ARGS("/usr/bin/unshare", "--mount-proc", "sh", "-c", "echo \"$1\" >\"$0\"", path, text));

    if (o.code != 0)
        world_fail(w, "%s is read-only, and a private /proc needs root: %s", path, o.error);
    world_output_release(&o);
}

void world_hub_sysctl(struct world *w, const char *setting)
{
    const char *value = strchr(setting, '=');
    char path[WORLD_PATH_SIZE];

    if (w->hub < 0 || value == NULL || strncmp(setting, "net.ipv4.", strlen("net.ipv4.")) != 0)
        world_fail(w, "\"%s\" is not a setting of a private network", setting);
    snprintf(path, sizeof path, "/proc/sys/%.*s", (int)(value - setting), setting);
    for (char *dot = path; (dot = strchr(dot, '.')) != NULL;)
        *dot = '/';
    if (access(path, W_OK) != 0 && errno == EROFS)
        write_through_own_proc(w, path, value + 1);
    else
        write_file(w, path, value + 1);
}

void world_net_close(struct world *w)
{
    for (size_t i = 0; i < w->n_hosts; i++) {
        close(w->hosts[i]->namespace);
        free(w->hosts[i]);
    }
    if (w->hub >= 0)
        close(w->hub);
}

/* Hosts */

struct world_host *world_host_new(struct world *w)
{
    struct world_host *h = calloc(1, sizeof *h);
    unsigned n = (unsigned)w->n_hosts + 1;

    assert(h != NULL);
    if (w->n_hosts == WORLD_HOST_LIMIT)
        world_fail(w, "more than %d hosts", WORLD_HOST_LIMIT);
    h->world = w;
    h->number = n;
    snprintf(h->address, sizeof h->address, "10.77.0.%u", n);
    if (unshare(CLONE_NEWNET) != 0)
        world_fail(w, "cannot make a network namespace: %s", strerror(errno));
    h->namespace = open_namespace(w);
    if (setns(w->hub, CLONE_NEWNET) != 0)
        world_fail(w, "cannot go back to the hub: %s", strerror(errno));
    w->hosts[w->n_hosts++] = h;
    run(w, h, "ip", "link add eth0 type veth peer name host%u netns %d", n, (int)getpid());
    run(w, h, "ip", "addr add %s/24 dev eth0", h->address);
    run(w, h, "ip", "link set lo up");
    run(w, h, "ip", "link set eth0 up");
    run(w, NULL, "ip", "link set host%u master hub up", n);
    return h;
}

struct world_host *world_server_host(const struct world_server *s)
{
    return s->host;
}

void world_host_unplug(struct world_host *h)
{
    run(h->world, h, "ip", "addr del %s/24 dev eth0", h->address);
}

void world_host_plug(struct world_host *h, unsigned n)
{
    struct world *w = h->world;

    snprintf(h->address, sizeof h->address, "10.77.0.%u", n);
    run(w, h, "ip", "addr add %s/24 dev eth0", h->address);
    run(w, NULL, "ip", "neigh flush to %s", h->address);
    for (size_t i = 0; i < w->n_hosts; i++)
        run(w, w->hosts[i], "ip", "neigh flush to %s", h->address);
}

void world_host_enter(const struct world_host *h)
{
    if (setns(h->namespace, CLONE_NEWNET) != 0)
        _exit(126);
}

/* Faults */

/* Matches packets to a listener. Our listeners' ports are below the kernel's ephemeral range. */
static const char to_listener[] = " tcp dport < 32768";

static void drop_out(struct world_host *h, const struct world_host *to, const char *what)
{
    run(h->world, h, "nft", "add table ip world");
    run(h->world, h, "nft", "add chain ip world out { type filter hook output priority 0; }");
    run(h->world, h, "nft", "add rule ip world out ip daddr %s%s drop", to->address, what);
}

static void drop_in(struct world_host *h, const struct world_host *from, const char *what)
{
    run(h->world, h, "nft", "add table ip world");
    run(h->world, h, "nft", "add chain ip world in { type filter hook input priority 0; }");
    run(h->world, h, "nft", "add rule ip world in ip saddr %s%s drop", from->address, what);
}

void world_host_mute(struct world_host *h, const struct world_host *to)
{
    drop_out(h, to, "");
}

void world_host_deafen(struct world_host *h, const struct world_host *from)
{
    drop_in(h, from, "");
}

void world_host_cut(struct world_host *h, const struct world_host *other)
{
    drop_out(h, other, "");
    drop_in(h, other, "");
}

void world_host_mute_connections(struct world_host *h, const struct world_host *to)
{
    drop_out(h, to, to_listener);
}

void world_host_deafen_connections(struct world_host *h, const struct world_host *from)
{
    drop_in(h, from, to_listener);
}

void world_host_lose(struct world_host *h, const struct world_host *from, unsigned percent)
{
    char what[64];

    snprintf(what, sizeof what, " numgen random mod 100 < %u", percent);
    drop_in(h, from, what);
}

/* Lets the kernel end the fault, because a busy machine would delay a second command. */
void world_host_interrupt(struct world_host *h, unsigned ms)
{
    run(h->world, h, "nft",
        "table ip pause { set peers { type ipv4_addr; flags timeout; };"
        " chain in { type filter hook input priority 0; ip saddr @peers drop; };"
        " chain out { type filter hook output priority 0; ip daddr @peers drop; }; }");
    run(h->world, h, "nft", "add element ip pause peers { %s timeout %ums }", h->world->address, ms);
}

void world_host_vanish(struct world_host *h)
{
    struct world *w = h->world;

    run(w, h, "nft",
        "table ip gone { chain in { type filter hook input priority 0; policy drop; };"
        " chain out { type filter hook output priority 0; policy drop; }; }");
    for (size_t i = 0; i < w->n_servers; i++) {
        if (w->servers[i]->host == h)
            world_server_kill(w->servers[i]);
    }
    for (size_t i = 0; i < w->n_processes; i++) {
        if (w->processes[i]->host == h)
            world_process_kill(w->processes[i]);
    }
}

void world_heal(struct world *w)
{
    for (size_t i = 0; i < w->n_hosts; i++)
        run(w, w->hosts[i], "nft", "flush ruleset");
}
