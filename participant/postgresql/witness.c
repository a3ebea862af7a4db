/* witness: reads and raises the count in assent.witness.
 *
 * The table has no key, so that loading a dump into it cannot fail. Of several rows, the highest counts. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"

/* Whether the role has the agent's rights, or can take them. Before PostgreSQL 16, CREATEROLE is enough. */
#define IS_TRUSTED(role)                                                                        \
    "(SELECT rolsuper OR pg_catalog.pg_has_role(oid, current_user, 'MEMBER') OR (rolcreaterole" \
    " AND pg_catalog.current_setting('server_version_num')::int OPERATOR(pg_catalog.<) 160000)" \
    " FROM pg_catalog.pg_roles WHERE oid" PG_EQUALS role ")"
#define ARE_OWNERS_TRUSTED IS_TRUSTED("relowner") " AND " IS_TRUSTED("nspowner")

/* Looks at the catalog first, because an error would go into the server's log at each question. The owners must
 * be trusted, because their view or trigger would run with the agent's rights. */
#define TABLE_SQL                                                                                          \
    "SELECT relkind" PG_EQUALS "'r' AND " ARE_OWNERS_TRUSTED ","                                           \
    " pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND pg_catalog.has_table_privilege(c.oid, 'SELECT')" \
    " AND pg_catalog.has_table_privilege(c.oid, 'INSERT') AND pg_catalog.has_table_privilege(c.oid, "      \
    "'UPDATE'),"                                                                                           \
    " pg_catalog.current_setting('transaction_read_only')::boolean"                                        \
    " FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid" PG_EQUALS "relnamespace"         \
    " WHERE nspname" PG_EQUALS "'assent' AND relname" PG_EQUALS "'witness'"
enum table_column { TABLE_IS_TRUSTED, TABLE_IS_GRANTED, TABLE_IS_READ_ONLY };

/* Waits for no lock. */
#define READ_SQL                                \
    PG_OWN_NAMES "SET LOCAL lock_timeout = 10;" \
                 " SELECT count, seal FROM assent.witness WHERE %s ORDER BY count DESC LIMIT 1"
enum { READ_RESULT = 2 };

/* Waits for no lock, disk or standby. A lost write only makes the count older. */
#define WRITE_START PG_OWN_NAMES "SET LOCAL lock_timeout = 10; SET LOCAL synchronous_commit = off; "
#define UPDATE_SQL                                                               \
    WRITE_START "UPDATE assent.witness SET count = %" PRIu64 ", seal = %" PRIu64 \
                " WHERE %s AND count < %" PRIu64
#define INSERT_SQL                                                                                           \
    WRITE_START "INSERT INTO assent.witness (log, resource, count, seal) SELECT %" PRIu64 ", '%s', %" PRIu64 \
                ", %" PRIu64 " WHERE NOT EXISTS (SELECT FROM assent.witness WHERE %s)"
enum { ROW_SIZE = 64 + NAME_LIMIT };

