/* prepared_owner: finds the role in which the agent may finish a prepared branch; see commit_prepared.h.
 *
 * COMMIT PREPARED and ROLLBACK PREPARED work on any connection to the database. Only the branch's owner and
 * superusers may execute them. An agent that is a member of the owner's role must SET ROLE to it first;
 * pg_prepared_xacts shows who the owner is. */
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/commit_prepared.h"

enum {
    SOLE_OWNER_MS = 5000, /* how long the agent assumes that one role still owns all applications' branches */
};

/* SQL: how many roles besides the agent's have prepared transactions in this database. */
#define PG_OTHER_OWNERS                                                         \
    "SELECT pg_catalog.count(DISTINCT owner) FROM pg_catalog.pg_prepared_xacts" \
    " WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()"      \
    " AND owner OPERATOR(pg_catalog.<>) session_user"
void commit_prepared_format_role(const struct pg_commit_prepared *p, char *out, size_t size)
{
    char *quoted = PQescapeIdentifier(p->conn->pg, p->owner, strlen(p->owner));

    if (quoted == NULL)
        memory_exhausted("a statement");
    if (p->owner[0] == '\0')
        snprintf(out, size, "RESET ROLE");
    else
        snprintf(out, size, "SET ROLE %s", quoted);
    PQfreemem(quoted);
}

void commit_prepared_guess_owner(struct pg_commit_prepared *p)
{
    if (p->by_application && !p->rm->superuser)
        snprintf(p->owner, sizeof p->owner, "%s", p->rm->owner);
}

bool commit_prepared_reset_role(struct pg_commit_prepared *p, void (*resume)(struct pg_commit_prepared *p))
{
    if (p->conn->role[0] == '\0')
        return false;
    p->phase = PHASE_RESET;
    p->resume = resume;
    rm_pg_send(p->conn, "RESET ROLE");
    return true;
}

void commit_prepared_ask_owner(struct pg_commit_prepared *p)
{
    char sql[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *const batch[] = {sql, PG_OTHER_OWNERS};

    if (commit_prepared_reset_role(p, commit_prepared_ask_owner))
        return;
    p->phase = PHASE_OWNER;
    p->owner[0] = '\0';
    snprintf(sql, sizeof sql, PG_PREPARED_ROW "'%s'", p->gid);
    rm_pg_send_batch(p->conn, batch, 2);
}

/* Caches the owner if no other role, except the agent's, has prepared transactions. Without the cache, the
 * agent might read pg_prepared_xacts for each of thousands of refused branches, and that view is slow when it
 * is long. */
static void commit_prepared_note_sole_owner(struct pg_rm *rm, const char *owner, bool by_superuser,
                                            const char *others)
{
    bool sole = owner != NULL && others != NULL && strcmp(others, "1") == 0 && strcmp(owner, rm->user) != 0;

    snprintf(rm->sole_owner, sizeof rm->sole_owner, "%s", sole ? owner : "");
    rm->by_superuser = by_superuser;
    rm->sole_owner_ms = rm_pool_now(&rm->pool);
}

void commit_prepared_take_owner(struct pg_commit_prepared *p, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_result(reply, 0);
    const char *owner = rm_pg_value(r, 0), *superuser = owner != NULL ? rm_pg_value(r, 4) : NULL;

    p->owner_source = owner != NULL ? OWNER_READ : OWNER_MISSING;
    p->by_superuser = superuser != NULL && strcmp(superuser, "t") == 0;
    commit_prepared_note_sole_owner(p->rm, owner, p->by_superuser,
                                    reply->n == 2 ? rm_pg_value(reply->results[1], 0) : NULL);
    if (PQresultStatus(r) != PGRES_TUPLES_OK) {
        rm_pg_error_text(r, p->text, sizeof p->text);
        commit_prepared_end(p, RM_FAILED, p->text);
        return;
    }
    if (owner != NULL) {
        commit_prepared_take_evidence(p, r);
        if (!p->rm->superuser && strcmp(owner, p->rm->user) != 0)
            snprintf(p->owner, sizeof p->owner, "%s", owner);
    }
    commit_prepared_send_commands(p);
}

void commit_prepared_refused(struct pg_commit_prepared *p, const PGresult *r)
{
    char error[TEXT_LIMIT + 1], sql[COMMAND_SQL_SIZE];

    if (p->owner_source == OWNER_GUESSED && p->rm->sole_owner[0] != '\0' &&
        rm_pool_now(&p->rm->pool) - p->rm->sole_owner_ms < SOLE_OWNER_MS) {
        snprintf(p->owner, sizeof p->owner, "%s", p->rm->sole_owner);
        p->by_superuser = p->rm->by_superuser;
        p->owner_source = OWNER_CACHED;
        commit_prepared_send_commands(p);
        return;
    }
    /* If the server refuses although the agent has taken the cached role, that role is not the owner. */
    if (p->owner_source == OWNER_GUESSED ||
        (p->owner_source == OWNER_CACHED && strcmp(p->conn->role, p->owner) == 0)) {
        commit_prepared_ask_owner(p);
        return;
    }
    if (p->owner_source == OWNER_MISSING) {
        commit_prepared_end(p, RM_UNKNOWN, "it was prepared while the agent looked for its owner");
        return;
    }
    rm_pg_error_text(r, error, sizeof error);
    commit_prepared_format(p, sql);
    if (p->by_superuser && p->owner[0] == '\0')
        snprintf(p->text, sizeof p->text,
                 "not allowed: the role that prepared it has been dropped. Run as a superuser: %s", sql);
    else if (p->by_superuser)
        snprintf(p->text, sizeof p->text, "not allowed: \"%.63s\" prepared it as a superuser. Run as one: %s",
                 p->owner, sql);
    else
        snprintf(p->text, sizeof p->text,
                 "not allowed: GRANT \"%.63s\" TO \"%.63s\" lets the agent finish it (%.60s)",
                 p->owner[0] == '\0' ? "its owner" : p->owner, p->rm->user, error);
    commit_prepared_end(p, RM_FAILED, p->text);
}

void commit_prepared_note_role(struct pg_commit_prepared *p, const struct pg_reply *reply)
{
    struct pg_conn *c = p->conn;
    int n = 1 + (int)p->n_batched + (p->sets ? 1 : 0);

    if (reply->n != n)
        c->base.broken = true;
    if (p->sets && rm_pg_is_tag(rm_pg_result(reply, 0), p->owner[0] == '\0' ? "RESET" : "SET"))
        snprintf(c->role, sizeof c->role, "%s", p->owner);
}
