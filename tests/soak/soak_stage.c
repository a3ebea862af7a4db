/*
 * soak_stage: starts, kills and restarts the processes of the soak test: three banks (bank_b may be MySQL, and
 * bank_c MariaDB), their agents (bank_b has two), the stock service, the coordinators and the clients. See
 * soak.h.
 */
#include <assert.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/crash_point.h"
#include "tests/lib/world/sqlite_stock.h"
#include "tests/lib/world/world_internal.h"
#include "tests/soak/soak.h"
#include "tests/soak/soak_bank.h"

enum {
    STOP_MS = 20000, /* the time limit for exiting after SIGTERM */
    YOUNG_MS = 5000, /* a younger process may not have its SIGTERM handler yet */
    CRASH_PASSAGES = 120,
    CRASH_FROZEN_MS = 1500, /* how long a crash point may freeze a process */
    CRASH_DOWN_MS = 300,
};

static const char *const bank_names[BOOK_BANKS] = {"bank_a", "bank_b", "bank_c"};
static const char *const agent_names[SOAK_AGENTS] = {"agent_a", "agent_b", "agent_c", "agent_b2"};
static const unsigned agent_banks[SOAK_AGENTS] = {0, 1, 2, 1};

/* Random numbers */

/* xorshift64*, by Vigna. */
uint64_t soak_random(uint64_t *state)
{
    uint64_t x = *state != 0 ? *state : 88172645463325252u;

    x ^= x >> 12;
    x ^= x << 25;
    x ^= x >> 27;
    *state = x;
    return (x * 2685821657736338717u) >> 16;
}

unsigned soak_below(struct soak *s, unsigned n)
{
    return (unsigned)(soak_random(&s->random) % n);
}

unsigned soak_between(struct soak *s, unsigned from, unsigned to)
{
    return from + soak_below(s, to - from + 1);
}

/* The event log */

static void write_event(struct soak *s, const char *text)
{
    FILE *f = fopen(s->events, "a");

    if (f == NULL)
        return;
    fprintf(f, "%8.3f %s\n", (double)(world_now_ms() - s->started_ms) / 1000, text);
    fclose(f);
}

void soak_event(struct soak *s, const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    write_event(s, text);
    if (s->options.verbose)
        fprintf(stderr, "# %8.3f %s\n", (double)(world_now_ms() - s->started_ms) / 1000, text);
}

void soak_violation(struct soak *s, const char *format, ...)
{
    char text[1024];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    s->n_violations++;
    write_event(s, text);
    fprintf(stderr, "# VIOLATION %8.3f s: %s\n", (double)(world_now_ms() - s->started_ms) / 1000, text);
}

/* The world */

static struct part *add_part(struct soak *s, enum chunk_kind kind, unsigned number, struct world_process *p)
{
    struct part *part = &s->parts[s->n_parts++];

    *part = (struct part){
        .kind = kind, .number = number, .process = p, .state = PART_UP, .started_ms = world_now_ms()};
    return part;
}

struct part *stage_part(struct soak *s, enum chunk_kind kind, unsigned n)
{
    for (size_t i = 0; i < s->n_parts; i++) {
        if (s->parts[i].kind == kind && n-- == 0)
            return &s->parts[i];
    }
    assert(false && "a part that is not there");
    return NULL;
}

const char *part_name(const struct part *p, char out[64])
{
    static const char *const kinds[] = {"node", "agent", "bank", "client", "stock"};

    if (p->kind == PART_AGENT)
        snprintf(out, 64, "%s", agent_names[p->number]);
    else if (p->kind == PART_SERVER)
        snprintf(out, 64, "%s", bank_names[p->number]);
    else
        snprintf(out, 64, "%s %u", kinds[p->kind], p->number);
    return out;
}

/* Returns NULL if the bank is a PostgreSQL server. */
static const struct mariadb_dialect *bank_dialect(const struct soak *s, unsigned i)
{
    if (s->options.mysql && i == SOAK_MYSQL)
        return &dialect_mysql;
    return s->options.mariadb && i == SOAK_MARIADB ? &dialect_mariadb : NULL;
}

