-- Prepares PostgreSQL for Assent: creates the agent's role and grants its rights, and creates the schema assent
-- in the current database. Run it once in each database that is a resource. If you run it again, it changes only what
-- its variables say.
--
--   psql -d bank -v applications=app,billing -f setup-postgresql.sql
--
-- Run it as a superuser. If a managed service does not give you one, run it as your administrator role, which needs
-- CREATEROLE. It then does everything that this role may do, and shows the server's errors for the rest. The last table
-- explains what each of them means for you.
--
-- Variables:
--   agent         name of the agent's role     [this database's assent_agent_NAME, or else assent_agent]
--   applications  roles that prepare transactions, separated by commas  [none]
--   regrant       on: grants the optional rights again, also those that you have revoked. Otherwise the agent gets
--                 pg_read_all_stats, pg_signal_backend and pg_use_reserved_connections only with its first database
--                 on this server, and pg_create_restore_point() only at the first run in a database  [off]
--   keepalive     on: the server ends the sessions of an agent that it cannot reach for 5 s. That frees the rows
--                 of a lost machine, but a cut of 5 s also ends a healthy agent's open branches. Use this role
--                 for nothing that reads slowly, such as a dump. off: takes these values from the role  [on]
--   witness       on: creates the table assent.witness, with which the coordinators notice that they have started
--                 from an old image. It gets into dumps, logical decoding, and a publication FOR ALL TABLES, whose
--                 subscribers then need it too. If the server refuses the table, the script does everything else,
--                 and fails only if you have set this variable
--                                                                       [on, unless there is such a publication]
--
-- Only the role that prepared a transaction, or a superuser, may finish it. A member of that role must first become it
-- by SET ROLE (PostgreSQL manual, "COMMIT PREPARED"). So this script makes the agent's role a member of every
-- application's role, and the agent does not need to be a superuser. The agent itself owns what it prepares for remote
-- branches.
--
-- The role gets no password here. Set one with \password and put it into ~/.pgpass of the agent's user, or allow the
-- role by another method in pg_hba.conf (peer, cert, scram-sha-256).

\set ON_ERROR_STOP on
\if :{?applications}
\else
    \set applications ''
\endif
\if :{?keepalive}
\else
    \set keepalive on
\endif
\if :{?regrant}
\else
    \set regrant off
\endif

-- Makes every name below refer to PostgreSQL's own objects. Otherwise a function or operator that somebody has created
-- in the schema public could match its arguments better, and would run with your rights.
SELECT pg_catalog.current_setting('search_path') AS assent_search_path
\gset
SET search_path = pg_catalog, pg_temp;
SET client_min_messages = warning;
SET exit_on_error = off;

-- Prefers the role that txadmin setup has given this database, so that assent_agent does not get its rights too.
\if :{?agent}
\else
    SELECT coalesce(max(rolname), 'assent_agent') AS agent
    FROM pg_roles r JOIN pg_shdepend ON refobjid = r.oid JOIN pg_database d ON d.oid = dbid
    WHERE starts_with(rolname, 'assent_agent_') AND deptype = 'a' AND datname = current_database()
    \gset
\endif

SELECT current_setting('server_version_num')::int >= 160000 AS membership_options,
       current_setting('is_superuser') AS superuser,
       :'keepalive'::boolean AS set_keepalive,
       has_function_privilege('pg_read_file(text)', 'EXECUTE') AS reads_files
\gset

-- Stops before the role gets rights that the caller means to withhold. An existing role keeps its attributes.
\if :{?inherit}
    SELECT $$DO $do$BEGIN RAISE 'inherit=off is no longer supported, because any client could undo it with SET ROLE'
             USING HINT = 'Leave it out. Restrict clients with the grants of their keys, or with named statements.';
             END$do$ $$
    WHERE NOT :'inherit'::boolean AND NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'agent' AND NOT rolinherit)
    \gexec
\endif

