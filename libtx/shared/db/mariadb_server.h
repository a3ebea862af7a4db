/* mariadb_server: what a MariaDB server's settings mean for a branch. Each macro is an SQL
 * expression. MariaDB manual: "InnoDB System Variables", "Replication and Binary Log System Variables". */
#ifndef ASSENT_MARIADB_SERVER_H
#define ASSENT_MARIADB_SERVER_H

/* SQL: whether the server flushes XA PREPARE, and the commit of a prepared branch, to disk before it
 * answers. */
#define MARIADB_FORCES_LOG "@@innodb_flush_log_at_trx_commit IN (1, 3)"
#define MARIADB_FORCES_BINLOG "(NOT @@log_bin OR @@sync_binlog = 1)"
/* SQL: whether the server also flushes a one-phase commit before it answers. With the binary log on, InnoDB
 * skips this flush, because the recovery of the binary log would commit the transaction. But that recovery
 * ignores XA, so after a crash the branch is prepared instead of committed. On such a server, prepare a branch
 * first and then commit it. (With the value 3 InnoDB always flushes. The setting can change at any time, so
 * check it for each commit.) */
#define MARIADB_FORCES_ONE_PHASE "(NOT @@log_bin OR @@innodb_flush_log_at_trx_commit = 3)"

/* SQL: a number that differs between servers, and after a restart, when sessions are numbered anew. A UUID ends
 * with a random number that the server has chosen at its start, and with its hardware address. */
#define MARIADB_STAMP "CRC32(CONCAT(@@port, RIGHT(UUID(), 17)))"

#endif
