/* branch: collects a running branch's commands, and then prepares it, commits it in one phase or drops it.
 * Running branches exist only in the agent's memory, so they survive a reconnect to Redis. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/redis/driver.h"

struct redis_branch {
    LIST_ENTRY(redis_branch) link;
    struct redis_rm *rm; /* NULL once the resource is closing */
    char gid[GID_SIZE];
    struct redis_commands commands;
    uint64_t began_ms;             /* when it began by the server's clock, erring early; 0: not known yet */
    char server[REDIS_TOKEN_SIZE]; /* the server that its evidence names; "": it has no evidence */
    void (*lost)(void *arg, const char *why);
    void *lost_arg;
    /* The calls under way. abandon() can overlap each of the first two. */
    struct {
        rm_rows_cb done;
        void *arg;
        bool votes; /* it prepares the branch before it answers */
    } exec;
    struct {
        rm_answer_cb done;
        void *arg;
    } evidence, ending;
    bool is_abandoned;
    /* While exec's callback runs after an early prepare: whether that has succeeded, and whether the agent has
     * called prepare() meanwhile. */
    bool is_answering, has_early_vote, is_asked;
    const char *action; /* for prepare.lua, whose reply goes to `replied` */
    redis_reply_cb replied;
    struct wire_cause cause; /* why the action has failed */
    unsigned references;     /* one for the agent, and one for each request under way */
};

static struct redis_branch *redis_branch_hold(struct rm_branch *handle)
{
    struct redis_branch *b = (struct redis_branch *)handle;

    b->references++;
    return b;
}

static void redis_branch_release(struct redis_branch *b)
{
    if (--b->references > 0)
        return;
    if (b->rm != NULL) {
        b->rm->branch_bytes -= b->commands.words.bytes.len;
        LIST_REMOVE(b, link);
    }
    buf_release(&b->commands.words.bytes);
    buf_release(&b->commands.digests);
    free(b);
}

struct rm_branch *redis_branch_begin(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                                     void *arg)
{
    struct redis_branch *b = malloc(sizeof *b);

    if (b != NULL) {
        *b = (struct redis_branch){.rm = redis_rm_of(rm), .lost = lost, .lost_arg = arg, .references = 1};
        snprintf(b->gid, sizeof b->gid, "%s", gid);
        LIST_INSERT_HEAD(&b->rm->branches, b, link);
    }
    return (struct rm_branch *)b;
}

void redis_branch_end(struct rm_branch *branch)
{
    struct redis_branch *b = (struct redis_branch *)branch;

    b->lost = NULL;
    redis_branch_release(b);
}

void redis_branches_orphan(struct redis_rm *rm)
{
    struct redis_branch *b;

    while ((b = LIST_FIRST(&rm->branches)) != NULL) {
        LIST_REMOVE(b, link);
        b->rm = NULL;
        if (b->lost != NULL && b->references == 1)
            b->lost(b->lost_arg, "the resource was closed; the branch was rolled back");
    }
}

/* Collecting commands */

static void redis_answer_exec(struct redis_branch *b, const char *error)
{
    const struct wire_rows rows = {.code = error == NULL ? TX_OK : TX_EUNREACHABLE,
                                   .text = error,
                                   .cause = WIRE_CAUSE_UNAVAILABLE,
                                   .early_vote = b->has_early_vote ? "" : NULL};

    b->exec.done(b->exec.arg, &rows, error != NULL);
}

static bool redis_expects_another_server(const struct redis_branch *b)
{
    const char *expected = b->commands.run_id, *found = b->rm->run_id;

    return *expected != '\0' && *found != '\0' && strcmp(expected, found) != 0;
}

/* Ends the branch, because it has collected the statement's commands already. */
static void redis_refuse_server(struct redis_branch *b)
{
    const struct wire_rows rows = {
        .code = TX_EREFUSED,
        .text = "the program's Redis client leads to another server than the resource, so its workers would "
                "never get the job; connect both to the same server",
        .cause = WIRE_CAUSE_REFUSED};

    b->exec.done(b->exec.arg, &rows, true);
}

