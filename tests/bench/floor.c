/* floor: see floor.h. */
#include "tests/bench/floor.h"

#include <pthread.h>
#include <stdio.h>

#include "tests/lib/load/doubts.h"

enum {
    CONNECTIONS = 4, /* per database; both more and fewer are slower */
    BATCH = 16,      /* statements per round trip */
};

#define PREFIX "assent-00000000000000ff-1-"

struct committer {
    pthread_t thread;
    PGconn *conn;
    unsigned next, last;
    bool failed;
};

/* Reads the results of n statements. Returns true if all succeeded. */
static bool take_batch(PGconn *conn, unsigned n)
{
    unsigned done = 0;

    for (unsigned synced = 0; synced < n;) {
        PGresult *r = PQgetResult(conn);
        ExecStatusType status = PQresultStatus(r);

        PQclear(r);
        if (PQstatus(conn) != CONNECTION_OK)
            return false;
        done += status == PGRES_COMMAND_OK;
        synced += status == PGRES_PIPELINE_SYNC;
    }
    return done == n;
}

/* Each statement gets its own sync, because COMMIT PREPARED cannot run inside a transaction block. */
static bool commit_batch(struct committer *c)
{
    char sql[96];
    unsigned n = 0;

    for (; n < BATCH && c->next <= c->last; n++, c->next += CONNECTIONS) {
        snprintf(sql, sizeof sql, "COMMIT PREPARED '" PREFIX "%u'", c->next);
        if (PQsendQueryParams(c->conn, sql, 0, NULL, NULL, NULL, NULL, 0) != 1 || PQpipelineSync(c->conn) != 1)
            return false;
    }
    return take_batch(c->conn, n);
}

static void *committer_run(void *arg)
{
    struct committer *c = arg;

    c->failed = PQenterPipelineMode(c->conn) != 1;
    while (!c->failed && c->next <= c->last)
        c->failed = !commit_batch(c);
    return NULL;
}

void floor_prepare(struct world *w, struct world_server *const banks[], int n_banks, unsigned transactions)
{
    for (int i = 0; i < n_banks; i++)
        doubts_prepare(w, banks[i], PREFIX, transactions);
}

void floor_commit(struct world *w, struct world_server *const banks[], int n_banks, unsigned transactions)
{
    static struct committer committers[BANKS_MAX * CONNECTIONS];

    for (int i = 0; i < n_banks * CONNECTIONS; i++) {
        struct committer *c = &committers[i];

        *c = (struct committer){.conn = world_server_connect(banks[i / CONNECTIONS], "app"),
                                .next = 1 + (unsigned)(i % CONNECTIONS),
                                .last = transactions};
        if (c->conn == NULL || pthread_create(&c->thread, NULL, committer_run, c) != 0)
            world_fail(w, "cannot connect or start a thread");
    }
    for (int i = 0; i < n_banks * CONNECTIONS; i++) {
        pthread_join(committers[i].thread, NULL);
        if (committers[i].failed)
            world_fail(w, "floor: %s", PQerrorMessage(committers[i].conn));
        PQfinish(committers[i].conn);
    }
}
