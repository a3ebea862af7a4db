/* rm_pg_identity: says which database a resource is, for applications that enlist their own connections, how
 * far its transactions have come, and how many it can still prepare; see rm_pg.h. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/databases/identity.h"
#include "libtx/shared/util/memory.h"
#include "participant/postgresql/connection/rm_pg.h"

struct pg_identify {
    struct pg_job job; /* must be first, because it is cast to this struct */
    const char *sql;
    /* Writes the answer, from the result's first row. */
    void (*read)(const struct pg_conn *c, const PGresult *r, char out[TEXT_LIMIT + 1]);
    rm_text_cb done;
    void *arg;
};

static void identify_start(struct pg_job *job, struct pg_conn *c)
{
    const struct pg_identify *i = (const struct pg_identify *)job;

    rm_pg_send(c, i->sql);
}

static void identify_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_identify *i = (struct pg_identify *)job;
    const PGresult *r = rm_pg_result(reply, 0);
    bool known = rm_pg_value(r, 1) != NULL;
    char text[TEXT_LIMIT + 1];

    if (known)
        i->read(c, r, text);
    else
        rm_pg_error_text(r, text, sizeof text);
    rm_pg_conn_release(c, true);
    i->done(i->arg, known ? text : NULL, known ? NULL : text);
    free(i);
}

static void identify_dropped(struct rm_job *job, int code, const char *text)
{
    struct pg_identify *i = (struct pg_identify *)job;

    (void)code;
    i->done(i->arg, NULL, text);
    free(i);
}

static void identify_submit(struct rm *rm, const struct pg_identify *question)
{
    struct pg_identify *i = calloc(1, sizeof *i);

    if (i == NULL)
        memory_exhausted("an inquiry");
    *i = *question;
    i->job.base.first = true;
    i->job.start = identify_start;
    i->job.replied = identify_replied;
    i->job.base.dropped = identify_dropped;
    rm_pool_submit(&rm->pool, &i->job.base);
}

static void read_identity(const struct pg_conn *c, const PGresult *r, char out[TEXT_LIMIT + 1])
{
    identity_format_pg(c->system, rm_pg_value(r, 0), rm_pg_value(r, 1), out);
}

void rm_pg_identify(struct rm *rm, rm_text_cb done, void *arg)
{
    const struct pg_identify question = {.sql = "SELECT " PG_DATABASE_NUMBER ", pg_catalog.current_database()",
                                         .read = read_identity,
                                         .done = done,
                                         .arg = arg};

    identify_submit(rm, &question);
}

static void read_slots(const struct pg_conn *c, const PGresult *r, char out[TEXT_LIMIT + 1])
{
    (void)c;
    snprintf(out, TEXT_LIMIT + 1, "%s %s", PQgetvalue(r, 0, 0), PQgetvalue(r, 0, 1));
}

void rm_pg_slots(struct rm *rm, rm_text_cb done, void *arg)
{
    const struct pg_identify question = {
        .sql = "SELECT pg_catalog.count(*), pg_catalog.current_setting('max_prepared_transactions')"
               " FROM pg_catalog.pg_prepared_xacts",
        .read = read_slots,
        .done = done,
        .arg = arg};

    identify_submit(rm, &question);
}

/* The question's own transaction gets an xid. That is all that it costs the server. */
void rm_pg_moment(struct rm *rm, rm_text_cb done, void *arg)
{
    const struct pg_identify question = {
        .sql = "SELECT " PG_PROOF_COLUMNS, .read = rm_pg_proof_of_vote, .done = done, .arg = arg};

    identify_submit(rm, &question);
}
