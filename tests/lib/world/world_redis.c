/* world_redis: starts Redis servers, replicas and Sentinels, and sends them commands. */
#include "tests/lib/world/world_redis.h"

#include <errno.h>
#include <signal.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

enum { ANSWER_S = 60, REPLICATE_MS = 60000 };

#define TEST_USER "world"
#define TEST_PASSWORD "world"

/* Commands */

redisContext *world_redis_connect(unsigned port)
{
    const struct timeval patience = {.tv_sec = ANSWER_S};
    redisContext *c = redisConnectWithTimeout("127.0.0.1", (int)port, patience);
    redisReply *r = NULL;

    if (c != NULL && c->err == 0 && redisSetTimeout(c, patience) == REDIS_OK)
        r = redisCommand(c, "AUTH " TEST_USER " " TEST_PASSWORD);
    if (r == NULL || r->type == REDIS_REPLY_ERROR) {
        redisFree(c);
        c = NULL;
    }
    freeReplyObject(r);
    return c;
}

static redisReply *send_command(struct world_server *s, const char *format, va_list args)
{
    redisContext *c = world_redis_connect(s->port);
    redisReply *r = c == NULL ? NULL : redisvCommand(c, format, args);

    redisFree(c);
    if (r == NULL)
        world_fail(s->world, "%s: %s: no answer", s->name, format);
    return r;
}

static void print_reply(FILE *f, const redisReply *r)
{
    if (r->type == REDIS_REPLY_INTEGER)
        fprintf(f, "%lld", r->integer);
    else if (r->str != NULL)
        fwrite(r->str, 1, r->len, f);
    for (size_t i = 0; i < r->elements; i++) {
        fputs(i == 0 ? "" : " ", f);
        print_reply(f, r->element[i]);
    }
}

static char *ask(struct world_server *s, const char *format, va_list args)
{
    redisReply *r = send_command(s, format, args);
    char *text;
    size_t size;
    FILE *f;

    if (r->type == REDIS_REPLY_ERROR)
        world_fail(s->world, "%s: %s: %s", s->name, format, r->str);
    f = open_memstream(&text, &size);
    if (f == NULL)
        world_fail(s->world, "open_memstream: %s", strerror(errno));
    print_reply(f, r);
    fclose(f);
    freeReplyObject(r);
    return text;
}

redisReply *world_redis_reply(struct world_server *s, const char *format, ...)
{
    redisReply *r;
    va_list args;

    va_start(args, format);
    r = send_command(s, format, args);
    va_end(args);
    return r;
}

void world_redis_do(struct world_server *s, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    free(ask(s, format, args));
    va_end(args);
}

char *world_redis_text(struct world_server *s, const char *format, ...)
{
    va_list args;
    char *text;

    va_start(args, format);
    text = ask(s, format, args);
    va_end(args);
    return text;
}

long long world_redis_number(struct world_server *s, const char *format, ...)
{
    long long number;
    va_list args;
    char *text;

    va_start(args, format);
    text = ask(s, format, args);
    va_end(args);
    number = strtoll(text, NULL, 10);
    free(text);
    return number;
}

/* The engine */

static void find_program(struct world *w, char out[WORLD_PATH_SIZE])
{
    static const char *const names[] = {"valkey-server", "redis-server"};
    const char *prefix = getenv("ASSENT_REDIS");

    if (prefix == NULL || *prefix == '\0')
        prefix = access("/usr/local/bin/redis-server", X_OK) == 0 ? "/usr/local" : "/usr";
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        snprintf(out, WORLD_PATH_SIZE, "%s/bin/%s", prefix, names[i]);
        if (access(out, X_OK) == 0)
            return;
    }
    world_fail(w, "no Redis server is installed in %s/bin. Run make deps, or set ASSENT_REDIS", prefix);
}

static const char *configuration(const struct world_server *s, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%.*s.conf", WORLD_PATH_SIZE - 8, s->data);
    return out;
}

