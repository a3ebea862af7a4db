/* query: see query.h. MariaDB Connector/C, "mysql_send_query", "mysql_read_query_result". */
#include "libtx/mariadb/query.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/shared/util/err.h"

static void query_error(struct mariadb_query *q)
{
    unsigned error = mysql_errno(q->conn);

    q->reply.error = error != 0 ? error : MARIADB_CONNECTION_LOST;
    snprintf(q->reply.text, sizeof q->reply.text, "%s", mysql_error(q->conn));
}

static void query_row(struct mariadb_query *q, MYSQL_RES *rows)
{
    MYSQL_ROW row = mysql_fetch_row(rows);

    q->reply.rows = row != NULL;
    for (unsigned i = 0; row != NULL && i < MARIADB_COLUMNS && i < mysql_num_fields(rows); i++)
        snprintf(q->reply.column[i], MARIADB_COLUMN_SIZE, "%s", row[i] != NULL ? row[i] : "");
}

/* Reads the rows, if the statement has returned any. Returns false on error. */
static bool query_rows(struct mariadb_query *q)
{
    MYSQL_RES *rows;

    if (mysql_field_count(q->conn) == 0)
        return true;
    rows = mysql_store_result(q->conn);
    if (rows != NULL)
        query_row(q, rows);
    mysql_free_result(rows);
    return rows != NULL;
}

/* Reads the whole answer, including its row if it has one. */
static void query_read(struct mariadb_query *q)
{
    int more;

    if (mysql_read_query_result(q->conn) != 0) {
        query_error(q);
        return;
    }
    do {
        if (!query_rows(q)) {
            query_error(q);
            return;
        }
        more = mysql_next_result(q->conn);
    } while (more == 0);
    if (more > 0)
        query_error(q);
}

void mariadb_query_start(struct mariadb_query *q, MYSQL *conn, const char *sql)
{
    memset(q, 0, sizeof *q);
    q->conn = conn;
    if (mysql_send_query(conn, sql, strlen(sql)) != 0)
        query_error(q);
}

bool mariadb_query_step(struct mariadb_query *q)
{
    struct pollfd fd;

    if (q->reply.error != 0)
        return true; /* the statement could not be sent */
    mariadb_query_wants(q, &fd);
    if (fd.fd >= 0 && poll(&fd, 1, 0) <= 0)
        return false;
    query_read(q);
    return true;
}

void mariadb_query_wants(const struct mariadb_query *q, struct pollfd *fd)
{
    *fd = (struct pollfd){mysql_get_socket(q->conn), POLLIN, 0};
}

void mariadb_query_abandon(struct mariadb_query *q)
{
    mariadb_break(q->conn);
    while (!mariadb_query_step(q))
        ;
}

void mariadb_query_run(struct mariadb_query *q, MYSQL *conn, const char *sql)
{
    mariadb_query_start(q, conn, sql);
    if (q->reply.error == 0)
        query_read(q);
}

void mariadb_break(MYSQL *conn)
{
    int fd = mysql_get_socket(conn);

    if (fd >= 0)
        (void)shutdown(fd, SHUT_RDWR);
}

/* What a reply means. Codes: MariaDB manual, "MariaDB Error Code Reference". */

bool mariadb_is_lost(unsigned error)
{
    return mariadb_ends_session(error) || error == MARIADB_LATE;
}

enum branch_answer mariadb_judge(enum branch_op op, const struct mariadb_reply *r)
{
    if (mariadb_is_lost(r->error))
        return ANSWER_LOST;
    if (op == OP_ROLLBACK || op == OP_ROLLBACK_PREPARED)
        return mariadb_is_rolled_back(r->error) ? ANSWER_YES : ANSWER_NO;
    return r->error == 0 ? ANSWER_YES : ANSWER_NO;
}

#define MARIADB_SETUP_REMEDY "run sql/setup-mariadb.sql with the connection's user among its @applications"
#define MARIADB_XA_REMEDY "leave XA, COMMIT and ROLLBACK on the connection to txn_commit() and txn_rollback()"

static const struct {
    unsigned error;
    const char *remedy;
} mariadb_remedies[] = {
    {1044, MARIADB_SETUP_REMEDY},
    {1049, MARIADB_SETUP_REMEDY},
    {1142, MARIADB_SETUP_REMEDY},
    {1143, MARIADB_SETUP_REMEDY},
    {1146, MARIADB_SETUP_REMEDY},
    {1054, MARIADB_SETUP_REMEDY},
    {1062, "check whether another program uses this branch's name"},
    {1205, "retry the transaction"},
    {1213, "retry the transaction"},
    {MARIADB_RB_ROLLBACK, "retry the transaction"},
    {MARIADB_RB_TIMEOUT, "retry the transaction"},
    {MARIADB_RB_DEADLOCK, "retry the transaction"},
    {1290, "enlist a connection to the primary, not to a read-only server"},
    {MARIADB_INTERRUPTED, "find out who sends KILL QUERY"},
    {MARIADB_RMFAIL, MARIADB_XA_REMEDY},
    {MARIADB_NOTA, MARIADB_XA_REMEDY},
    {1440, "check whether another program uses this branch's name"},
    {1792, "begin it without READ ONLY if it must write"},
    {1969, "see max_statement_time"},
};

const char *mariadb_remedy(unsigned error)
{
    for (size_t i = 0; i < sizeof mariadb_remedies / sizeof mariadb_remedies[0]; i++) {
        if (mariadb_remedies[i].error == error)
            return mariadb_remedies[i].remedy;
    }
    return NULL;
}

/* Returns the text for libtx's own codes; NULL if the code is the server's. */
static const char *mariadb_own_text(unsigned error)
{
    switch (error) {
    case MARIADB_FAILED:
        return "a statement on its connection had failed";
    case MARIADB_UNDONE:
        return "the server had rolled the branch back, as it does for a deadlock";
    case MARIADB_ENDED:
        return "the connection is not in its branch any more: it was reset, or XA was sent on "
               "it; " MARIADB_XA_REMEDY;
    default:
        return NULL;
    }
}

void mariadb_explain(struct tx_error *e, const char *resource, enum branch_op op, const struct mariadb_reply *r)
{
    const char *remedy = mariadb_remedy(r->error), *what = branch_op_name(op),
               *own = mariadb_own_text(r->error);

    if (own != NULL)
        err_set(e, TX_EROLLBACK, "%s: %s: %s%s%s", resource, what, own,
                r->error != MARIADB_ENDED && *r->text != '\0' ? ": " : "",
                r->error != MARIADB_ENDED ? r->text : "");
    else if (r->error == MARIADB_LATE)
        err_set(e, TX_EROLLBACK, "%s: %s: %s", resource, what, r->text);
    else if (mariadb_is_lost(r->error))
        err_set(e, TX_EROLLBACK, "%s: %s: connection lost: %u %s", resource, what, r->error, r->text);
    else
        err_set(e, TX_EROLLBACK, "%s: %s: %u %s%s%s", resource, what, r->error, r->text,
                remedy != NULL ? "; " : "", remedy != NULL ? remedy : "");
}
