/* query: sends a script's requests with libmariadb, and reads their answers. MariaDB Connector/C,
 * "mysql_send_query", "mysql_read_query_result". */
#include "libtx/mariadb/libmariadb/query.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/client/session/expiry.h"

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

/* Sends the script's next request. Returns false if the query is over instead. */
static bool query_continue(struct mariadb_query *q)
{
    const char *sql;

    if (q->reply.error != 0 || !mariadb_script_has_more(&q->script))
        return false;
    q->reply.is_midway = q->script.taken > 0;
    sql = mariadb_script_take(&q->script);
    if (mysql_send_query(q->conn, sql, strlen(sql)) != 0)
        query_error(q);
    return q->reply.error == 0;
}

void mariadb_query_start(struct mariadb_query *q, MYSQL *conn, const struct mariadb_dialect *dialect,
                         const char *sql)
{
    q->conn = conn;
    q->is_overdue = false;
    memset(&q->reply, 0, sizeof q->reply);
    mariadb_script_init(&q->script, dialect, sql);
    (void)query_continue(q);
}

bool mariadb_query_step(struct mariadb_query *q, struct expiry_timer *timer, uint64_t deadline_ms)
{
    struct expiry_cutoff cutoff;
    struct pollfd fd;

    if (q->is_overdue)
        return false;
    if (q->reply.error != 0)
        return true; /* the statement could not be sent */
    mariadb_query_wants(q, &fd);
    if (fd.fd >= 0 && poll(&fd, 1, 0) <= 0)
        return false;
    expiry_start_cutoff(&cutoff, timer, fd.fd, deadline_ms);
    query_read(q);
    q->is_overdue = expiry_end_cutoff(&cutoff) && q->reply.error != 0;
    return !q->is_overdue && !query_continue(q);
}

void mariadb_query_wants(const struct mariadb_query *q, struct pollfd *fd)
{
    *fd = (struct pollfd){mysql_get_socket(q->conn), POLLIN, 0};
}

static void query_finish(struct mariadb_query *q)
{
    if (q->reply.error != 0)
        return;
    do
        query_read(q);
    while (query_continue(q));
}

void mariadb_query_abandon(struct mariadb_query *q)
{
    mariadb_break(q->conn);
    query_finish(q);
}

void mariadb_query_run(struct mariadb_query *q, MYSQL *conn, const struct mariadb_dialect *dialect,
                       const char *sql)
{
    mariadb_query_start(q, conn, dialect, sql);
    query_finish(q);
}

void mariadb_break(MYSQL *conn)
{
    int fd = mysql_get_socket(conn);

    if (fd >= 0)
        (void)shutdown(fd, SHUT_RDWR);
}

void mariadb_break_visibly(MYSQL *conn)
{
    struct mariadb_query q;

    mariadb_break(conn);
    mariadb_query_run(&q, conn, NULL, "DO 0");
}
