-- Shows the branches in doubt in a PostgreSQL database, for an operator. It changes nothing. Run it in the database in
-- question.
--
--   psql -d bank -f in-doubt-postgresql.sql
--
-- A branch is called assent-<group>-<session>-<sequence>-<nonce>-<branch>. The part between "assent-" and the last "-"
-- is the transaction, as txadmin takes it. First ask the coordinator what it knows:
--
--   txadmin show <transaction>
--
-- The prepared branches may not be all that the transaction had: one that was never prepared is rolled back without a
-- trace. So they do not show that a commit is safe.
--
-- Leave the branch to the agent if the agent can do its work. Finish a branch by hand only as the last resort, and only
-- with the verdict that txadmin shows, because another database may already have applied that verdict:
--
--   COMMIT PREPARED 'assent-…'      or      ROLLBACK PREPARED 'assent-…'
--
-- The agent then reports what it finds. If that differs from the decision, it reports a heuristic outcome.

-- Makes every name below refer to PostgreSQL's own objects, whatever somebody has created in the schema public.
SELECT pg_catalog.current_setting('search_path') AS assent_search_path
\gset
SET search_path = pg_catalog, pg_temp;

\echo 'Prepared here, oldest first (up to 100)'
SELECT gid, owner, date_trunc('second', clock_timestamp() - prepared) AS age, transaction AS xid
FROM pg_prepared_xacts
WHERE database = current_database() AND gid LIKE 'assent-%'
ORDER BY prepared
LIMIT 100;

\echo 'By coordinator group; a group that no agent works for any more is an orphan'
SELECT database, substring(gid FROM '^assent-([0-9a-f]{16})-') AS "group", count(*),
       date_trunc('second', max(clock_timestamp() - prepared)) AS oldest
FROM pg_prepared_xacts
WHERE gid LIKE 'assent-%'
GROUP BY 1, 2
ORDER BY 1, 2;

\echo 'What they lock (up to 200)'
-- The locks of a prepared transaction have no pid. Its lock on its own transaction id leads to the others.
SELECT p.gid, l.locktype, l.relation::regclass AS relation, l.mode, count(*)
FROM pg_prepared_xacts p
JOIN pg_locks x ON x.locktype = 'transactionid' AND x.transactionid = p.transaction AND x.pid IS NULL
JOIN pg_locks l ON l.virtualtransaction = x.virtualtransaction AND l.pid IS NULL
WHERE p.database = current_database() AND p.gid LIKE 'assent-%'
GROUP BY 1, 2, 3, 4
ORDER BY 1, 2, 3
LIMIT 200;

\echo 'Sessions that wait for a prepared transaction (up to 100)'
SELECT pid, usename, application_name, clock_timestamp() - state_change AS waiting, left(query, 80) AS query
FROM pg_stat_activity
WHERE 0 = ANY (pg_blocking_pids(pid))
ORDER BY state_change
LIMIT 100;

\echo 'Slots'
SELECT (SELECT count(*) FROM pg_prepared_xacts) AS used, current_setting('max_prepared_transactions') AS of;

SELECT set_config('search_path', :'assent_search_path', false) AS assent_search_path
\gset
