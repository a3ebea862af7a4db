/* world: handles the directory, ports, waiting, failures and teardown. */
#include "tests/lib/world/world.h"

#include <arpa/inet.h>
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <netinet/in.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <utlist.h>

#include "tests/lib/world/world_internal.h"

enum { PORTS_FROM = 16000, PORTS_BLOCK = 64, PORTS_BLOCKS = 250, TAIL_LINES = 30 };

/* Reserves a port by binding a socket to it. Returns the socket, or -1. */
static int port_take(unsigned port, int again)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int s = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    a.sin_port = htons((uint16_t)port);
    setsockopt(s, SOL_SOCKET, SO_REUSEADDR, &again, sizeof again);
    if (s >= 0 && bind(s, (struct sockaddr *)&a, sizeof a) == 0)
        return s;
    close(s);
    return -1;
}

/* Reserves a block of ports below the kernel's ephemeral range. The first port stays bound, which keeps other
 * worlds out of the block. */
static void take_ports(struct world *w)
{
    for (unsigned i = 0; i < PORTS_BLOCKS; i++) {
        unsigned first = PORTS_FROM + ((unsigned)w->owner + i) % PORTS_BLOCKS * PORTS_BLOCK;

        w->ports = port_take(first, 0);
        if (w->ports < 0)
            continue;
        w->next_port = first + 1;
        w->ports_end = first + PORTS_BLOCK;
        return;
    }
    world_fail(w, "other tests have all ports from %d on", PORTS_FROM);
}

/* Uses $ASSENT_BUILD, or else the nearest directory above the running program that contains txcoordd. */
static void find_build(struct world *w)
{
    const char *from_env = getenv("ASSENT_BUILD");
    char path[WORLD_PATH_SIZE + 16], *slash;
    ssize_t n;

    if (from_env != NULL) {
        snprintf(w->build, sizeof w->build, "%s", from_env);
        return;
    }
    n = readlink("/proc/self/exe", w->build, sizeof w->build - 1);
    w->build[n < 0 ? 0 : n] = 0;
    while ((slash = strrchr(w->build, '/')) != NULL) {
        *slash = 0;
        snprintf(path, sizeof path, "%s/txcoordd", w->build);
        if (access(path, X_OK) == 0)
            return;
    }
    world_fail(w, "no txcoordd was built above the running program; set ASSENT_BUILD");
}

static struct world *open_worlds;

struct world *world_new(const struct world_options *options)
{
    struct world *w = calloc(1, sizeof *w);
    const char *tmp = getenv("TMPDIR");

    assert(w != NULL);
    /* Ignore the user's umask. Only we may write the keys files, and the servers' user must read its files. */
    umask(022);
    w->options = *options;
    w->owner = getpid();
    w->hub = -1;
    snprintf(w->dir, sizeof w->dir, "%s/assent-%s-XXXXXX", tmp != NULL && *tmp != 0 ? tmp : "/tmp",
             options->name);
    if (mkdtemp(w->dir) == NULL) {
        fprintf(stderr, "cannot make %s: %s\n", w->dir, strerror(errno));
        exit(1);
    }
    /* The database servers' user must be able to enter the directory. */
    if (chmod(w->dir, 0711) != 0)
        world_fail(w, "chmod %s: %s", w->dir, strerror(errno));
    take_ports(w);
    find_build(w);
    snprintf(w->address, sizeof w->address, "127.0.0.1");
    if (options->network)
        world_net_open(w);
    world_keys_open(w);
    LL_PREPEND(open_worlds, w);
    return w;
}

static int remove_one(const char *path, const struct stat *st, int flag, struct FTW *ftw)
{
    (void)st, (void)flag, (void)ftw;
    return remove(path);
}

static void print_tail(const char *path)
{
    FILE *f = fopen(path, "r");
    char lines[TAIL_LINES][WORLD_LINE_SIZE];
    size_t n = 0;

    if (f == NULL)
        return;
    while (fgets(lines[n % TAIL_LINES], WORLD_LINE_SIZE, f) != NULL)
        n++;
    fclose(f);
    if (n == 0)
        return;
    fprintf(stderr, "--- %s\n", path);
    for (size_t i = n > TAIL_LINES ? n - TAIL_LINES : 0; i < n; i++)
        fputs(lines[i % TAIL_LINES], stderr);
}

/* Matches lines like "==1234== Invalid read …". With -q, valgrind prints such lines only for errors. */
static bool is_valgrinds(const char *line)
{
    int pid, at = 0;

    return sscanf(line, "==%d==%n", &pid, &at) == 1 && at > 0;
}