void world_redis_configure(struct world_server *s, const char *format, ...)
{
    char path[WORLD_PATH_SIZE];
    FILE *f = fopen(configuration(s, path), "ae");
    va_list args;

    if (f == NULL)
        world_fail(s->world, "%s: %s", path, strerror(errno));
    va_start(args, format);
    vfprintf(f, format, args);
    va_end(args);
    fputc('\n', f);
    fclose(f);
}

const char *world_redis_socket(const struct world_server *s, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%.*s/socket", WORLD_PATH_SIZE - 8, s->data);
    return out;
}

/* Cluster mode would listen on port + 10000 too, which may be another world's. So it gets a reserved port. */
static void define_process(struct world_server *s, const struct world_server_options *o)
{
    char program[WORLD_PATH_SIZE], path[WORLD_PATH_SIZE];

    if (s->world->options.network)
        world_fail(s->world, "Redis servers are on the loopback address, which other hosts cannot reach");
    find_program(s->world, program);
    world_redis_configure(s,
                          "dir \"%s\"\nbind 127.0.0.1\nport %u\ncluster-port %u\nunixsocket socket\n"
                          "save \"\"\nappendonly yes\nappendfsync always\nrepl-diskless-sync-delay 0\n"
                          "user " TEST_USER " on >" TEST_PASSWORD " ~* &* +@all",
                          s->data, s->port, world_port(s->world));
    for (size_t i = 0; o->settings != NULL && o->settings[i] != NULL; i++)
        world_redis_configure(s, "%s", o->settings[i]);
    s->process = world_process_new(s->world, s->name, WORLD_ARGS(program, configuration(s, path)));
    s->process->as_server_user = true;
}

/* While the server loads its log, it answers with an error. */
static bool accepts(const struct world_server *s)
{
    redisContext *c = world_redis_connect(s->port);
    redisReply *r = c == NULL ? NULL : redisCommand(c, "DBSIZE");
    bool yes = r != NULL && r->type == REDIS_REPLY_INTEGER;

    freeReplyObject(r);
    redisFree(c);
    return yes;
}

static void kill_server(struct world_server *s)
{
    world_process_kill(s->process);
}

void world_redis_resource(struct world_server *s, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(s->resource, sizeof s->resource, format, args);
    va_end(args);
}

static void conninfo(const struct world_server *s, const char *user, char out[WORLD_PATH_SIZE])
{
    (void)user;
    if (s->resource[0] != '\0')
        snprintf(out, WORLD_PATH_SIZE, "%s", s->resource);
    else
        snprintf(out, WORLD_PATH_SIZE, "host=127.0.0.1 port=%u", s->port);
}

/* Counts those of all resources in database 0. */
static long long prepared(struct world_server *s)
{
    return world_redis_number(s, "EVAL %s 0",
                              "local n = 0 for _, key in ipairs(redis.call('KEYS', 'assent:*:prepared')) do"
                              " n = n + redis.call('HLEN', key) end return n");
}

const struct world_engine world_redis = {
    .kind = "redis",
    .stop_signal = SIGTERM,
    .define_process = define_process,
    .accepts = accepts,
    .kill = kill_server,
    .end = kill_server,
    .conninfo = conninfo,
    .prepared = prepared,
};

/* New servers */

struct world_server *world_redis_new(struct world *w, const char *name, const char *const *settings)
{
    struct world_server *s =
        world_server_define(w, name, &world_redis, &(struct world_server_options){.settings = settings});

    world_server_directory(w, s->data);
    world_server_start(s);
    return s;
}

/* A replica writes its first log after it has got the data, and refuses to stop until then. */
static bool is_replicating(void *arg)
{
    char *info = world_redis_text(arg, "INFO");
    bool yes = strstr(info, "master_link_status:up") != NULL &&
               strstr(info, "aof_rewrite_in_progress:0") != NULL &&
               strstr(info, "aof_rewrite_scheduled:0") != NULL;

    free(info);
    return yes;
}

struct world_server *world_redis_replica(struct world *w, const char *name, struct world_server *primary)
{
    struct world_server *s =
        world_redis_new(w, name, WORLD_ARGS("masteruser " TEST_USER, "masterauth " TEST_PASSWORD));

