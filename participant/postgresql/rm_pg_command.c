/* rm_pg_command: sends COMMIT PREPARED and ROLLBACK PREPARED, several at a time and in the role of the
 * branches' owner; see rm_pg_finish.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/rm_pg_finish.h"

enum {
    FINISH_SQL_SIZE = GID_SIZE + 32,
    SOLE_OWNER_MS = 5000, /* how long the agent assumes that one role still owns all applications' branches */
};

/* SQL: how many roles besides the agent's have prepared transactions in this database. */
#define PG_OTHER_OWNERS                                                         \
    "SELECT pg_catalog.count(DISTINCT owner) FROM pg_catalog.pg_prepared_xacts" \
    " WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()"      \
    " AND owner OPERATOR(pg_catalog.<>) session_user"

void rm_pg_finish_end(struct pg_finish *f, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, f->proof[0] == '\0' ? NULL : f->proof};

    if (f->conn != NULL)
        rm_pg_conn_release(f->conn, true);
    f->rm->growth.finished++;
    f->done(f->arg, &a);
    free(f);
}

void rm_pg_finish_take_proof(struct pg_finish *f, const PGresult *r)
{
    if (f->proof[0] == '\0')
        rm_pg_proof_of_prepared(f->conn, rm_pg_value(r, 1), rm_pg_value(r, 2), f->proof);
}

/* Sending requests */

static void finish_format_role(const struct pg_finish *f, char *out, size_t size)
{
    char *quoted = PQescapeIdentifier(f->conn->pg, f->owner, strlen(f->owner));

    if (quoted == NULL)
        memory_exhausted("a statement");
    if (f->owner[0] == '\0')
        snprintf(out, size, "RESET ROLE");
    else
        snprintf(out, size, "SET ROLE %s", quoted);
    PQfreemem(quoted);
}

static void finish_format(const struct pg_finish *f, char out[FINISH_SQL_SIZE])
{
    snprintf(out, FINISH_SQL_SIZE, "%s PREPARED '%s'", f->commit ? "COMMIT" : "ROLLBACK", f->gid);
}

/* Adds similar queued branches to this one's batch. It takes only a fair share, so that all connections stay
 * busy. */
static void finish_gather(struct pg_finish *f)
{
    struct pg_rm *rm = f->rm;
    unsigned share = rm->pool.queue.n_finishing / (rm->pool.n_conns + 1);

    while (!f->alone && f->n_batched < PG_BATCH - 1 && f->n_batched < share &&
           rm->pool.queue.finishing != NULL) {
        struct pg_finish *next = (struct pg_finish *)rm->pool.queue.finishing;

        if (next->job.start != f->job.start || next->job.base.first != f->job.base.first ||
            next->phase != PG_FINISH_COMMAND || next->alone || next->by_application != f->by_application ||
            next->level != f->level)
            return;
        rm_queue_remove(&rm->pool.queue, &next->job.base);
        f->batched[f->n_batched++] = next;
    }
}

/* Sends the batch's commands, and any change of role or level, in one round trip. Each command is a transaction
 * of its own. */
static void finish_send_commands(struct pg_finish *f)
{
    char level[48], set[2 * PG_USER_SIZE + 16], sql[PG_BATCH][FINISH_SQL_SIZE];
    const char *batch[PG_RESULTS];
    unsigned n = 0;

    f->phase = PG_FINISH_COMMAND;
    f->sets = strcmp(f->owner, f->conn->role) != 0;
    finish_format_role(f, set, sizeof set);
    if (f->level != PG_LEVEL_UNSTATED) {
        snprintf(level, sizeof level, "SET synchronous_commit TO '%s'", pg_level_setting(f->level));
        batch[n++] = level;
    }
    if (f->sets)
        batch[n++] = set;
    for (unsigned i = 0; i <= f->n_batched; i++) {
        finish_format(i == 0 ? f : f->batched[i - 1], sql[i]);
        batch[n++] = sql[i];
    }
    if (f->level != PG_LEVEL_UNSTATED)
        batch[n++] = "SET synchronous_commit TO DEFAULT";
    if (n == 1)
        rm_pg_send(f->conn, sql[0]);
    else
        rm_pg_send_batch(f->conn, batch, n);
}

bool rm_pg_command_take_level(struct pg_finish *f, struct pg_reply *reply)
{
    bool was_set = rm_pg_is_tag(rm_pg_result(reply, 0), "SET");

    if (f->level == PG_LEVEL_UNSTATED)
        return true;
    if (!rm_pg_is_tag(rm_pg_result(reply, reply->n - 1), "SET"))
        f->conn->base.broken = true;
    reply->n = reply->n > 2 ? reply->n - 2 : 0;
    for (int i = 0; i < reply->n; i++)
        reply->results[i] = reply->results[i + 1];
    return was_set;
}