/* Searches a log for a checker's report. Exit codes are not enough, because tests kill or ignore some
 * daemons. */
static bool has_report(const char *path)
{
    FILE *f = fopen(path, "r");
    char line[WORLD_LINE_SIZE];
    bool found = false;

    while (f != NULL && !found && fgets(line, sizeof line, f) != NULL)
        found = strstr(line, "Sanitizer: ") != NULL || strstr(line, ": runtime error: ") != NULL ||
                is_valgrinds(line);
    if (f != NULL)
        fclose(f);
    return found;
}

/* Prints the ends of all logs, or of those with a sanitizer's report. Returns true if no log has a report. */
static bool look_at_logs(const struct world *w, bool print_all)
{
    char path[2 * WORLD_PATH_SIZE];
    struct dirent *entry;
    DIR *d = opendir(w->dir);
    bool clean = true, report;

    while (d != NULL && (entry = readdir(d)) != NULL) {
        size_t n = strlen(entry->d_name);

        if (n > 4 && strcmp(entry->d_name + n - 4, ".log") == 0) {
            snprintf(path, sizeof path, "%s/%s", w->dir, entry->d_name);
            report = has_report(path);
            clean = clean && !report;
            if (print_all || report)
                print_tail(path);
        }
    }
    if (d != NULL)
        closedir(d);
    return clean;
}

bool world_free(struct world *w, bool failed)
{
    bool clean;

    LL_DELETE(open_worlds, w);
    for (size_t i = 0; i < w->n_servers; i++)
        world_server_release(w->servers[i]);
    for (size_t i = 0; i < w->n_processes; i++)
        world_process_release(w->processes[i]);
    world_proxies_release(w);
    world_net_close(w);
    world_disks_release(w);
    world_keys_close(w);
    clean = look_at_logs(w, failed);
    if ((failed || !clean) && getenv("ASSENT_KEEP") != NULL)
        fprintf(stderr, "kept: %s\n", w->dir);
    else
        nftw(w->dir, remove_one, 32, FTW_DEPTH | FTW_PHYS);
    close(w->ports);
    free(w);
    return clean;
}

bool world_free_all(bool failed)
{
    bool clean = true;

    while (open_worlds != NULL)
        clean = world_free(open_worlds, failed) && clean;
    return clean;
}

void world_fail(struct world *w, const char *format, ...)
{
    char message[2 * WORLD_LINE_SIZE];
    va_list args;

    va_start(args, format);
    vsnprintf(message, sizeof message, format, args);
    va_end(args);
    if (w->options.fail != NULL)
        w->options.fail(message);
    fprintf(stderr, "%s\n", message);
    world_free(w, true);
    exit(1);
}

const char *world_dir(const struct world *w)
{
    return w->dir;
}

const char *world_program(const struct world *w, const char *name, char out[WORLD_PATH_SIZE])
{
    size_t n = strlen(w->build);

    assert(n + strlen(name) + 2 < WORLD_PATH_SIZE);
    memcpy(out, w->build, n);
    snprintf(out + n, WORLD_PATH_SIZE - n, "/%s", name);
    return out;
}

unsigned world_port(struct world *w)
{
    while (w->next_port < w->ports_end) {
        unsigned port = w->next_port++;
        int s = port_take(port, 1);

        if (s >= 0) {
            close(s);
            return port;
        }
    }
    world_fail(w, "no free port below %u", w->ports_end);
}

int world_listen(struct world *w, unsigned port, int backlog)
{
    int s = port_take(port, 1);

    if (s < 0 || listen(s, backlog) != 0)
        world_fail(w, "cannot listen on port %u: %s", port, strerror(errno));
    return s;
}

uint64_t world_now_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

void world_sleep_ms(unsigned ms)
{
    struct timespec t = {.tv_sec = ms / 1000, .tv_nsec = (long)(ms % 1000) * 1000000};

    while (nanosleep(&t, &t) != 0 && errno == EINTR)
        ;
}

/* The pauses grow over time, because frequent polling takes processor time from the programs under test. */
bool world_wait(unsigned timeout_ms, bool (*holds)(void *arg), void *arg)
{
    enum { SHORTEST_MS = 5, LONGEST_MS = 100 };
    uint64_t start = world_now_ms(), now;

    while (!holds(arg)) {
        uint64_t pause = ((now = world_now_ms()) - start) / 10;

        if (now - start >= timeout_ms)
            return false;
        world_sleep_ms(pause < SHORTEST_MS ? SHORTEST_MS : pause > LONGEST_MS ? LONGEST_MS : (unsigned)pause);
    }
    return true;
}
