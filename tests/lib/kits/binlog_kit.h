/* binlog_kit: reads a MariaDB or MySQL server's binary log, so that the server counts a replica. */
#ifndef ASSENT_TESTS_BINLOG_KIT_H
#define ASSENT_TESTS_BINLOG_KIT_H

#include "tests/lib/kits/banks_kit.h"

#include <mariadb_rpl.h> /* needs mysql.h before it */

#define BINLOG_READERS " FROM information_schema.PROCESSLIST WHERE COMMAND = 'Binlog Dump'"

struct binlog_reader {
    struct world_server *server;
    MYSQL *conn;
    MARIADB_RPL *stream;
};

static inline struct binlog_reader binlog_reader_open(struct world_server *s)
{
    struct binlog_reader r = {.server = s, .conn = mysql_init(NULL)};

    if (mysql_real_connect(r.conn, "127.0.0.1", "root", "", NULL, world_server_port(s), NULL, 0) == NULL ||
        mysql_query(r.conn,
                    "SET @master_binlog_checksum = @@global.binlog_checksum, @mariadb_slave_capability = 4") !=
            0)
        fail_msg("connect: %s", mysql_error(r.conn));
    r.stream = mariadb_rpl_init(r.conn);
    mariadb_rpl_optionsv(r.stream, MARIADB_RPL_SERVER_ID, 77u);
    mariadb_rpl_optionsv(r.stream, MARIADB_RPL_START, 4ul);
    if (mariadb_rpl_open(r.stream) != 0)
        fail_msg("binary log: %s", mysql_error(r.conn));
    UNTIL (world_sql_number(s, "SELECT COUNT(*)" BINLOG_READERS) == 1, KIT_SETTLE_MS)
        world_sleep_ms(10);
    return r;
}

/* Ends the session first, because the server would notice a closed connection only at its next write. */
static inline void binlog_reader_close(struct binlog_reader *r)
{
    world_sql(r->server, "KILL %lu", mysql_thread_id(r->conn));
    mariadb_rpl_close(r->stream);
    mysql_close(r->conn);
    UNTIL (world_sql_number(r->server, "SELECT COUNT(*)" BINLOG_READERS) == 0, KIT_SETTLE_MS)
        world_sleep_ms(10);
}

#endif
