/* prepared: commits, rolls back and lists prepared branches, and establishes a branch's outcome.
 *
 * No branch is finished on an unfit server. A commit there could be lost after the ledger has dropped its
 * record, and recovery would then roll the branch back. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/redis/driver.h"

/* Maps a state from finish.lua to an outcome. A table's last row has no state, and is the default. */
struct redis_meaning {
    const char *state;
    enum rm_outcome outcome;
    const char *text; /* NULL: the script's text */
};

struct redis_finish {
    const struct redis_meaning *meanings;
    char server[REDIS_TOKEN_SIZE]; /* the only server that can deny the commit; "": any */
    rm_answer_cb done;
    void *arg;
};

bool redis_is_applied(const char *state)
{
    return strcmp(state, "committed") == 0 || strcmp(state, "partial") == 0 || strcmp(state, "failed") == 0;
}

static void redis_finished(void *arg, const redisReply *reply, const char *error)
{
    struct redis_finish *f = arg;
    const struct redis_meaning *m = f->meanings;
    struct rm_answer a = {.outcome = RM_UNKNOWN, .text = error};

    while (m->state != NULL && strcmp(m->state, redis_text_at(reply, 0)) != 0)
        m++;
    if (error == NULL) {
        a.outcome = m->outcome;
        a.text = m->text != NULL || *redis_text_at(reply, 1) == '\0' ? m->text : redis_text_at(reply, 1);
    }
    if (a.outcome == RM_REFUSED && strcmp(f->server, redis_text_at(reply, 2)) != 0) {
        a.outcome = RM_HAZARD;
        a.text = "it ran on another server, and this one lacks its receipt; check the data there";
    }
    f->done(f->arg, &a);
    free(f);
}

static struct redis_finish *redis_finish(struct rm *rm, const char *const *arguments,
                                         const struct redis_meaning *meanings, rm_answer_cb done, void *arg)
{
    struct redis_finish *f = memory_require(1, sizeof *f, "finishing a branch");

    *f = (struct redis_finish){.meanings = meanings, .done = done, .arg = arg};
    redis_run(redis_rm_of(rm), REDIS_FIT_SERVER, redis_finish_lua, arguments, redis_finished, f);
    return f;
}

void redis_find_prepared(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done, void *arg)
{
    /* A branch that was applied must have voted yes. */
    static const struct redis_meaning meanings[] = {
        {"prepared", RM_DONE, NULL}, {"committed", RM_DONE, NULL},    {"partial", RM_DONE, NULL},
        {"failed", RM_DONE, NULL},   {"aborted", RM_NOT_FOUND, NULL}, {"fenced", RM_NOT_FOUND, NULL},
        {NULL, RM_UNKNOWN, NULL},
    };

    (void)redis_finish(rm, (const char *[]){"fence", request->gid, NULL}, meanings, done, arg);
}

void redis_commit(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    static const struct redis_meaning meanings[] = {
        {"committed", RM_DONE, NULL},
        {"partial", RM_HAZARD, NULL},
        {"failed", RM_HEURISTIC_ROLLBACK, NULL},
        {"aborted", RM_HEURISTIC_ROLLBACK, "its receipt says that it was rolled back"},
        {"forbidden", RM_FAILED, NULL},
        {NULL, RM_HAZARD,
         "the server has neither the branch nor a receipt of its commit, as after a failover or FLUSHALL; "
         "check whether its commands took effect"},
    };

    (void)redis_finish(rm, (const char *[]){"commit", what->gid, NULL}, meanings, done, arg);
}

void redis_rollback(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    static const struct redis_meaning meanings[] = {
        {"aborted", RM_DONE, NULL},
        {"failed", RM_DONE, NULL},
        {"fenced", RM_NOT_FOUND, NULL},
        {"committed", RM_HEURISTIC_COMMIT, "its receipt says that it was committed"},
        {"partial", RM_HEURISTIC_COMMIT, NULL},
        {NULL, RM_UNKNOWN, NULL},
    };

    (void)redis_finish(rm, (const char *[]){"rollback", what->gid, NULL}, meanings, done, arg);
}