static void redis_vote_early(struct redis_branch *b);

static void redis_collected(void *arg, const redisReply *none, const char *error)
{
    struct redis_branch *b = arg;

    (void)none;
    if (error == NULL && b->began_ms == 0)
        b->began_ms = b->rm->server_time_ms;
    if (error == NULL && redis_expects_another_server(b)) {
        redis_refuse_server(b);
    } else if (error == NULL && b->exec.votes && !b->is_abandoned) {
        redis_vote_early(b);
        return;
    } else {
        redis_answer_exec(b, error);
    }
    redis_branch_release(b);
}

static int redis_check_size(const struct redis_branch *b, size_t added_bytes, struct tx_error *e)
{
    const struct redis_commands *c = &b->commands;
    size_t n_arguments = c->words.n - 2 * (size_t)c->n; /* a command also has a count and a name */

    if (c->n > REDIS_COMMAND_LIMIT || n_arguments > REDIS_BRANCH_ARGUMENT_LIMIT ||
        c->words.bytes.len > REDIS_BRANCH_BYTES_LIMIT)
        return err_set(e, TX_EREFUSED,
                       "a branch in Redis holds at most %d commands, %d arguments and %d MiB; split the "
                       "transaction, or keep large data in the database",
                       REDIS_COMMAND_LIMIT, REDIS_BRANCH_ARGUMENT_LIMIT, REDIS_BRANCH_BYTES_LIMIT >> 20);
    if (b->rm->branch_bytes + added_bytes > REDIS_RESOURCE_BYTES_LIMIT)
        return err_set(e, TX_EBUSY,
                       "open transactions already hold %d MiB of commands; retry the transaction later",
                       REDIS_RESOURCE_BYTES_LIMIT >> 20);
    return TX_OK;
}

int redis_branch_exec(struct rm_branch *branch, const struct rm_statement *s, rm_rows_cb done, void *arg,
                      struct tx_error *e)
{
    struct redis_branch *b = (struct redis_branch *)branch;
    struct redis_commands *c = &b->commands;
    const struct redis_commands before = *c; /* only its counts stay valid */
    int rc = redis_put_statement(c, &b->rm->settings, s, e);
    size_t added_bytes = c->words.bytes.len - before.words.bytes.len;

    if (rc == TX_OK)
        rc = redis_check_size(b, added_bytes, e);
    if (rc != TX_OK) {
        c->n = before.n;
        c->words.n = before.words.n;
        c->words.bytes.len = before.words.bytes.len;
        c->digests.len = before.digests.len;
        c->words.bytes.failed = c->digests.failed = false;
        return rc;
    }
    b->rm->branch_bytes += added_bytes;
    b->exec.done = done;
    b->exec.arg = arg;
    b->exec.votes = s->last && s->awaits_vote;
    redis_await_up(b->rm, redis_collected, redis_branch_hold(branch));
    return TX_OK;
}

/* Ending a branch */

static void redis_branch_answer(struct redis_branch *b, enum rm_outcome outcome, const char *text)
{
    const struct rm_answer a = {.outcome = outcome, .text = text, .cause = b->cause};

    b->ending.done(b->ending.arg, &a);
    redis_branch_release(b);
}

/* Whether the server refused a script before it began. An error from inside a script names its location
 * ("script:"). */
static bool redis_is_refusal(const redisReply *reply, const char *error)
{
    return reply != NULL && error != NULL && strstr(error, "script:") == NULL;
}