static void open_bank(struct soak *s, unsigned i)
{
    const struct mariadb_dialect *dialect = bank_dialect(s, i);
    /* MySQL has a binary log by default, and MariaDB has none. */
    const struct world_server_options innodb = {
        .dialect = dialect,
        .settings =
            WORLD_ARGS("innodb-lock-wait-timeout=1", dialect == &dialect_mysql ? "log-bin=binlog" : NULL)};
    struct world_server *bank = world_server_new(s->world, bank_names[i], dialect != NULL ? &innodb : NULL);
    struct part *p = add_part(s, PART_SERVER, i, bank->process);

    p->server = bank;
    world_accounts(bank, SOAK_ACCOUNTS, SOAK_BALANCE);
    /* A lock timeout keeps clients from waiting forever for a row that an in-doubt branch holds. */
    if (dialect != NULL) {
        world_sql(bank, "CREATE TABLE receipts (id bigint PRIMARY KEY, delta bigint NOT NULL)");
        return;
    }
    world_sql(bank, "ALTER DATABASE bank SET lock_timeout = '1s'");
    world_sql(bank, "SET ROLE app;"
                    "CREATE TABLE receipts (id bigint PRIMARY KEY, delta bigint NOT NULL);"
                    "CREATE TABLE checked (id int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                    "CREATE TABLE delays (ms int);"
                    "CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql"
                    " AS 'BEGIN PERFORM pg_sleep(NEW.ms / 1000.0); RETURN NULL; END';"
                    "CREATE CONSTRAINT TRIGGER delay AFTER INSERT ON delays INITIALLY DEFERRED"
                    " FOR EACH ROW EXECUTE FUNCTION delay()");
}

static void open_group(struct soak *s)
{
    const char *const *flags = WORLD_ARGS("--segment_size=2M", "--snapshot_size=256k");
    unsigned n = s->options.nodes, all = n > 1 ? n + 1 : n;

    for (unsigned id = 1; id <= all; id++)
        add_part(s, PART_NODE, id, world_node_new(s->world, id, true, flags));
    world_node_begin(s->world, stage_part(s, PART_NODE, 0)->process, 1);
    for (unsigned id = 2; id <= all; id++) {
        struct part *p = stage_part(s, PART_NODE, id - 1);

        p->state = PART_OUT;
        if (id > n)
            continue;
        world_node_add(s->world, p->process, id);
        p->state = PART_UP;
    }
    s->majority = n / 2 + 1;
}

void stage_open(struct soak *s)
{
    struct world_options options = {.name = "soak"};
    const char *const *flags = WORLD_ARGS("--scan_interval=500ms");

    s->world = world_new(&options);
    snprintf(s->events, sizeof s->events, "%s", world_dir(s->world));
    strncat(s->events, "/events.log", sizeof s->events - strlen(s->events) - 1);
    open_group(s);
    for (unsigned i = 0; i < BOOK_BANKS; i++)
        open_bank(s, i);
    for (unsigned i = 0; i < SOAK_AGENTS; i++) {
        struct world_server *bank = stage_part(s, PART_SERVER, agent_banks[i])->server;

        add_part(s, PART_AGENT, i, world_agent_new(s->world, agent_names[i], &bank, 1, flags));
        world_process_start_ready(stage_part(s, PART_AGENT, i)->process, NULL);
    }
    add_part(s, PART_STOCK, 0, sqlite_stock_open(s->world));
    sqlite_stock_sql(s->world, SQLITE_STOCK_RECEIPTS);
}

void stage_locate(const struct world_server *bank, char out[WORLD_PATH_SIZE])
{
    if (world_server_is_mariadb(bank))
        snprintf(out, WORLD_PATH_SIZE, BANK_MARIADB "%u", world_server_port(bank));
    else
        world_server_conninfo(bank, "app", out);
}

