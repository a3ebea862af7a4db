-- Shows the branches in doubt in a MariaDB server, for an operator. It changes nothing. Run it as root.
--
--   mariadb -t < in-doubt-mariadb.sql
--
-- A branch is a row of XA RECOVER with formatID 1095979860. Its gtrid contains the transaction's group, session,
-- sequence and nonce, 8 bytes each. Its bqual is the branch's number. txadmin takes the transaction as
--
--   <group, 16 hex digits>-<session>-<sequence>-<nonce, 16 hex digits>
--
-- The second list prints it in this form. First ask the coordinator what it knows:
--
--   txadmin show <transaction>
--
-- The prepared branches may not be all that the transaction had: one that was never prepared is rolled back without a
-- trace. So they do not show that a commit is safe.
--
-- Leave the branch to the agent if the agent can do its work. Finish a branch by hand only as the last resort, and only
-- with the verdict that txadmin shows, because another database may already have applied that verdict:
--
--   XA COMMIT X'…',X'…',1095979860      or      XA ROLLBACK X'…',X'…',1095979860
--
-- Copy the branch's name from the first query. Wait until the session that prepared the branch (column thread) has been
-- gone from the process list for a moment: an XA COMMIT that races with the end of this session can answer OK and
-- commit nothing. Then check with the last query that the receipt is there. Only the receipt proves that the branch is
-- committed, not the OK. If a branch is in no list but its locks remain, it appears again after a restart of the
-- server. After a restart or a failover, an unrelated session can have the number in an older receipt: ignore it.

-- Override the server's settings that would refuse or change these statements.
SET @assent_limit = @@sql_select_limit, @assent_big = @@sql_big_selects;
SET sql_select_limit = 1000000, sql_big_selects = 1;
SET @assent_access = (SELECT IF(MAX(VARIABLE_VALUE) = 'ON', 'ONLY', 'WRITE') FROM information_schema.SESSION_VARIABLES
                      WHERE VARIABLE_NAME IN ('TX_READ_ONLY', 'TRANSACTION_READ_ONLY'));
SET SESSION TRANSACTION READ WRITE; -- for the temporary tables
SET @assent_mode = @@sql_mode, sql_mode = 'STRICT_TRANS_TABLES';

SELECT 'Prepared in the whole server' AS '';
XA RECOVER FORMAT = 'SQL';

-- A new isolation level applies only to the next transaction. So turn autocommit on, unless that would commit work.
SET @assent_autocommit = @@autocommit;
SET @assent_is_open = @@in_transaction;
SET autocommit = IF(@assent_is_open = 0, 1, @assent_autocommit);
SELECT 'Your transaction is open, so the next list stays empty. End it, and run this again' AS warning
FROM DUAL WHERE @assent_is_open;

-- Search from an hour before the oldest open write. Search all receipts if a branch may date from before the server's
-- start, which resets its age. If a replica lagged by more than an hour, add --init-command='SET @all_receipts = 1'.
SET @assent_zone = @@time_zone, time_zone = '+00:00';
SET @assent_now = NOW(3);
SELECT NOW() - INTERVAL VARIABLE_VALUE SECOND + INTERVAL 1 HOUR INTO @assent_recovered
FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'Uptime';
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

SELECT 'Up to 100 receipts of uncommitted branches: open, prepared or, without a thread and a row above, lost' AS '';
SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;
SELECT CONCAT(LOWER(HEX(SUBSTRING(r.gid, 1, 8))), '-', CONV(HEX(SUBSTRING(r.gid, 9, 8)), 16, 10), '-',
              CONV(HEX(SUBSTRING(r.gid, 17, 8)), 16, 10), '-', LOWER(HEX(SUBSTRING(r.gid, 25, 8)))) AS transaction,
       CONV(HEX(SUBSTRING(r.gid, 33, 2)), 16, 10) AS branch, r.at, r.thread, p.USER AS connected_as
FROM assent.unfinished u
STRAIGHT_JOIN assent.receipt r ON r.gid = u.id
LEFT JOIN information_schema.PROCESSLIST p ON p.ID = r.thread
ORDER BY r.at
LIMIT 100;
DROP TEMPORARY TABLE assent.minutes, assent.differing, assent.candidates, assent.unfinished;

SELECT 'Up to 100 sessions that wait for a branch without a session, and for which table' AS '';
SELECT t.trx_mysql_thread_id AS thread, p.USER AS user, TIMEDIFF(NOW(), t.trx_wait_started) AS waiting,
       l.lock_table, l.lock_mode, LEFT(t.trx_query, 80) AS query
FROM information_schema.INNODB_LOCK_WAITS w
JOIN information_schema.INNODB_TRX b ON b.trx_id = w.blocking_trx_id
JOIN information_schema.INNODB_TRX t ON t.trx_id = w.requesting_trx_id
JOIN information_schema.INNODB_LOCKS l ON l.lock_id = w.blocking_lock_id
LEFT JOIN information_schema.PROCESSLIST p ON p.ID = t.trx_mysql_thread_id
WHERE b.trx_mysql_thread_id = 0
LIMIT 100;

SELECT 'Newest committed receipts' AS '';
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
SELECT LOWER(HEX(gid)) AS receipt, at FROM assent.receipt WHERE gid <> '' ORDER BY at DESC LIMIT 10;
SET autocommit = @assent_autocommit, sql_mode = @assent_mode;
SET sql_select_limit = @assent_limit, sql_big_selects = @assent_big;
EXECUTE IMMEDIATE CONCAT('SET SESSION TRANSACTION READ ', @assent_access);