struct pg_witness {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    struct witness_count given;
    struct witness_answer answer;
    char row[ROW_SIZE]; /* the condition that selects this count's rows */
    bool is_read_only;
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

static void witness_answer(struct pg_witness *w, struct pg_conn *c)
{
    rm_pg_conn_release(c, true);
    w->done(w->arg, &w->answer, NULL);
    free(w);
}

static void witness_fail(struct pg_witness *w, struct pg_conn *c, const struct pg_reply *reply)
{
    char error[TEXT_LIMIT + 1];

    rm_pg_error_text(rm_pg_result(reply, reply->n - 1), error, sizeof error);
    rm_pg_conn_release(c, true);
    witness_dropped(&w->op.base, TX_EIO, error);
}

static void witness_take_write(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_witness *w = (struct pg_witness *)op;
    const PGresult *last = rm_pg_result(reply, reply->n - 1);
    char error[TEXT_LIMIT + 1];

    if (PQresultStatus(last) != PGRES_COMMAND_OK) {
        rm_pg_error_text(last, error, sizeof error);
        w->answer.write_error = error;
    }
    witness_answer(w, c);
}

static void witness_write(struct pg_witness *w, struct pg_conn *c, bool has_row)
{
    const struct witness_count *given = &w->given;
    char sql[sizeof INSERT_SQL + 3 * ROW_SIZE];

    if (has_row)
        snprintf(sql, sizeof sql, UPDATE_SQL, given->count, given->seal, w->row, given->count);
    else
        snprintf(sql, sizeof sql, INSERT_SQL, given->log, c->rm->pool.options.name, given->count, given->seal,
                 w->row);
    w->op.replied = witness_take_write;
    rm_pg_send(c, sql);
}

/* Writes only if the count is behind, because an audit log records even a write that changes no row. */
static void witness_take_count(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_witness *w = (struct pg_witness *)op;
    const PGresult *r = rm_pg_result(reply, READ_RESULT);

    if (PQresultStatus(r) != PGRES_TUPLES_OK) {
        witness_fail(w, c, reply);
        return;
    }
    w->answer.stored.count = strtoull(rm_pg_text(r, 0), NULL, 10);
    w->answer.stored.seal = strtoull(rm_pg_text(r, 1), NULL, 10);
    if (w->answer.stored.count >= w->given.count) {
        witness_answer(w, c);
    } else if (w->is_read_only) {
        w->answer.write_error = "the agent's transactions are read-only";
        witness_answer(w, c);
    } else {
        witness_write(w, c, PQntuples(r) > 0);
    }
}

/* Returns "" if the agent may use the table. */
static const char *why_unkept(const struct pg_rm *rm, const PGresult *table)
{
    if (rm->hides_catalog)
        return "the agent may not read pg_class or pg_roles";
    if (PQntuples(table) == 0)
        return RM_NO_WITNESS_TEXT;
    if (!rm_pg_is_true(table, TABLE_IS_TRUSTED))
        return "assent.witness or its schema belongs to a role that is no administrator";
    return rm_pg_is_true(table, TABLE_IS_GRANTED) ? "" : "the agent may not write assent.witness";
}

static void witness_take_table(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_witness *w = (struct pg_witness *)op;
    const PGresult *table = rm_pg_result(reply, 0);
    char sql[sizeof READ_SQL + ROW_SIZE];

    if (PQresultStatus(table) != PGRES_TUPLES_OK) {
        witness_fail(w, c, reply);
        return;
    }
    w->answer.unkept = why_unkept(c->rm, table);
    if (*w->answer.unkept != '\0') {
        w->answer.is_table_unusable = PQntuples(table) > 0;
        witness_answer(w, c);
        return;
    }
    w->is_read_only = rm_pg_is_true(table, TABLE_IS_READ_ONLY);
    snprintf(w->row, sizeof w->row, "log = %" PRIu64 " AND resource = '%s'", w->given.log,
             c->rm->pool.options.name);
    snprintf(sql, sizeof sql, READ_SQL, w->row);
    op->replied = witness_take_count;
    rm_pg_send(c, sql);
}

static void witness_start(struct pg_operation *op, struct pg_conn *c)
{
    (void)op;
    if (c->rm->hides_catalog)
        rm_pg_send(c, "SELECT WHERE false");
    else
        rm_pg_send_routine(c, PG_ROUTINE_WITNESS, &(struct rm_statement){.text = TABLE_SQL});
}

bool rm_pg_declines_witness(struct rm *rm)
{
    return pg_rm_of(rm)->declines_witness;
}

void rm_pg_witness(struct rm *rm, const struct witness_count *given, rm_witness_cb done, void *arg)
{
    struct pg_witness *w = memory_require(1, sizeof *w, "an inquiry");

    *w = (struct pg_witness){.op = {.start = witness_start, .replied = witness_take_table},
                             .given = *given,
                             .answer.stored.log = given->log,
                             .done = done,
                             .arg = arg};
    w->op.base = (struct rm_operation){.first = true, .dropped = witness_dropped};
    rm_pool_submit(&pg_rm_of(rm)->pool, &w->op.base);
}
