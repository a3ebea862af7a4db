/* witness: reads and raises the count in assent.witness.
 *
 * The table has no key, so that loading a dump into it cannot fail. Of several rows, the highest counts. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"

/* Whether the role has the agent's rights, or can take them. Before PostgreSQL 16, CREATEROLE is enough. */
#define IS_TRUSTED(role)                                                             \
    "(SELECT rolsuper OR pg_has_role(oid, current_user, 'MEMBER') OR (rolcreaterole" \
    " AND current_setting('server_version_num')::int < 160000) FROM pg_roles WHERE oid = " role ")"

/* Looks at the catalog first, because an error would go into the server's log at each question. The owners must
 * be trusted, because their view or trigger would run with the agent's rights. */
#define TABLE_SQL                                                                                         \
    PG_OWN_NAMES "SELECT relkind = 'r' AND " IS_TRUSTED("relowner") " AND " IS_TRUSTED(                   \
        "nspowner") ","                                                                                   \
                    " has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')"      \
                    " AND has_table_privilege(c.oid, 'INSERT') AND has_table_privilege(c.oid, 'UPDATE')," \
                    " current_setting('transaction_read_only')::bool"                                     \
                    " FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace"                        \
                    " WHERE nspname = 'assent' AND relname = 'witness'"
enum table_column { TABLE_IS_TRUSTED, TABLE_IS_GRANTED, TABLE_IS_READ_ONLY };

/* Waits for no lock, disk or standby. A lost write only makes the count older. */
#define READ_SQL                                                                    \
    PG_OWN_NAMES "SET LOCAL lock_timeout = 10; SET LOCAL synchronous_commit = off;" \
                 " SELECT count, seal FROM assent.witness WHERE %s ORDER BY count DESC LIMIT 1"
enum { READ_RESULT = 3 };

#define WRITE_SQL                                                                                       \
    "; UPDATE assent.witness SET count = %" PRIu64 ", seal = %" PRIu64 " WHERE %s AND count < %" PRIu64 \
    "; INSERT INTO assent.witness (log, resource, count, seal) SELECT %" PRIu64 ", '%s', %" PRIu64      \
    ", %" PRIu64 " WHERE NOT EXISTS (SELECT FROM assent.witness WHERE %s)"

struct pg_witness {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    struct witness_count given;
    rm_witness_cb done;
    void *arg;
};

static void witness_dropped(struct rm_operation *op, int code, const char *text)
{
    struct pg_witness *w = (struct pg_witness *)op;

    (void)code;
    w->done(w->arg, NULL, text);
    free(w);
}

/* `r` is the result that the answer comes from. */
static void witness_end(struct pg_witness *w, struct pg_conn *c, const struct pg_reply *reply,
                        const PGresult *r, const struct witness_answer *answer)
{
    char error[TEXT_LIMIT + 1];
    bool has_failed = PQresultStatus(r) != PGRES_TUPLES_OK;

    if (has_failed)
        rm_pg_error_text(rm_pg_result(reply, reply->n - 1), error, sizeof error);
    rm_pg_conn_release(c, true);
    w->done(w->arg, has_failed ? NULL : answer, has_failed ? error : NULL);
    free(w);
}

static void witness_take_count(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_witness *w = (struct pg_witness *)op;
    const PGresult *r = rm_pg_result(reply, READ_RESULT);
    const struct witness_answer answer = {
        {w->given.log, strtoull(rm_pg_text(r, 0), NULL, 10), strtoull(rm_pg_text(r, 1), NULL, 10)}, ""};

    witness_end(w, c, reply, r, &answer);
}

static void witness_send_count(const struct witness_count *given, struct pg_conn *c, bool may_write)
{
    const char *resource = c->rm->pool.options.name;
    char row[64 + NAME_LIMIT], sql[sizeof READ_SQL + sizeof WRITE_SQL + 6 * sizeof row];
    int n;

    snprintf(row, sizeof row, "log = %" PRIu64 " AND resource = '%s'", given->log, resource);
    n = snprintf(sql, sizeof sql, READ_SQL, row);
    if (may_write && given->count != 0)
        snprintf(sql + n, sizeof sql - (size_t)n, WRITE_SQL, given->count, given->seal, row, given->count,
                 given->log, resource, given->count, given->seal, row);
    rm_pg_send(c, sql);
}

static const char *why_unkept(const struct pg_rm *rm, const PGresult *table)
{
    if (rm->hides_catalog)
        return "the agent may not read pg_class or pg_roles";
    if (PQntuples(table) == 0)
        return RM_NO_WITNESS_TEXT;
    if (!rm_pg_is_true(table, TABLE_IS_TRUSTED))
        return "assent.witness or its schema belongs to a role that is no administrator";
    return rm_pg_is_true(table, TABLE_IS_GRANTED) ? NULL : "the agent may not write assent.witness";
}

static void witness_take_table(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_witness *w = (struct pg_witness *)op;
    const PGresult *table = rm_pg_result(reply, 1);
    const struct witness_answer answer = {.stored.log = w->given.log, .unkept = why_unkept(c->rm, table)};

    if (answer.unkept != NULL) {
        witness_end(w, c, reply, table, &answer);
        return;
    }
    op->replied = witness_take_count;
    witness_send_count(&w->given, c, !rm_pg_is_true(table, TABLE_IS_READ_ONLY));
}

static void witness_start(struct pg_operation *op, struct pg_conn *c)
{
    (void)op;
    rm_pg_send(c, c->rm->hides_catalog ? PG_OWN_NAMES "SELECT WHERE false" : TABLE_SQL);
}

void rm_pg_witness(struct rm *rm, const struct witness_count *given, rm_witness_cb done, void *arg)
{
    struct pg_witness *w = memory_require(1, sizeof *w, "an inquiry");

    *w = (struct pg_witness){{.start = witness_start, .replied = witness_take_table}, *given, done, arg};
    w->op.base = (struct rm_operation){.first = true, .dropped = witness_dropped};
    rm_pool_submit(&pg_rm_of(rm)->pool, &w->op.base);
}
