-- Shows the branches in doubt in a MySQL server, for an operator. It changes nothing. Run it as an administrator.
--
--   mysql -t < in-doubt-mysql.sql
--
-- A branch is a row of XA RECOVER with formatID 1095979860. After 0x, its data has 64 hex digits of gtrid: the
-- transaction's group, session, sequence and nonce. The last 4 digits are the bqual, which is the branch's number. The
-- second list prints the transaction as txadmin takes it. First ask the coordinator what it knows:
--
--   txadmin show <transaction>
--
-- The prepared branches may not be all that the transaction had: one that was never prepared is rolled back without a
-- trace. So they do not show that a commit is safe.
--
-- Leave the branch to the agent if the agent can do its work. Finish a branch by hand only as the last resort, and only
-- with the verdict that txadmin shows, because another database may already have applied that verdict:
--
--   XA COMMIT <xid>      or      XA ROLLBACK <xid>
--
-- Copy the xid from the second list. After a commit, the last query shows the branch's receipt. A prepared branch has
-- left the session that wrote its receipt (column thread), so killing that session only hits other work.

-- Override the server's settings that would refuse or change these statements.
SET @assent_limit = @@sql_select_limit, @assent_big = @@sql_big_selects, @assent_read_only = @@transaction_read_only;
SET sql_select_limit = 1000000, sql_big_selects = 1, SESSION transaction_read_only = 0;

SELECT 'Prepared in the whole server' AS '';
XA RECOVER CONVERT XID;

-- A new isolation level applies only to the next transaction. So turn autocommit on, unless that would commit work.
SET @assent_autocommit = @@autocommit;
-- MySQL has no @@in_transaction, but it counts a savepoint only if a transaction has used a table.
SELECT VARIABLE_VALUE + 0 INTO @assent_savepoints
FROM performance_schema.session_status WHERE VARIABLE_NAME = 'Handler_savepoint';
SAVEPOINT assent_in_doubt;
SELECT VARIABLE_VALUE > @assent_savepoints INTO @assent_is_open
FROM performance_schema.session_status WHERE VARIABLE_NAME = 'Handler_savepoint';
SET autocommit = IF(@assent_is_open = 0, 1, @assent_autocommit);
SELECT 'Your transaction is open, so the next list stays empty. End it, and run this again' AS warning
FROM DUAL WHERE @assent_is_open;

-- Search from an hour before the oldest open write. Search all receipts if a branch may date from before the server's
-- start, which resets its age. If a replica lagged by more than an hour, add --init-command='SET @all_receipts = 1'.
SET @assent_zone = @@time_zone, time_zone = '+00:00';
SET @assent_now = NOW(3);
SELECT NOW() - INTERVAL VARIABLE_VALUE SECOND + INTERVAL 1 HOUR INTO @assent_recovered
FROM performance_schema.global_status WHERE VARIABLE_NAME = 'Uptime';
SELECT IF(@all_receipts OR MAX(thread = 0 AND began < @assent_recovered), FROM_UNIXTIME(1),
          COALESCE(MIN(began), NOW()) - INTERVAL 1 HOUR) INTO @assent_since
FROM (SELECT trx_mysql_thread_id AS thread, CONVERT_TZ(trx_started, 'SYSTEM', '+00:00') AS began
      FROM information_schema.INNODB_TRX WHERE trx_rows_modified > 0) t;
SET @assent_since = IF(@assent_is_open, NULL, @assent_since); -- matches no receipt, and so locks none

-- Only READ UNCOMMITTED shows an unfinished branch's receipt. Copy only the minutes in which the two levels differ.
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
CREATE TEMPORARY TABLE assent.minutes (n BIGINT PRIMARY KEY, total BIGINT)
SELECT UNIX_TIMESTAMP(at) DIV 60 AS n, SUM(CRC32(gid)) AS total FROM assent.receipt WHERE at >= @assent_since GROUP BY n;
SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;
CREATE TEMPORARY TABLE assent.differing (n BIGINT PRIMARY KEY)
SELECT u.n
FROM (SELECT UNIX_TIMESTAMP(at) DIV 60 AS n, SUM(CRC32(gid)) AS total
      FROM assent.receipt WHERE at >= @assent_since GROUP BY n) u
LEFT JOIN assent.minutes m ON m.n = u.n
WHERE NOT (m.total <=> u.total);
CREATE TEMPORARY TABLE assent.candidates (PRIMARY KEY (gid))
SELECT gid FROM assent.receipt STRAIGHT_JOIN assent.differing ON n = UNIX_TIMESTAMP(at) DIV 60
WHERE at >= @assent_since AND at NOT BETWEEN @assent_now AND SYSDATE(3);

-- Look for their commits afterwards, so that a branch that has committed meanwhile is not listed.
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
CREATE TEMPORARY TABLE assent.unfinished (PRIMARY KEY (id))
SELECT c.gid AS id FROM assent.candidates c LEFT JOIN assent.receipt r ON r.gid = c.gid WHERE r.gid IS NULL AND c.gid <> '';
SET time_zone = @assent_zone;

SELECT 'Up to 100 receipts of uncommitted branches' AS '';
SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;
SELECT LOWER(CONCAT_WS('-', HEX(LEFT(gid, 8)), CONV(HEX(MID(gid, 9, 8)), 16, 10), CONV(HEX(MID(gid, 17, 8)), 16, 10),
                       HEX(MID(gid, 25, 8)))) AS transaction,
       CONV(HEX(MID(gid, 33)), 16, 10) AS branch, at, thread,
       CONCAT('X''', HEX(LEFT(gid, 32)), ''',X''', HEX(MID(gid, 33)), ''',1095979860') AS xid
FROM assent.unfinished STRAIGHT_JOIN assent.receipt ON gid = id
ORDER BY at
LIMIT 100;
DROP TEMPORARY TABLE assent.minutes, assent.differing, assent.candidates, assent.unfinished;

-- performance_schema names a prepared branch's former session. Only INNODB_TRX shows that the branch has none.
SELECT 'Up to 100 sessions that wait for a prepared branch, and for which table' AS '';
SELECT t.trx_mysql_thread_id AS thread, p.PROCESSLIST_USER AS user, TIMEDIFF(NOW(), t.trx_wait_started) AS waiting,
       CONCAT(l.OBJECT_SCHEMA, '.', l.OBJECT_NAME) AS lock_table, l.LOCK_MODE AS lock_mode, LEFT(t.trx_query, 80) AS query
FROM performance_schema.data_lock_waits w
JOIN information_schema.INNODB_TRX b ON b.trx_id = w.BLOCKING_ENGINE_TRANSACTION_ID
JOIN information_schema.INNODB_TRX t ON t.trx_id = w.REQUESTING_ENGINE_TRANSACTION_ID
JOIN performance_schema.data_locks l ON l.ENGINE_LOCK_ID = w.BLOCKING_ENGINE_LOCK_ID
LEFT JOIN performance_schema.threads p ON p.THREAD_ID = w.REQUESTING_THREAD_ID
WHERE b.trx_mysql_thread_id = 0
LIMIT 100;

SELECT 'Newest committed receipts' AS '';
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
SELECT LOWER(HEX(gid)) AS receipt, at FROM assent.receipt WHERE gid <> '' ORDER BY at DESC LIMIT 10;
SET autocommit = @assent_autocommit;
SET sql_select_limit = @assent_limit, sql_big_selects = @assent_big, SESSION transaction_read_only = @assent_read_only;