-- Recognizes an earlier run by the agent's rights in the schema assent. Of another database, the catalog shows only
-- that the agent has a right on some function.
SELECT :'regrant'::boolean OR count(*) FILTER (WHERE is_here) = 0 AS grants_in_database,
       :'regrant'::boolean OR count(*) FILTER (WHERE coalesce(is_here, classid = 'pg_proc'::regclass)) = 0
           AS grants_on_server
FROM (SELECT classid,
             CASE WHEN dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
                  THEN (pg_identify_object(classid, objid, 0)).schema IS NOT DISTINCT FROM 'assent' END AS is_here
      FROM pg_shdepend
      WHERE deptype = 'a' AND refobjid = (SELECT oid FROM pg_roles WHERE rolname = :'agent')) AS rights
\gset

\set witness_problem ''
\if :{?witness}
    \set needs_witness :witness
    \set wants_witness :witness
\else
    \set needs_witness off
    SELECT NOT is_published AS wants_witness,
           CASE WHEN is_published
                THEN 'a publication FOR ALL TABLES would include it, so its subscribers would need it too'
                ELSE '' END AS witness_problem
    FROM (SELECT EXISTS (SELECT FROM pg_publication WHERE puballtables) AS is_published) AS publications
    \gset
\endif

-- Creates the agent's role, with no attribute but LOGIN.
SELECT format('CREATE ROLE %I LOGIN NOSUPERUSER NOCREATEDB NOCREATEROLE NOREPLICATION', :'agent')
WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'agent')
\gexec

-- Later steps do not depend on the following grants. So unless you are a superuser, an error does not stop the script.
\set ON_ERROR_STOP :superuser

-- Makes the server notice that an agent's machine is lost. Keepalive covers an idle connection, and tcp_user_timeout
-- one with an unacknowledged reply. The latter also ends a client that pauses in a large result, so a role that
-- others use too gets neither. Values that you have chosen for the role stay.
SELECT $$VALUES ('tcp_keepalives_idle', 2), ('tcp_keepalives_interval', 1), ('tcp_keepalives_count', 3),
                ('tcp_user_timeout', 5000)$$ AS keepalive_values
\gset
SELECT format('DO %L', format($$
    BEGIN
        IF %L THEN
            RAISE 'the role is also an application''s or an administrator''s. Give the agent a role of its own';
        END IF;
        %s
    EXCEPTION WHEN OTHERS THEN
        RAISE WARNING 'keepalive=on has no effect on %%: %%', %L, SQLERRM
            USING HINT = 'The open branches of a lost agent keep their locks; see "Keepalive" in operations/resources.md.';
    END$$,
    bool_or(rolsuper OR rolname = session_user
            OR rolname IN (SELECT trim(a) FROM unnest(string_to_array(:'applications', ',')) AS a)),
    string_agg(format('ALTER ROLE %I SET %s = %s;', rolname, name, value), ' '), rolname))
FROM pg_roles, (:keepalive_values) AS wanted (name, value)
WHERE :'set_keepalive' AND rolname = :'agent'
  AND NOT EXISTS (SELECT FROM unnest(rolconfig) AS c WHERE starts_with(c, name || '='))
GROUP BY rolname
\gexec
SELECT format('ALTER ROLE %I RESET %s', rolname, name)
FROM pg_roles, (:keepalive_values) AS ours (name, value)
WHERE NOT :'set_keepalive'::boolean AND rolname = :'agent' AND name || '=' || value = ANY (rolconfig)
\gexec

-- Allows the agent to finish what these roles prepare.
SELECT format('GRANT %I TO %I', trim(a), :'agent')
FROM unnest(string_to_array(:'applications', ',')) AS a
WHERE trim(a) <> ''
\gexec

