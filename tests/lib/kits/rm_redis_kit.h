/* rm_redis_kit: calls the Redis driver's operations on a real server, and waits for each answer. */
#ifndef ASSENT_RM_REDIS_KIT_H
#define ASSENT_RM_REDIS_KIT_H

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/redis/driver.h"
#include "tests/lib/assertions.h"
#include "tests/lib/test.h"
#include "tests/lib/until.h"
#include "tests/lib/world/world_redis.h"

enum { PATIENCE_MS = 120000, LISTED_SIZE = 1024 };

/* One agent's view of a resource. */
struct driver {
    struct rm *rm;
    bool is_up;
    char error[TEXT_LIMIT + 1];
};

static const struct rm_ops *const ops = &rm_redis_ops;
static struct world *world;
static struct world_server *server;
static uv_loop_t loop;
static struct driver jobs;

/* The last answer */
static struct {
    bool has_come;
    int code; /* an enum rm_outcome, or a statement's result */
    char text[LISTED_SIZE], evidence[EVIDENCE_LIMIT + 1];
    struct rm_list list; /* `text` has its gids */
    struct rm_lineage_answer lineage;
} got;

#define RUN_UNTIL(condition)         \
    UNTIL (condition, PATIENCE_MS) { \
        uv_run(&loop, UV_RUN_ONCE);  \
    }

static inline int await_answer(void)
{
    assert_false(got.has_come);
    RUN_UNTIL(got.has_come);
    got.has_come = false;
    return got.code;
}

static inline void note_answer(int code, const char *text)
{
    uv_stop(&loop); /* otherwise it would wait for the next event */
    got.has_come = true;
    got.code = code;
    snprintf(got.text, sizeof got.text, "%s", text != NULL ? text : "");
}

static inline void on_answer(void *arg, const struct rm_answer *a)
{
    (void)arg;
    note_answer((int)a->outcome, a->text);
    if (a->evidence != NULL)
        snprintf(got.evidence, sizeof got.evidence, "%s", a->evidence);
}

static inline void on_rows(void *arg, const struct wire_rows *rows, bool lost)
{
    (void)arg;
    assert_int_equal(lost, rows->code != TX_OK);
    note_answer(rows->code, rows->text);
}

static inline void on_list(void *arg, const struct rm_list *list)
{
    (void)arg;
    note_answer(list->n, NULL);
    got.list = *list;
    for (int i = 0; i < list->n; i++) {
        size_t n = strlen(got.text);

        snprintf(got.text + n, sizeof got.text - n, "%s ", list->found[i].gid);
    }
}

static inline void on_status(void *arg, bool up, const char *error)
{
    struct driver *d = arg;

    d->is_up = up;
    snprintf(d->error, sizeof d->error, "%s", up ? "" : error);
}

static inline void on_closed(void *arg)
{
    ((struct driver *)arg)->rm = NULL;
}

static inline void open_with(struct driver *d, const char *name, const char *settings)
{
    const struct rm_options options = {
        .loop = &loop, .name = name, .settings = settings, .status = on_status, .arg = d};
    struct tx_error e;

    *d = (struct driver){0};
    if (ops->open(&d->rm, &options, &e) != TX_OK)
        fail_msg("%s", e.msg);
}

static inline void open_driver(struct driver *d, const char *name, const struct world_server *s,
                               const char *more)
{
    char settings[2 * WORLD_PATH_SIZE];

    snprintf(settings, sizeof settings, "host=127.0.0.1 port=%u %s", world_server_port(s), more);
    open_with(d, name, settings);
}

static inline void close_driver(struct driver *d)
{
    if (d->rm != NULL)
        ops->close(d->rm, on_closed, d);
    RUN_UNTIL(d->rm == NULL);
}

static inline void await_up(const struct driver *d)
{
    RUN_UNTIL(d->is_up);
}

static inline void await_down(const struct driver *d, const char *reason)
{
    RUN_UNTIL(strstr(d->error, reason) != NULL);
}

/* Makes `jobs` a new agent's resource on this server. */
static inline void reopen(const struct world_server *s, const char *more)
{
    close_driver(&jobs);
    open_driver(&jobs, "jobs", s, more);
}

/* Returns the gid of transaction `n`, which is below 10. */
static inline const char *gid(unsigned n)
{
    static char gids[10][GID_SIZE];

    gid_format(&(struct txid){1, 1, n, 1}, 1, gids[n]);
    return gids[n];
}

static inline int exec_statement(struct rm_branch *b, const struct rm_statement *s)
{
    struct tx_error e;
    int rc = ops->exec(b, s, on_rows, NULL, &e);

    if (rc == TX_OK)
        return await_answer();
    snprintf(got.text, sizeof got.text, "%s", e.msg);
    return rc;
}