/* Guesses that this branch has the same owner as the one finished last. The guess is made only when the branch
 * gets a connection, so that thousands of queued branches benefit from the first one's look-up. */
static void finish_guess_owner(struct pg_finish *f)
{
    if (f->by_application && !f->rm->superuser)
        snprintf(f->owner, sizeof f->owner, "%s", f->rm->owner);
}

void rm_pg_command_send(struct pg_finish *f)
{
    finish_guess_owner(f);
    finish_gather(f);
    finish_send_commands(f);
}

/* Finding the role that owns a branch */

bool rm_pg_command_reset_role(struct pg_finish *f, void (*resume)(struct pg_finish *f))
{
    if (f->conn->role[0] == '\0')
        return false;
    f->phase = PG_FINISH_RESET;
    f->resume = resume;
    rm_pg_send(f->conn, "RESET ROLE");
    return true;
}

void rm_pg_command_ask_owner(struct pg_finish *f)
{
    char sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {sql, PG_OTHER_OWNERS};

    if (rm_pg_command_reset_role(f, rm_pg_command_ask_owner))
        return;
    f->phase = PG_FINISH_OWNER;
    f->looked_up = true;
    f->owner[0] = '\0';
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", f->gid);
    rm_pg_send_batch(f->conn, batch, 2);
}

/* Caches the owner if no other role, except the agent's, has prepared transactions. Without the cache, the
 * agent might read pg_prepared_xacts for each of thousands of refused branches, and that view is slow when it
 * is long. */
static void finish_note_sole_owner(struct pg_rm *rm, const char *owner, bool by_superuser, const char *others)
{
    bool sole = owner != NULL && others != NULL && strcmp(others, "1") == 0 && strcmp(owner, rm->user) != 0;

    snprintf(rm->sole_owner, sizeof rm->sole_owner, "%s", sole ? owner : "");
    rm->by_superuser = by_superuser;
    rm->sole_owner_ms = rm_pool_now(&rm->pool);
}

void rm_pg_command_take_owner(struct pg_finish *f, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_result(reply, 0);
    const char *owner = rm_pg_value(r, 0), *superuser = owner != NULL ? rm_pg_value(r, 4) : NULL;

    f->by_superuser = superuser != NULL && strcmp(superuser, "t") == 0;
    finish_note_sole_owner(f->rm, owner, f->by_superuser,
                           reply->n == 2 ? rm_pg_value(reply->results[1], 0) : NULL);
    if (PQresultStatus(r) != PGRES_TUPLES_OK) {
        rm_pg_error_text(r, f->text, sizeof f->text);
        rm_pg_finish_end(f, RM_FAILED, f->text);
        return;
    }
    if (owner != NULL) {
        rm_pg_finish_take_proof(f, r);
        if (!f->rm->superuser && strcmp(owner, f->rm->user) != 0)
            snprintf(f->owner, sizeof f->owner, "%s", owner);
    }
    finish_send_commands(f);
}

void rm_pg_command_refused(struct pg_finish *f, const PGresult *r)
{
    char error[TEXT_LIMIT + 1], sql[FINISH_SQL_SIZE];

    if (!f->looked_up && f->rm->sole_owner[0] != '\0' &&
        rm_pool_now(&f->rm->pool) - f->rm->sole_owner_ms < SOLE_OWNER_MS) {
        snprintf(f->owner, sizeof f->owner, "%s", f->rm->sole_owner);
        f->by_superuser = f->rm->by_superuser;
        f->looked_up = true;
        finish_send_commands(f);
        return;
    }
    if (!f->looked_up) {
        rm_pg_command_ask_owner(f);
        return;
    }
    rm_pg_error_text(r, error, sizeof error);
    finish_format(f, sql);
    if (f->by_superuser)
        snprintf(f->text, sizeof f->text, "not allowed: \"%.63s\" prepared it as a superuser. Run as one: %s",
                 f->owner, sql);
    else
        snprintf(f->text, sizeof f->text,
                 "not allowed: GRANT \"%.63s\" TO \"%.63s\" lets the agent finish it (%.60s)",
                 f->owner[0] == '\0' ? "its owner" : f->owner, f->rm->user, error);
    rm_pg_finish_end(f, RM_FAILED, f->text);
}

void rm_pg_command_note_role(struct pg_finish *f, const struct pg_reply *reply)
{
    struct pg_conn *c = f->conn;
    int n = 1 + (int)f->n_batched + (f->sets ? 1 : 0);

    if (reply->n != n)
        c->base.broken = true;
    if (f->sets && rm_pg_is_tag(rm_pg_result(reply, 0), f->owner[0] == '\0' ? "RESET" : "SET"))
        snprintf(c->role, sizeof c->role, "%s", f->owner);
}