-- The agent needs these two roles for two tasks. It shows operators which sessions wait for a branch in doubt or
-- in a deadlock, and their queries.
-- And it settles branches that an application staged and abandoned: the session that may still prepare
-- such a branch is identified by its pid and start time, and the agent ends it. With these roles it may end any session
-- except a superuser's, but it ends only sessions that were identified in this way. Without them it can only end
-- sessions of the roles above, by becoming these roles. (Before PostgreSQL 16, a role that inherits nothing cannot do
-- even that.)
SELECT format('GRANT %I TO %I%s', r, :'agent',
              CASE WHEN :'membership_options'::boolean THEN ' WITH INHERIT TRUE' ELSE '' END)
FROM unnest(ARRAY['pg_read_all_stats', 'pg_signal_backend']) AS r
WHERE :'grants_on_server'
  AND NOT pg_has_role(:'agent', r, CASE WHEN :'membership_options'::boolean THEN 'USAGE' ELSE 'MEMBER' END)
\gexec

-- Sessions that wait for a prepared branch can fill the server. Since PostgreSQL 16 the agent still gets in, if you set
-- reserved_connections.
SELECT format('GRANT %I TO %I WITH INHERIT TRUE', rolname, :'agent')
FROM pg_roles
WHERE :'grants_on_server' AND rolname = 'pg_use_reserved_connections' AND pg_has_role(oid, 'MEMBER WITH ADMIN OPTION')
  AND NOT pg_has_role(:'agent', oid, 'USAGE')
\gexec
\set ON_ERROR_STOP on

-- For txadmin restore-point. The function writes one record into the WAL, and reads nothing.
SELECT format('GRANT EXECUTE ON FUNCTION pg_create_restore_point(text) TO %I', :'agent')
WHERE :'grants_in_database' AND has_function_privilege('pg_create_restore_point(text)', 'EXECUTE WITH GRANT OPTION')
\gexec

-- After a failover, this function shows where the server's new timeline left the previous one. From this the agent can
-- distinguish a lost branch from a finished one. Reading the file directly needs rights that the agent should not have,
-- and that a managed service gives to nobody.
\if :reads_files
    CREATE SCHEMA IF NOT EXISTS assent;
    -- Otherwise the owner of one of these objects could make the agent run another function.
    ALTER SCHEMA assent OWNER TO CURRENT_USER;
    CREATE OR REPLACE FUNCTION assent.timeline_history() RETURNS text
        LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
        AS $$
            SELECT pg_read_file('pg_wal/' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8) || '.history')
        $$;
    ALTER FUNCTION assent.timeline_history() OWNER TO CURRENT_USER;
    REVOKE ALL ON FUNCTION assent.timeline_history() FROM PUBLIC;
    SELECT format('GRANT USAGE ON SCHEMA assent TO %I', :'agent')
    \gexec
    SELECT format('GRANT EXECUTE ON FUNCTION assent.timeline_history() TO %I', :'agent')
    \gexec
\else
    -- A schema without the function shows the agent that this script has run but could not create it.
    \set ON_ERROR_STOP :superuser
    SELECT 'CREATE SCHEMA assent' WHERE to_regnamespace('assent') IS NULL
    \gexec
    \set ON_ERROR_STOP on
\endif

-- Finds out whether the agent can use that function. It cannot if the server hides its WAL.
SET assent.needs_marker = on;
\set ON_ERROR_STOP off
SELECT format('DO %L', format($$
    BEGIN
        IF current_setting('is_superuser')::boolean THEN
            SET LOCAL SESSION AUTHORIZATION %I;
        END IF;
        PERFORM pg_walfile_name(pg_current_wal_insert_lsn()), pg_last_wal_replay_lsn();
        RAISE SQLSTATE 'AS000'; -- undoes the change of the user
    EXCEPTION
        WHEN SQLSTATE 'AS000' THEN SET assent.needs_marker = off;
        WHEN OTHERS THEN NULL;
    END$$, :'agent'))
FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
WHERE nspname = 'assent' AND proname = 'timeline_history'
  AND has_function_privilege(nspowner, 'pg_read_file(text)', 'EXECUTE') AND has_function_privilege(:'agent', p.oid, 'EXECUTE')
