-- Shows the branches in doubt in a MariaDB server, for an operator. It changes nothing. Run it as root.
--
--   mariadb -t < in-doubt-mariadb.sql
--
-- A branch is a row of XA RECOVER with formatID 1095979860. Its gtrid contains the transaction's group, session,
-- sequence and nonce, 8 bytes each. Its bqual is the branch's number. txadmin takes the transaction as
--
--   <group, 16 hex digits>-<session>-<sequence>-<nonce, 16 hex digits>
--
-- The second query prints it in this form. First ask the coordinator what it knows:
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

SELECT 'Prepared in the whole server' AS '';
XA RECOVER FORMAT = 'SQL';

SELECT 'Up to 100 receipts of uncommitted branches: open, prepared or, without a thread and a row above, lost' AS '';
CREATE TEMPORARY TABLE IF NOT EXISTS assent.committed (gid VARBINARY(64) NOT NULL PRIMARY KEY) ENGINE = InnoDB;
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
INSERT IGNORE INTO assent.committed SELECT gid FROM assent.receipt WHERE at > NOW() - INTERVAL 7 DAY;
SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;
SELECT CONCAT(LOWER(HEX(SUBSTRING(r.gid, 1, 8))), '-', CONV(HEX(SUBSTRING(r.gid, 9, 8)), 16, 10), '-',
              CONV(HEX(SUBSTRING(r.gid, 17, 8)), 16, 10), '-', LOWER(HEX(SUBSTRING(r.gid, 25, 8)))) AS transaction,
       CONV(HEX(SUBSTRING(r.gid, 33, 2)), 16, 10) AS branch, r.at, r.thread, p.USER AS connected_as
FROM assent.receipt r
LEFT JOIN assent.committed c ON c.gid = r.gid
LEFT JOIN information_schema.PROCESSLIST p ON p.ID = r.thread
WHERE c.gid IS NULL AND r.gid <> '' AND r.at > NOW() - INTERVAL 7 DAY
ORDER BY r.at
LIMIT 100;
DROP TEMPORARY TABLE assent.committed;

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