/* Executes commands that are separated by semicolons, with blanks between their words. Returns the first error.
 */
static inline int exec(struct rm_branch *b, const char *commands)
{
    char copy[WORLD_LINE_SIZE], *rest = copy;
    int rc = TX_OK;

    snprintf(copy, sizeof copy, "%s", commands);
    while (rc == TX_OK && rest != NULL) {
        char *command = strsep(&rest, ";");
        const char *values[16];
        struct rm_statement s = {.text = strtok(command, " "), .values = values};

        while ((values[s.n_values] = strtok(NULL, " ")) != NULL)
            s.n_values++;
        rc = exec_statement(b, &s);
    }
    return rc;
}

static inline struct rm_branch *begin(const struct driver *d, const char *name, const char *commands)
{
    struct rm_branch *b = ops->begin(d->rm, name, NULL, NULL);

    if (exec(b, commands) != TX_OK)
        fail_msg("%s: %s", commands, got.text);
    return b;
}

/* Prepares the branch and frees it. */
static inline int vote(struct rm_branch *b)
{
    ops->prepare(b, NULL, on_answer, NULL);
    await_answer();
    ops->end(b);
    return got.code;
}

static inline void prepare(const char *name, const char *commands)
{
    if (vote(begin(&jobs, name, commands)) != RM_DONE)
        fail_msg("%s: %s", commands, got.text);
}

static inline int commit(const struct driver *d, const char *name)
{
    ops->commit(d->rm, &(struct rm_prepared){.gid = name}, on_answer, NULL);
    return await_answer();
}

static inline int roll_back(const char *name)
{
    ops->rollback(jobs.rm, &(struct rm_prepared){.gid = name}, on_answer, NULL);
    return await_answer();
}

/* Copies the branch's evidence to `out`. */
static inline void get_evidence(struct rm_branch *b, char out[EVIDENCE_LIMIT + 1])
{
    ops->get_evidence(b, on_answer, NULL);
    assert_int_equal(await_answer(), RM_DONE);
    memcpy(out, got.evidence, sizeof got.evidence);
}

static inline int status(const char *evidence)
{
    ops->status(jobs.rm, evidence, on_answer, NULL);
    return await_answer();
}

static inline void expect_text(const char *part)
{
    if (strstr(got.text, part) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", got.text, part);
}

static inline void expect_reply(struct world_server *s, const char *command, const char *expected)
{
    char *text = world_redis_text(s, command);

    assert_string_equal(text, expected);
    free(text);
}

static inline void on_large_vote(void *arg, const struct rm_answer *a)
{
    assert_int_equal(a->outcome, RM_DONE);
    ++*(unsigned *)arg;
}

/* Prepares large and small branches at the same moment, with more bytes than a socket holds. */
static inline void check_large_branches(struct world_server *s)
{
    enum { BRANCHES = 9 };
    static char job[2000000];
    struct rm_branch *b[BRANCHES];
    const char *values[BRANCHES];
    unsigned n_votes = 0;

    for (size_t i = 0; i + 1 < sizeof job; i++)
        job[i] = (char)('a' + i % 23);
    for (unsigned i = 0; i < BRANCHES; i++) {
        values[i] = i % 4 < 2 ? job + i : job + sizeof job - i;
        b[i] = ops->begin(jobs.rm, gid(i + 1), NULL, NULL);
        assert_int_equal(exec_statement(b[i], &(struct rm_statement){.text = "SET",
                                                                     .n_values = 2,
                                                                     .values = WORLD_ARGS("job", values[i])}),
                         TX_OK);
    }
    for (unsigned i = 0; i < BRANCHES; i++)
        ops->prepare(b[i], NULL, on_large_vote, &n_votes);
    RUN_UNTIL(n_votes == BRANCHES);
    for (unsigned i = 0; i < BRANCHES; i++) {
        ops->end(b[i]);
        assert_int_equal(commit(&jobs, gid(i + 1)), RM_DONE);
        expect_reply(s, "GET job", values[i]);
    }
}

FIXTURE(open_world)
{
    signal(SIGPIPE, SIG_IGN);
    world = world_new(&(struct world_options){.name = "rm-redis"});
    server = world_redis_new(world, "jobs", NULL);
    assert_int_equal(uv_loop_init(&loop), 0);
}

FIXTURE(close_world)
{
    uv_run(&loop, UV_RUN_NOWAIT);
    assert_true(world_free(world, test_has_failed()));
    assert_int_equal(uv_loop_close(&loop), 0);
}

FIXTURE(set_up)
{
    got.has_come = false;
    world_redis_do(server, "FLUSHALL");
    reopen(server, "");
    await_up(&jobs);
}

FIXTURE(tear_down)
{
    close_driver(&jobs);
}

#endif