\gexec
\set ON_ERROR_STOP on
SELECT current_setting('assent.needs_marker') AS needs_marker,
       EXISTS (SELECT FROM pg_namespace WHERE nspname = 'assent' AND pg_has_role(nspowner, 'USAGE')) AS owns_schema
\gset
RESET assent.needs_marker;

\if :owns_schema
    \if :needs_marker
        -- The agent writes a marker into these sequences after commits, and looks for it after a failover. Every role
        -- may read them, and the database's owner may set them, because a dump and its restore would fail otherwise.
        CREATE SEQUENCE IF NOT EXISTS assent.marker MINVALUE 0;
        CREATE SEQUENCE IF NOT EXISTS assent.inherited_marker MINVALUE 0;
        GRANT USAGE ON SCHEMA assent TO PUBLIC;
        GRANT SELECT ON SEQUENCE assent.marker, assent.inherited_marker TO PUBLIC;
        SELECT format('GRANT UPDATE ON SEQUENCE assent.marker, assent.inherited_marker TO %I', rolname)
        FROM pg_roles
        WHERE rolname = :'agent' OR oid = (SELECT datdba FROM pg_database WHERE datname = current_database())
        \gexec
    \else
        -- Removes the sequences if no agent has written them, because they get into every data-only dump. The schema
        -- must stay: a new oid would look like a restore.
        \set ON_ERROR_STOP off
        SELECT 'DROP SEQUENCE assent.marker, assent.inherited_marker'
        FROM pg_sequences
        WHERE schemaname = 'assent' AND sequencename IN ('marker', 'inherited_marker')
        HAVING count(*) = 2 AND count(last_value) = 0
        \gexec
        \set ON_ERROR_STOP on
    \endif
\endif

