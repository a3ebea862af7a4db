/* dialect: the two tables of the agent's SQL and advice, one for MariaDB and one for MySQL. */
#include "participant/mariadb/dialect.h"

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/mariadb.h"

_Static_assert(SERVER_DOES_NOT_DETACH - SERVER_LOCATION == MARIADB_LOCATION_COLUMNS, "enum rm_mariadb_fact");

/* Whether a variable has this value. The variable need not exist. */
#define VARIABLE_IS(schema, name, comparison) \
    "(SELECT VARIABLE_VALUE " comparison " FROM " schema " WHERE VARIABLE_NAME = '" name "')"
#define MARIADB_VARIABLES "information_schema.GLOBAL_VARIABLES"
#define MYSQL_VARIABLES "performance_schema.global_variables"

#define FACTS(variables)                                                                               \
    "SELECT CONNECTION_ID(), SUBSTRING_INDEX(USER(), '@', 1), UNIX_TIMESTAMP(),"                       \
    " @@innodb_flush_log_at_trx_commit, " MARIADB_FORCES_LOG ", @@sync_binlog, " MARIADB_FORCES_BINLOG \
    ", " VARIABLE_IS(variables, "WSREP_ON", "= 'ON'") ", " MARIADB_STAMP ", " MARIADB_LOCATION

#define MAY_CANCEL(privilege, has_no_role)                                                               \
    "IF(EXISTS (SELECT 1 FROM information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE = '" privilege "'" \
    " AND REPLACE(GRANTEE, CHAR(39), SPACE(0)) = CURRENT_USER()), 1, IF(" has_no_role ", 0, NULL))"

/* Each restriction has a variable, the condition under which it hinders the agent, and the value that lifts it.
 * Setting sql_big_selects lifts max_join_size. Time limits of a second or more do no harm. */
/* clang-format off */
#define RESTRICTIONS(f)                                                     \
    f("sql_safe_updates", "= 1", "0")                                       \
    f("sql_big_selects", "= 0", "1")                                        \
    f("sql_select_limit", "< 1000000", "1000000")
#define MARIADB_RESTRICTIONS(f) RESTRICTIONS(f)                             \
    f("max_statement_time", "BETWEEN 0.000001 AND 0.999999", "0")           \
    f("sql_mode", "RLIKE 'ORACLE|EMPTY_STRING'", "'STRICT_TRANS_TABLES'")
#define MYSQL_RESTRICTIONS(f) RESTRICTIONS(f)                               \
    f("transaction_read_only", "= 1", "0")                                  \
    f("max_execution_time", "BETWEEN 1 AND 999", "0")
/* clang-format on */
/* MariaDB has deprecated this name, so `role_sql` must not depend on it. The login's INSERT notices the
 * setting. */
#define MARIADB_READ_ONLY(f) f("tx_read_only", "= 1", "0")
#define OR_HINDERS(name, condition, value) " OR @@" name " " condition
#define LIFT(name, condition, value) ", @assent_" name " = @@" name ", SESSION " name " = " value
#define RESTRICT(name, condition, value) ", SESSION " name " = @assent_" name

const struct rm_mariadb_dialect rm_mariadb_dialect = {
    .shared = &dialect_mariadb,
    .has_returning = true,
    .facts_sql = FACTS(MARIADB_VARIABLES),
    /* Having a replication source does not make the server a replica, because two servers often replicate from
     * each other while one is read-only. Since MariaDB 12, the value of read_only is a word. */
    .role_sql = "SELECT FALSE, CONCAT(@@read_only) NOT IN ('0', 'OFF'), FALSE" MARIADB_RESTRICTIONS(
        OR_HINDERS) " LIMIT 1",
    .lift_sql = RM_MARIADB_SESSION_SQL MARIADB_RESTRICTIONS(LIFT) MARIADB_READ_ONLY(LIFT),
    .restrict_sql = RM_MARIADB_SESSION_SQL MARIADB_RESTRICTIONS(RESTRICT) MARIADB_READ_ONLY(RESTRICT),
    .server_variable = "server_id",
    .restore_sql = RM_MARIADB_SESSION_SQL,
    .may_cancel_sql = MAY_CANCEL("CONNECTION ADMIN", "CURRENT_ROLE() IS NULL"),
    .too_late_error = MARIADB_NO_SUCH_QUERY,
    .kill_denied_error = MARIADB_KILL_DENIED,
    .receipt_remedy = "run sql/setup-mariadb.sql",
    .process_remedy = "GRANT PROCESS ON *.* TO the agent's user, as sql/setup-mariadb.sql does",
    .recover_remedy = "the agent's user may not see what is prepared",
    .cancel_remedy = "GRANT CONNECTION ADMIN ON *.* TO the agent's user, then restart the agent",
};