    world_redis_do(s, "REPLICAOF 127.0.0.1 %u", primary->port);
    if (!world_wait(REPLICATE_MS, is_replicating, s))
        world_fail(w, "%s does not replicate %s", name, primary->name);
    return s;
}

/* Sentinels */

/* A Sentinel replaces its configuration file, so that is in its own directory. */
static void define_sentinel(struct world_server *s, const struct world_server_options *o)
{
    char program[WORLD_PATH_SIZE], path[2 * WORLD_PATH_SIZE];

    (void)o;
    find_program(s->world, program);
    snprintf(path, sizeof path, "%s/sentinel.conf", s->data);
    s->process = world_process_new(s->world, s->name, WORLD_ARGS(program, path, "--sentinel"));
    s->process->as_server_user = true;
}

static bool sentinel_accepts(const struct world_server *s)
{
    redisContext *c = world_redis_connect(s->port);
    bool yes = c != NULL;

    redisFree(c);
    return yes;
}

static long long sentinel_prepared(struct world_server *s)
{
    (void)s;
    return 0;
}

struct world_server *world_sentinel_new(struct world *w, const char *name, const char *host, unsigned port,
                                        const char *const *settings)
{
    static const struct world_engine engine = {.kind = "redis",
                                               .stop_signal = SIGTERM,
                                               .define_process = define_sentinel,
                                               .accepts = sentinel_accepts,
                                               .kill = kill_server,
                                               .end = kill_server,
                                               .prepared = sentinel_prepared};
    struct world_server *s = world_server_define(w, name, &engine, NULL);
    char path[WORLD_PATH_SIZE];

    world_redis_configure(
        s,
        "dir \"%s\"\nbind 127.0.0.1\nport %u\n"
        "user " TEST_USER " on >" TEST_PASSWORD " &* +@all\n"
        "sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\nsentinel monitor queue %s %u 1\n"
        "sentinel auth-user queue " TEST_USER "\nsentinel auth-pass queue " TEST_PASSWORD,
        s->data, s->port, host, port);
    for (; settings != NULL && *settings != NULL; settings++)
        world_redis_configure(s, "%s", *settings);
    world_server_directory(w, s->data);
    world_server_give(w, configuration(s, path));
    if (rename(path, s->process->argv[1]) != 0)
        world_fail(w, "%s: %s", path, strerror(errno));
    world_server_start(s);
    return s;
}

bool world_sentinel_fail_over(struct world_server *s)
{
    redisReply *r = world_redis_reply(s, "SENTINEL FAILOVER queue");
    bool has_begun = r->type != REDIS_REPLY_ERROR;

    freeReplyObject(r);
    return has_begun;
}

void world_redis_signal(struct world_server *s, int signal)
{
    world_process_signal(s->process, signal);
}

bool world_redis_says(struct world_server *s, const char *command, const char *part)
{
    char *text = world_redis_text(s, command);
    bool yes = strstr(text, part) != NULL;

    free(text);
    return yes;
}

static const char *name_scripts_file(const struct world_server *s, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%s/%s.scripts", world_dir(s->world), s->name);
    return out;
}

const char *world_redis_scripts_file(struct world_server *s, char out[WORLD_PATH_SIZE])
{
    FILE *f = fopen(name_scripts_file(s, out), "we");

    if (f == NULL || fclose(f) != 0)
        world_fail(s->world, "cannot create %s", out);
    world_redis_resource(s, "host=127.0.0.1 port=%u scripts_file=%s", world_server_port(s), out);
    return out;
}

void world_redis_allow(struct world_server *s, const char *source)
{
    unsigned char hash[crypto_hash_sha256_BYTES];
    char digest[2 * sizeof hash + 1], path[WORLD_PATH_SIZE];
    FILE *f = fopen(name_scripts_file(s, path), "ae");

    crypto_hash_sha256(hash, (const unsigned char *)source, strlen(source));
    if (f == NULL)
        world_fail(s->world, "cannot open %s", path);
    fprintf(f, "%s\n", sodium_bin2hex(digest, sizeof digest, hash, sizeof hash));
    if (fclose(f) != 0)
        world_fail(s->world, "cannot write %s", path);
}