-- Lets a two-phase commit wait for an asynchronous standby. The procedure runs with your rights, because applications
-- may not see a standby's position. It shows them nothing but whether the wait has succeeded.
\if :owns_schema
    \set ON_ERROR_STOP off
    -- Programs call the procedure only if administrators own it and its schema.
    SELECT 'ALTER SCHEMA assent OWNER TO CURRENT_USER'
    FROM pg_namespace, pg_roles
    WHERE nspname = 'assent' AND pg_roles.oid = nspowner AND NOT (rolsuper OR rolcreaterole) AND rolname <> current_user
    \gexec
    SELECT format('GRANT pg_read_all_stats TO %I%s', current_user,
                  CASE WHEN :'membership_options'::boolean THEN ' WITH INHERIT TRUE' ELSE '' END)
    WHERE NOT pg_has_role('pg_read_all_stats', 'USAGE') AND pg_has_role(:'agent', 'pg_read_all_stats', 'MEMBER')
    \gexec
    \set ON_ERROR_STOP on
    -- Drops what another role has created under these names, because it would run with your rights.
    SELECT format('DROP ROUTINE %s', oid::regprocedure)
    FROM pg_proc
    WHERE pronamespace = 'assent'::regnamespace AND proname IN ('never_promoted', 'declare_never_promoted', 'await_standby')
      AND proowner NOT IN (SELECT oid FROM pg_roles WHERE rolsuper OR rolname = current_user)
    \gexec
    -- The agent replaces this function's list with the resource's setting never_promoted.
    SELECT $$CREATE FUNCTION assent.never_promoted() RETURNS text[] LANGUAGE sql IMMUTABLE AS 'SELECT ''{}''::text[]'$$
    WHERE to_regprocedure('assent.never_promoted()') IS NULL
    \gexec
    CREATE OR REPLACE PROCEDURE assent.declare_never_promoted(list text)
        LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
        AS $$
        DECLARE
            names text[] := ARRAY(SELECT lower(trim(name)) FROM unnest(string_to_array(list, ',')) AS name);
        BEGIN
            IF names <> assent.never_promoted() THEN
                EXECUTE format('CREATE OR REPLACE FUNCTION assent.never_promoted() RETURNS text[] '
                               'LANGUAGE sql IMMUTABLE AS %L', format('SELECT %L::text[]', names));
            END IF;
        END$$;
    -- A standby counts while it streams and replays. pg_receivewal replays nothing, and a logical consumer has a slot of
    -- that type. A wait fails if its standbys leave, because a primary that is cut off sees just that.
    CREATE OR REPLACE PROCEDURE assent.await_standby()
        LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
        AS $$
        DECLARE
            deadline timestamptz := clock_timestamp() + interval '5 s';
            standbys int[];
            is_hidden boolean;
            flushed pg_lsn;
            wanted pg_lsn;
        BEGIN
            IF 'all' = ANY (assent.never_promoted()) OR current_setting('synchronous_standby_names') <> '' THEN
                RETURN;
            END IF;
            SELECT array_agg(pid), bool_or(state IS NULL), max(flush_lsn) INTO standbys, is_hidden, flushed
            FROM pg_stat_get_wal_senders() AS sender
            WHERE (state IS NULL OR state = 'streaming' AND replay_lsn IS NOT NULL)
              AND pid NOT IN (SELECT active_pid FROM pg_get_replication_slots() WHERE active AND slot_type = 'logical')
              AND (state IS NOT NULL AND assent.never_promoted() = '{}' OR NOT EXISTS (
                  SELECT FROM pg_stat_get_activity(sender.pid)
                  WHERE datid IS NOT NULL OR lower(application_name) = ANY (assent.never_promoted())
                     OR application_name IN ('pg_basebackup', 'pg_receivewal')));
            IF standbys IS NULL THEN
                RETURN;
            ELSIF is_hidden THEN
                RAISE insufficient_privilege USING MESSAGE = format('%I lacks pg_read_all_stats', current_user);
            END IF;
            wanted := pg_current_wal_flush_lsn();
            WHILE flushed < wanted AND clock_timestamp() < deadline LOOP
                PERFORM pg_sleep(0.001);
                SELECT max(flush_lsn) INTO flushed FROM pg_stat_get_wal_senders() WHERE pid = ANY (standbys);
            END LOOP;
            IF flushed IS NULL OR flushed < wanted THEN
                RAISE SQLSTATE 'AS001' USING MESSAGE =
                    'no standby has confirmed the branch in time; check replication, or name the standbys that never '
                    'take over in the resource''s setting never_promoted';
            END IF;
        EXCEPTION
            WHEN SQLSTATE 'AS001' THEN RAISE;
            WHEN OTHERS THEN
                RAISE SQLSTATE 'AS002' USING MESSAGE = format(
                    'cannot read the standby''s position (%s); allow that, use synchronous replication, or set '
                    'never_promoted=all for the resource', left(SQLERRM, 70));
        END$$;
    REVOKE ALL ON PROCEDURE assent.declare_never_promoted(text) FROM PUBLIC;
    SELECT DISTINCT format('REVOKE ALL ON PROCEDURE assent.declare_never_promoted(text) FROM %s', grantee::regrole)
    FROM pg_default_acl, aclexplode(defaclacl)
    WHERE defaclobjtype = 'f' AND grantee NOT IN (0, defaclrole) AND pg_get_userbyid(grantee) <> current_user
    \gexec
    GRANT EXECUTE ON PROCEDURE assent.declare_never_promoted(text) TO :"agent";
    GRANT USAGE ON SCHEMA assent TO PUBLIC;
    GRANT EXECUTE ON PROCEDURE assent.await_standby() TO PUBLIC;
\endif