#define MYSQL_IS_IN_GROUP VARIABLE_IS(MYSQL_VARIABLES, "group_replication_group_name", "<> ''")
#define MYSQL_IS_GROUP_CHANNEL "(LEFT(CHANNEL_NAME, 18) = 'group_replication_')"
#define MYSQL_HAS_MANY_PRIMARIES \
    VARIABLE_IS(MYSQL_VARIABLES, "group_replication_single_primary_mode", "= 'OFF'")

/* CONNECTION_ADMIN overrides read_only, so the server would not stop the agent from writing to a replica. And a
 * reset gives the session the present global value of xa_detach_on_prepare. So `restore_sql` checks both again,
 * without another request: autocommit cannot be set to 2. */
const struct rm_mariadb_dialect rm_mysql_dialect = {
    .shared = &dialect_mysql,
    .has_coarse_counters = true,
    .lists_one_phase = true,
    .reads_offsets = true,
    .derives_types = true,
    .facts_sql = FACTS(MYSQL_VARIABLES) ", NOT @@xa_detach_on_prepare, " MYSQL_IS_IN_GROUP
                                        " AND " MYSQL_HAS_MANY_PRIMARIES,
    .restore_sql = "SET autocommit = IF(@@xa_detach_on_prepare AND NOT @@read_only, 1, 2), NAMES utf8mb4",
    /* A stopped replica counts too. A replication group's primary has the group's channels. */
    .role_sql = "SELECT SUM(NOT " MYSQL_IS_GROUP_CHANNEL ") > 0, @@read_only, FALSE" MYSQL_RESTRICTIONS(
        OR_HINDERS) ", SUM(" MYSQL_IS_GROUP_CHANNEL
                    ") > 0 FROM performance_schema.replication_connection_configuration LIMIT 1",
    .lift_sql = RM_MARIADB_SESSION_SQL MYSQL_RESTRICTIONS(LIFT),
    .restrict_sql = RM_MARIADB_SESSION_SQL MYSQL_RESTRICTIONS(RESTRICT),
    .writable_sql = "SET sql_notes = IF(@@read_only, 2, @@sql_notes)",
    .server_variable = "server_uuid",
    .may_cancel_sql = MAY_CANCEL("CONNECTION_ADMIN", "CURRENT_ROLE() = 'NONE'"),
    .wait_id_sql = {"SELECT " MYSQL_WAIT_ID " FROM performance_schema.data_lock_waits"
                    " JOIN information_schema.INNODB_TRX ON trx_id = REQUESTING_ENGINE_TRANSACTION_ID"
                    " WHERE trx_mysql_thread_id = ",
                    "SELECT " MYSQL_METADATA_WAIT_ID " FROM performance_schema.metadata_locks m"
                    " JOIN performance_schema.threads ON THREAD_ID = OWNER_THREAD_ID"
                    " WHERE LOCK_STATUS = 'PENDING' AND PROCESSLIST_ID = "},
    .too_late_error = 1094,    /* unknown thread id */
    .kill_denied_error = 1095, /* not the owner of the thread */
    .receipt_remedy = "run sql/setup-mysql.sql",
    .process_remedy = "GRANT PROCESS ON *.* TO the agent's user, as sql/setup-mysql.sql does",
    .recover_remedy = "GRANT XA_RECOVER_ADMIN ON *.* TO the agent's user, as sql/setup-mysql.sql does",
    .cancel_remedy = "GRANT CONNECTION_ADMIN ON *.* TO the agent's user, then restart the agent",
};