/* Whether the connection was lost, or the error's code shows a restart, a failover or a busy server. */
static bool redis_is_outage(const redisReply *reply, const char *error)
{
    static const char *const codes[] = {"READONLY ", "LOADING ", "MASTERDOWN ", "NOREPLICAS ", "BUSY "};

    if (reply == NULL)
        return true;
    for (size_t i = 0; error != NULL && i < sizeof codes / sizeof *codes; i++) {
        if (strncmp(error, codes[i], strlen(codes[i])) == 0)
            return true;
    }
    return strcmp(redis_text_at(reply, 2), "temporary") == 0;
}

/* Answers for every reply of prepare.lua that is not a success. */
static void redis_branch_failed(struct redis_branch *b, const redisReply *reply, const char *error)
{
    const char *state = redis_text_at(reply, 0);
    bool was_rolled_back = strcmp(state, "aborted") == 0 || strcmp(state, "fenced") == 0;

    b->cause = was_rolled_back || redis_is_outage(reply, error) ? WIRE_CAUSE_UNAVAILABLE : WIRE_CAUSE_REFUSED;
    if (strcmp(state, "refused") == 0)
        redis_branch_answer(b, RM_REFUSED, redis_text_at(reply, 1));
    else if (was_rolled_back)
        redis_branch_answer(b, RM_REFUSED, "the branch was rolled back before");
    else if (redis_is_refusal(reply, error))
        redis_branch_answer(b, RM_REFUSED, error);
    else
        redis_branch_answer(b, RM_UNKNOWN, error != NULL ? error : redis_text_at(reply, 1));
}

static void redis_send_action(struct redis_branch *b, const char *action, redis_reply_cb replied)
{
    struct redis_words w = redis_script(b->rm, redis_prepare_lua);

    redis_put_text(&w, action);
    redis_put_text(&w, b->gid);
    redis_put_number(&w, b->began_ms);
    redis_put_text(&w, b->server);
    redis_send(b->rm, REDIS_FIT_SERVER, &w, &b->commands.words, replied, b);
}

static void redis_branch_send(void *arg, const redisReply *none, const char *error)
{
    struct redis_branch *b = arg;

    (void)none;
    if (error != NULL) {
        b->cause = WIRE_CAUSE_UNAVAILABLE;
        redis_branch_answer(b, RM_REFUSED, error);
        return;
    }
    redis_send_action(b, b->action, b->replied);
}

/* Runs prepare.lua. If the resource is down, nothing is sent, so the outcome is certain. */
static void redis_branch_submit(struct redis_branch *b, const char *action, redis_reply_cb replied,
                                rm_answer_cb done, void *arg)
{
    b->action = action;
    b->replied = replied;
    b->ending.done = done;
    b->ending.arg = arg;
    redis_await_up(b->rm, redis_branch_send, b);
}

/* A duplicate repeats the vote of the original. */
static bool redis_votes_yes(const redisReply *reply)
{
    const char *state = redis_text_at(reply, 0);

    return strcmp(state, "prepared") == 0 || redis_is_applied(state);
}

static void redis_prepared(void *arg, const redisReply *reply, const char *error)
{
    if (redis_votes_yes(reply))
        redis_branch_answer(arg, RM_DONE, NULL);
    else
        redis_branch_failed(arg, reply, error);
}

/* Answers the last statement. If the agent then asks for the vote, it gets this one. Without a reply the branch
 * may be prepared, so the statement counts as lost. */
static void redis_prepared_early(void *arg, const redisReply *reply, const char *error)
{
    struct redis_branch *b = arg;

    b->has_early_vote = redis_votes_yes(reply) && !b->is_abandoned;
    b->is_answering = !b->is_abandoned;
    b->is_asked = false;
    redis_answer_exec(b, b->is_abandoned ? "the branch was given up" : reply == NULL ? error : NULL);
    b->is_answering = b->has_early_vote = false;
    if (b->is_asked)
        redis_prepared(b, reply, error);
    else
        redis_branch_release(b);
}

static void redis_vote_early(struct redis_branch *b)
{
    redis_send_action(b, "prepare", redis_prepared_early);
}