-- Creates the table in one statement, so that a refusal of any step, as by an event trigger, changes nothing.
\set witness_has_failed off
SELECT :'wants_witness'::boolean AND :'owns_schema'::boolean AS creates_witness
\gset
\if :creates_witness
    SET assent.agent = :'agent';
    \set assent_on_error_rollback :ON_ERROR_ROLLBACK
    \set ON_ERROR_ROLLBACK on
    \set ON_ERROR_STOP off
    DO $do$
    DECLARE
        role_name text;
    BEGIN
        -- Replaces another role's table, whose triggers would run with the agent's rights.
        IF EXISTS (SELECT FROM pg_class
                   WHERE oid = to_regclass('assent.witness') AND pg_get_userbyid(relowner) <> current_user) THEN
            DROP TABLE assent.witness;
        END IF;
        -- Dumps must load as before. So the table has no key, every role may read it and insert into it, and a trigger
        -- discards the rows of those who may not update it.
        IF to_regclass('assent.witness') IS NULL THEN
            CREATE TABLE assent.witness (log bigint, resource text, count bigint NOT NULL, seal bigint);
        END IF;
        -- Skips these steps if they are done, because their locks would wait for a running dump.
        IF NOT EXISTS (SELECT FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid JOIN pg_class c ON c.oid = tgrelid
                       WHERE c.oid = to_regclass('assent.witness') AND relreplident = 'f' AND tgenabled = 'O'
                         AND p.oid = to_regprocedure('assent.discard_row()') AND proowner = relowner) THEN
            ALTER TABLE assent.witness REPLICA IDENTITY FULL;
            DROP FUNCTION IF EXISTS assent.discard_row() CASCADE;
            CREATE FUNCTION assent.discard_row() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
                AS $$BEGIN RETURN CASE WHEN has_table_privilege(TG_RELID, 'UPDATE') THEN NEW END; END$$;
            CREATE TRIGGER discard_row BEFORE INSERT ON assent.witness
                FOR EACH ROW EXECUTE FUNCTION assent.discard_row();
        END IF;
        -- Takes back what ALTER DEFAULT PRIVILEGES has granted to applications.
        FOR role_name IN
            SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
            FROM pg_class, aclexplode(relacl)
            WHERE oid = to_regclass('assent.witness') AND grantee <> relowner
              AND (grantee = 0 OR grantee IN (SELECT (aclexplode(defaclacl)).grantee FROM pg_default_acl))
        LOOP
            EXECUTE format('REVOKE UPDATE, DELETE, TRUNCATE, TRIGGER ON assent.witness FROM %s', role_name);
        END LOOP;
        GRANT USAGE ON SCHEMA assent TO PUBLIC;
        GRANT SELECT, INSERT ON assent.witness TO PUBLIC;
        EXECUTE format('GRANT UPDATE ON assent.witness TO %I', current_setting('assent.agent'));
    END
    $do$;
    \if :ERROR
        \set witness_has_failed on
        \set witness_problem :LAST_ERROR_MESSAGE
    \endif
    \set ON_ERROR_STOP on
    \set ON_ERROR_ROLLBACK :assent_on_error_rollback
    RESET assent.agent;
\elif :wants_witness
    \set witness_problem 'only the owner of the schema assent may create it'
\endif

-- Transactions can be prepared only if there are enough slots: at least as many as connections that commit at the same
-- time. A change needs a restart. A standby needs at least as many slots as its primary.
SELECT CASE
           WHEN setting::int = 0 THEN
               'max_prepared_transactions is 0. Run ALTER SYSTEM SET max_prepared_transactions = 200; on standbys first. '
               'Then restart the server. Instead of ALTER SYSTEM, use patronictl edit-config under Patroni, '
               'or the parameters of a managed server'
           ELSE 'max_prepared_transactions is ' || setting
       END AS "next"
FROM pg_settings
WHERE name = 'max_prepared_transactions'
UNION ALL
-- Reports the server's keepalive if the role's own values hide it from txadmin doctor. On a Unix socket, the column
-- setting is always 0.
SELECT 'Note: ' || CASE
           WHEN is_hidden THEN 'your own settings hide the server''s keepalive, which frees the rows of a lost program'
           WHEN seconds IS NULL THEN 'the server leaves keepalive to its kernel, so the rows of a lost program '
                                     'may stay locked for two hours'
           ELSE format('the server''s keepalive frees the rows of a lost program after %s s, unless it uses a pooler',
                       seconds)
       END || CASE
           WHEN NOT is_hidden AND seconds <= 20 THEN '. Busy rows also need'
           ELSE '. Set tcp_keepalives_idle = 2, tcp_keepalives_interval = 1, tcp_keepalives_count = 3 and'
       END || ' the kernel''s net.ipv4.tcp_retries2 = 5; "Keepalive" in operations/resources.md has the price'