/* The modes are assigned to the slots round-robin. */
static void start_client(struct soak *s, unsigned slot)
{
    char name[32], number[16], mode[16], pause[16], seed[32], where[BOOK_BANKS][WORLD_PATH_SIZE];
    struct book_page *page = &s->book.pages[slot];
    bool has_default_timeouts = slot >= SOAK_SHORT_CLIENTS;
    bool is_bystander = has_default_timeouts && (slot + s->options.seed) % 2 == 0;
    struct world_process *process;

    snprintf(name, sizeof name, "client_%u", slot);
    snprintf(number, sizeof number, "%u", slot);
    snprintf(mode, sizeof mode, "%u", slot % BOOK_MODES);
    snprintf(pause, sizeof pause, "%u", s->options.pause_ms);
    snprintf(seed, sizeof seed, "%llu", (unsigned long long)s->options.seed);
    snprintf(page->path, sizeof page->path, "%.400s/%s.told", world_dir(s->world), name);
    for (unsigned i = 0; i < BOOK_BANKS; i++)
        stage_locate(stage_part(s, PART_SERVER, i)->server, where[i]);
    process = world_client_start(
        s->world, name, NULL,
        WORLD_ARGS("client", number, mode, pause, seed, page->path, has_default_timeouts ? "default" : "short",
                   is_bystander ? "dawdles" : "hurries", where[0], where[1], where[2]));
    add_part(s, PART_CLIENT, slot, process)->is_bystander = is_bystander;
    s->book.n_pages++;
}

void stage_start_clients(struct soak *s)
{
    char number[16], seed[32];

    snprintf(s->book.checker.path, sizeof s->book.checker.path, "%.400s/checker.told", world_dir(s->world));
    s->book.started_ms = s->started_ms;
    for (unsigned i = 0; i < s->options.clients; i++)
        start_client(s, i);
    snprintf(number, sizeof number, "%u", s->options.clients);
    snprintf(seed, sizeof seed, "%llu", (unsigned long long)s->options.seed + 1);
    s->checker = world_client_start(
        s->world, "checker", NULL,
        WORLD_ARGS("checker", world_dir(s->world), number, seed, world_coordinators(s->world)));
}

/* Taking a part down */

void part_kill(struct soak *s, struct part *p, unsigned ms)
{
    char name[64];

    soak_event(s, "kill -9 %s for %u ms", part_name(p, name), ms);
    if (p->kind == PART_SERVER)
        world_server_kill(p->server);
    else
        world_process_kill(p->process);
    p->state = PART_DOWN;
    p->due_ms = world_now_ms() + ms;
}

/* The process may have died at its crash point a moment ago. stage_tick() then judges how it ended. */
static void part_signal(const struct part *p, int signal)
{
    int pid = world_process_pid(p->process);

    if (pid != 0)
        kill(pid, signal);
}

void part_freeze(struct soak *s, struct part *p, unsigned ms)
{
    char name[64];

    soak_event(s, "SIGSTOP %s for %u ms", part_name(p, name), ms);
    part_signal(p, SIGSTOP);
    p->state = PART_FROZEN;
    p->due_ms = world_now_ms() + ms;
}

/* Returns how long the part may take to exit. */
static unsigned stop_ms(const struct part *p)
{
    return STOP_MS + (p->kind == PART_CLIENT ? 2 * SOAK_COMMIT_MS : 0);
}

void part_stop(struct soak *s, struct part *p)
{
    char name[64];

    soak_event(s, "SIGTERM %s", part_name(p, name));
    part_signal(p, SIGTERM);
    p->state = PART_STOPPING;
    p->due_ms = world_now_ms() + stop_ms(p);
}

/* Restarting a part */

/* Sometimes arms a random crash point for the part's next start. */
static void choose_crash(struct soak *s, struct part *p)
{
    static const char *const prefixes[] = {"coord.", "agent.", "", "client.", "agent."};
    static const char *const names[] = {
#define CRASH_NAME(symbol, name) name,
        CRASH_POINT_LIST(CRASH_NAME)
#undef CRASH_NAME
    };
    unsigned i;

    p->crash[0] = 0;
    if (s->calm || p->kind == PART_SERVER || soak_below(s, 3) > 0)
        return;
    do
        i = soak_below(s, CRASH_POINT_COUNT);
    while (strncmp(names[i], prefixes[p->kind], strlen(prefixes[p->kind])) != 0);
    snprintf(p->crash, sizeof p->crash, "ASSENT_CRASH=%s:%u=%s", names[i], soak_between(s, 1, CRASH_PASSAGES),
             soak_below(s, 3) > 0 ? "kill" : "stop");
}