void redis_status(struct rm *rm, const char *evidence, rm_answer_cb done, void *arg)
{
    static const struct redis_meaning meanings[] = {
        {"committed", RM_DONE, NULL},
        {"fenced", RM_REFUSED, "the agent or its connection was lost before the commit"},
        {"aborted", RM_REFUSED, "the branch was rolled back"},
        {"expired", RM_HAZARD, "receipts as old as its own have been deleted"},
        {"prepared", RM_UNKNOWN, "it is prepared, and waits for the coordinator"},
        {NULL, RM_HAZARD, NULL},
    };
    char gid[GID_SIZE], began[16], server[REDIS_TOKEN_SIZE] = "";
    struct redis_finish *f;
    struct txid id;
    unsigned branch;

    /* Invalid evidence counts as expired, which writes nothing. */
    if (sscanf(evidence, "%99s %13[0-9] %10s", gid, began, server) != 3 || !gid_parse(gid, &id, &branch)) {
        gid[0] = '\0';
        strcpy(began, "0");
    }
    f = redis_finish(rm, (const char *[]){"fence", gid, began, NULL}, meanings, done, arg);
    memcpy(f->server, server, sizeof f->server);
}

/* Lists */

struct redis_listing {
    char after[GID_SIZE];
    unsigned limit;
    struct txid id; /* for redis_committed() */
    rm_list_cb done;
    void *arg;
};

static int redis_compare_gids(const void *a, const void *b)
{
    const struct rm_found *first = a, *second = b;

    return strcmp(first->gid, second->gid);
}

static void redis_listed(void *arg, const redisReply *reply, const char *error)
{
    struct redis_listing *l = arg;
    struct rm_found *found = error == NULL ? calloc(reply->elements / 2 + 1, sizeof *found) : NULL;
    struct rm_list list = {.found = found, .n = -1};

    for (size_t i = 0; found != NULL && i + 1 < reply->elements; i += 2) {
        const struct rm_found f = {.gid = redis_text_at(reply, i), .age_ms = redis_number_at(reply, i + 1)};

        if (strcmp(f.gid, l->after) <= 0)
            continue;
        found[list.total++] = f;
        if (f.age_ms >= RM_YOUNG_MS)
            list.in_doubt++;
        if (f.age_ms > list.oldest_ms)
            list.oldest_ms = f.age_ms;
    }
    if (found != NULL) {
        qsort(found, list.total, sizeof *found, redis_compare_gids);
        list.n = (int)(list.total < l->limit ? list.total : l->limit);
    }
    l->done(l->arg, &list);
    free(found);
    free(l);
}

void redis_list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                void *arg)
{
    struct redis_listing *l = memory_require(1, sizeof *l, "a list of branches");

    *l = (struct redis_listing){.limit = limit, .done = done, .arg = arg};
    snprintf(l->after, sizeof l->after, "%s", after);
    redis_run(redis_rm_of(rm), REDIS_FIT_SERVER, redis_read_lua, (const char *[]){"list", prefix, NULL},
              redis_listed, l);
}

static void redis_receipts_listed(void *arg, const redisReply *reply, const char *error)
{
    struct redis_listing *l = arg;
    char gids[BRANCH_LIMIT][GID_SIZE];
    struct rm_found found[BRANCH_LIMIT] = {0};
    struct rm_list list = {.found = found, .n = error == NULL ? 0 : -1};

    for (unsigned i = 0; error == NULL && i < BRANCH_LIMIT; i++) {
        gid_format(&l->id, i + 1, gids[i]);
        if (redis_is_applied(redis_text_at(reply, 2 + 3 * (size_t)i)))
            found[list.n++].gid = gids[i];
    }
    l->done(l->arg, &list);
    free(l);
}

void redis_committed(struct rm *rm, const struct txid *id, rm_list_cb done, void *arg)
{
    struct redis_listing *l = memory_require(1, sizeof *l, "a list of branches");
    struct redis_words w = redis_script(redis_rm_of(rm), redis_read_lua);
    char gid[GID_SIZE];

    *l = (struct redis_listing){.id = *id, .done = done, .arg = arg};
    redis_put_text(&w, "states");
    for (unsigned branch = 1; branch <= BRANCH_LIMIT; branch++) {
        gid_format(id, branch, gid);
        redis_put_text(&w, gid);
    }
    redis_send(redis_rm_of(rm), REDIS_FIT_SERVER, &w, NULL, redis_receipts_listed, l);
}