FROM (SELECT bool_or(source IN ('user', 'database user', 'client', 'session')) AS is_hidden,
             max(n) FILTER (WHERE name ~ 'idle')
                 + max(n) FILTER (WHERE name ~ 'interval') * max(n) FILTER (WHERE name ~ 'count') AS seconds
      FROM (SELECT name, source, nullif(greatest(setting::bigint, reset_val::bigint), 0) AS n
            FROM pg_settings WHERE starts_with(name, 'tcp_keepalives_')) AS each_setting) AS keepalive
WHERE EXISTS (SELECT FROM pg_roles, unnest(rolconfig) AS c WHERE rolname = :'agent' AND starts_with(c, 'tcp_keepalives_'))
UNION ALL
SELECT format('%s may not become %s: what %2$s prepares and leaves behind stays locked. As a superuser, or as a role '
              'with ADMIN OPTION on it: GRANT %2$I TO %1$I', :'agent', rolname)
FROM pg_roles
WHERE rolname IN (SELECT trim(a) FROM unnest(string_to_array(:'applications', ',')) AS a)
  AND NOT pg_has_role(:'agent', oid, CASE WHEN :'membership_options'::boolean THEN 'SET' ELSE 'MEMBER' END)
UNION ALL
SELECT format('%s lacks %s: it sees and ends sessions of the applications above, and of nobody else. That is enough '
              'for branches of these. Otherwise, as a role with ADMIN OPTION on it: GRANT %2$I TO %1$I', :'agent', r)
FROM unnest(ARRAY['pg_read_all_stats', 'pg_signal_backend']) AS r
WHERE NOT pg_has_role(:'agent', r, 'MEMBER')
UNION ALL
SELECT format('%s may not call pg_create_restore_point(), so txadmin restore-point must leave this database out. '
              'To allow that, run this as a superuser with regrant=on', :'agent')
WHERE NOT has_function_privilege(:'agent', 'pg_create_restore_point(text)', 'EXECUTE')
UNION ALL
SELECT 'The agent cannot notice that a failover has lost commits. Run this again as the owner of the schema assent, or '
       'of the database if there is no such schema'
WHERE :'needs_marker'::boolean
  AND NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = to_regnamespace('assent') AND relname = 'marker')
UNION ALL
SELECT CASE WHEN has_table THEN format('Setup left the table assent.witness as it was: %s', :'witness_problem')
            ELSE format('Setup went on without the table assent.witness: %s. So this database cannot notice an old '
                        'image of the coordinators; see "Dumps and publications" in operations/postgresql.md',
                        :'witness_problem') END
FROM (SELECT EXISTS (SELECT FROM pg_class WHERE relnamespace = to_regnamespace('assent') AND relname = 'witness')
             AS has_table) AS witness
WHERE :'witness_has_failed'::boolean OR (:'witness_problem' <> '' AND NOT has_table)
UNION ALL
SELECT 'Only a superuser can let the agent read where a failover cut the log. Without it the agent reports a branch as '
       'a hazard when a standby takes over between its commit and the answer: check the data then'
WHERE NOT :'reads_files'::boolean
  AND NOT EXISTS (SELECT FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
                  WHERE nspname = 'assent' AND proname = 'timeline_history');

RESET client_min_messages;
SELECT set_config('search_path', :'assent_search_path', false) AS assent_search_path
\gset

\if :needs_witness
    \if :witness_has_failed
        DO $$BEGIN RAISE 'witness=on has failed; all other steps are done. Correct the error above, or leave that out'; END$$;
    \endif
\endif
