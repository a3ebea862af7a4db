-- Shows the branches in doubt in a MySQL server, for an operator. It changes nothing. Run it as an administrator.
--
--   mysql -t < in-doubt-mysql.sql
--
-- A branch is a row of XA RECOVER with formatID 1095979860. After 0x, its data has 64 hex digits of gtrid: the
-- transaction's group, session, sequence and nonce. The last 4 digits are the bqual, which is the branch's number. The
-- second query prints the transaction as txadmin takes it. First ask the coordinator what it knows:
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
-- Copy the xid from the second query. After a commit, the last query shows the branch's receipt. A prepared branch has
-- left the session that wrote its receipt (column thread), so killing that session only hits other work.

SELECT 'Prepared in the whole server' AS '';
XA RECOVER CONVERT XID;

SELECT 'Up to 100 receipts of uncommitted branches' AS '';
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
CREATE TEMPORARY TABLE assent.committed (PRIMARY KEY (gid)) SELECT gid FROM assent.receipt WHERE at > NOW() - INTERVAL 7 DAY;
SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;
SELECT LOWER(CONCAT_WS('-', HEX(LEFT(gid, 8)), CONV(HEX(MID(gid, 9, 8)), 16, 10), CONV(HEX(MID(gid, 17, 8)), 16, 10),
                       HEX(MID(gid, 25, 8)))) AS transaction,
       CONV(HEX(MID(gid, 33)), 16, 10) AS branch, at, thread,
       CONCAT('X''', HEX(LEFT(gid, 32)), ''',X''', HEX(MID(gid, 33)), ''',1095979860') AS xid
FROM assent.receipt
WHERE gid <> '' AND at > NOW() - INTERVAL 7 DAY AND gid NOT IN (SELECT gid FROM assent.committed)
ORDER BY at
LIMIT 100;
DROP TEMPORARY TABLE assent.committed;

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