void redis_branch_prepare(struct rm_branch *branch, const char *gid, rm_answer_cb done, void *arg)
{
    struct redis_branch *b = (struct redis_branch *)branch;

    (void)gid;
    if (!b->is_answering) {
        redis_branch_submit(redis_branch_hold(branch), "prepare", redis_prepared, done, arg);
        return;
    }
    b->is_asked = true;
    b->ending.done = done;
    b->ending.arg = arg;
}

/* The evidence is "GID TIME SERVER TOKEN". The token distinguishes a branch from its duplicates. */
static void redis_evidence_ready(void *arg, const redisReply *none, const char *error)
{
    struct redis_branch *b = arg;
    char evidence[GID_SIZE + 64], token[REDIS_TOKEN_SIZE];
    struct rm_answer a = {.outcome = RM_REFUSED, .text = error, .cause = WIRE_CAUSE_UNAVAILABLE};

    (void)none;
    if (error == NULL) {
        memcpy(b->server, b->rm->server, sizeof b->server);
        redis_make_token(token);
        snprintf(evidence, sizeof evidence, "%s %" PRIu64 " %s %s", b->gid, b->began_ms, b->server, token);
        a = (struct rm_answer){.outcome = RM_DONE, .evidence = evidence};
    }
    b->evidence.done(b->evidence.arg, &a);
    if (b->rm == NULL && b->lost != NULL)
        b->lost(b->lost_arg, error);
    redis_branch_release(b);
}

void redis_branch_get_evidence(struct rm_branch *branch, rm_answer_cb done, void *arg)
{
    struct redis_branch *b = redis_branch_hold(branch);

    b->evidence.done = done;
    b->evidence.arg = arg;
    redis_await_up(b->rm, redis_evidence_ready, b);
}

static void redis_committed_in_one_phase(void *arg, const redisReply *reply, const char *error)
{
    struct redis_branch *b = arg;
    struct redis_one_phase *w;

    if (strcmp(redis_text_at(reply, 0), "committed") != 0) {
        redis_branch_failed(b, reply, error);
        return;
    }
    w = &b->rm->last_one_phase;
    memcpy(w->gid, b->gid, sizeof w->gid);
    memcpy(w->server, b->rm->server, sizeof w->server);
    w->began_ms = b->began_ms;
    redis_branch_answer(b, RM_DONE, NULL);
}

void redis_branch_one_phase(struct rm_branch *branch, rm_answer_cb done, void *arg)
{
    redis_branch_submit(redis_branch_hold(branch), "commit", redis_committed_in_one_phase, done, arg);
}

/* This branch never reached the server. But it may be a duplicate of one that is prepared or committed
 * there. */
static void redis_abandoned(void *arg, const redisReply *reply, const char *error)
{
    const char *state = redis_text_at(reply, 2);

    (void)error;
    if (strcmp(state, "prepared") == 0)
        redis_branch_answer(arg, RM_UNKNOWN, "this request is a duplicate of a prepared branch");
    else if (redis_is_applied(state))
        redis_branch_answer(arg, RM_HEURISTIC_COMMIT, "this request is a duplicate of a committed branch");
    else
        redis_branch_answer(arg, RM_DONE, NULL);
}

static void redis_abandon_ask(void *arg, const redisReply *none, const char *error)
{
    struct redis_branch *b = arg;

    if (b->rm == NULL || b->rm->state < REDIS_UNFIT)
        redis_abandoned(b, none, error);
    else
        redis_run(b->rm, REDIS_ANY_SERVER, redis_read_lua, (const char *[]){"states", b->gid, NULL},
                  redis_abandoned, b);
}

void redis_branch_abandon(struct rm_branch *branch, rm_answer_cb done, void *arg)
{
    struct redis_branch *b = redis_branch_hold(branch);

    b->ending.done = done;
    b->ending.arg = arg;
    b->is_abandoned = true;
    redis_await_up(b->rm, redis_abandon_ask, b); /* queues behind the branch's calls that wait at the gate */
}