static void part_start(struct soak *s, struct part *p)
{
    char name[64];

    if (p->kind == PART_SERVER) {
        world_server_start(p->server);
    } else {
        choose_crash(s, p);
        world_process_start(p->process, p->crash[0] != 0 ? p->crash : NULL);
    }
    p->state = PART_UP;
    p->started_ms = world_now_ms();
    soak_event(s, "start %s %s", part_name(p, name), p->crash);
}

static void part_return(struct soak *s, struct part *p)
{
    char name[64];

    if (p->state == PART_FROZEN) {
        part_signal(p, SIGCONT);
        p->state = PART_UP;
        soak_event(s, "SIGCONT %s", part_name(p, name));
    } else if (p->state == PART_DOWN) {
        part_start(s, p);
    }
}

/* Handles a process that ended by itself. Only a crash point or a membership change may cause that. */
static void part_ended(struct soak *s, struct part *p)
{
    int code = world_process_wait(p->process, 0);
    char name[64];

    p->state = PART_DOWN;
    p->due_ms = world_now_ms() + soak_between(s, 0, CRASH_DOWN_MS);
    if (p->crash[0] != 0 && code == -SIGKILL && world_process_logged(p->process, "crash point")) {
        s->crashes++;
        soak_event(s, "%s died at %s", part_name(p, name), p->crash);
    } else if (p->kind == PART_NODE && s->unsure) {
        soak_event(s, "%s ended, code %d, while the group changed", part_name(p, name), code);
    } else {
        soak_violation(s, "%s ended by itself, code %d", part_name(p, name), code);
    }
}

static void part_stopped(struct soak *s, struct part *p)
{
    int code = world_process_wait(p->process, 0);
    bool young = p->due_ms < p->started_ms + stop_ms(p) + YOUNG_MS;
    char name[64];

    if (young && code == -SIGTERM)
        code = 0;
    if (code != 0 && p->crash[0] != 0 && code == -SIGKILL)
        s->crashes++;
    else if (code != 0)
        soak_violation(s, "%s ended with code %d after SIGTERM", part_name(p, name), code);
    p->state = PART_DOWN;
    p->due_ms = world_now_ms() + soak_between(s, 0, CRASH_DOWN_MS);
}

static void look_at_running(struct soak *s, struct part *p, uint64_t now)
{
    char name[64];

    if (p->state == PART_UP && p->crash[0] != 0 && world_process_stopped(p->process)) {
        s->crashes++;
        soak_event(s, "%s stopped at %s", part_name(p, name), p->crash);
        p->state = PART_FROZEN;
        p->due_ms = now + soak_between(s, 0, CRASH_FROZEN_MS);
    } else if (p->state == PART_STOPPING && world_process_stopped(p->process)) {
        part_signal(p, SIGCONT);
    } else if (p->state == PART_STOPPING && now > p->due_ms) {
        soak_violation(s, "%s does not end after SIGTERM", part_name(p, name));
        part_kill(s, p, 0);
    }
}

void stage_tick(struct soak *s)
{
    uint64_t now = world_now_ms();

    for (size_t i = 0; i < s->n_parts; i++) {
        struct part *p = &s->parts[i];
        bool running = world_process_running(p->process);

        if (p->state == PART_OUT)
            continue;
        if (!running && (p->state == PART_UP || p->state == PART_FROZEN))
            part_ended(s, p);
        else if (!running && p->state == PART_STOPPING)
            part_stopped(s, p);
        else if (running)
            look_at_running(s, p, now);
        if ((p->state == PART_FROZEN || p->state == PART_DOWN) && (now >= p->due_ms || s->calm))
            part_return(s, p);
    }
    if (!world_process_running(s->checker) && !s->calm)
        soak_violation(s, "the checker ended, code %d", world_process_wait(s->checker, 0));
}

/* A part whose crash point is still armed is killed, so that it restarts without one. */
bool stage_is_whole(struct soak *s)
{
    bool whole = true;

    for (size_t i = 0; i < s->n_parts; i++) {
        struct part *p = &s->parts[i];

        if (p->state == PART_UP && p->crash[0] != 0)
            part_kill(s, p, 0);
        whole = whole && (p->state == PART_UP || p->state == PART_OUT);
    }
    return whole && !s->unsure;
}
