-- Prepares a MariaDB server for Assent: creates the table of receipts and the agent's user, and grants rights. Run it
-- as root, once for each server. It is safe to run it again.
--
--   mariadb --init-command="SET @applications = 'app, billing', @databases = 'bank'" < setup-mariadb.sql
--
-- Variables, all of them text:
--   agent         the agent's user, as in GRANT        [the account of assent_agent, or else assent_agent@localhost]
--   applications  users that prepare branches on their own connections,
--                 as in GRANT, separated by commas                           [none]
--   databases     databases in which applications execute statements
--                 through the agent, separated by commas                     [none]
--   regrant       on: grants the optional rights again, also those that you have revoked. Otherwise the agent gets
--                 CONNECTION ADMIN and the tables of performance_schema only at its account's first run, and
--                 the rights on one of `databases` only while it has none there  [off]
--   witness       on: creates the table assent.witness, with which the
--                 coordinators notice that they started from an old image    [on]
--                 If the server refuses the table, the script does everything else, and fails only if you have set this.
--
-- A new agent's user cannot log in. Give it a password with ALTER USER … IDENTIFIED BY, or use unix_socket. If the
-- server validates passwords, create the user yourself first. An existing user keeps its password. The script drops a
-- second account of the agent that needs no password, unless a session uses it.
--
-- Receipts: each branch writes a row as its last statement before XA PREPARE. So everybody can see the row if and only
-- if the branch is committed, which makes it the proof of the branch's outcome. Never delete rows by hand. The agent
-- deletes old ones (its setting receipts), and records its progress in the row with the empty gid. The age of a receipt
-- is measured by the server's own clock. So the server must not run with sysdate-is-now: an application's SET timestamp
-- could then make a receipt look old.
--
-- The agent needs PROCESS to see whether the session that prepared a branch is gone, and to read the lock waits from
-- which the leader finds deadlocks. With CONNECTION ADMIN it cancels the statement of a deadlock's victim, for programs
-- that use the step-wise interface; if you may not grant that, the script goes on without it. XA RECOVER, XA COMMIT and
-- XA ROLLBACK need no right in MariaDB: every user who can log in can list and finish any branch.

/*!80000 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'This server is MySQL. Run setup-mysql.sql' */;

-- Override the server's settings that would refuse or change these statements.
SET sql_select_limit = 1000000, sql_big_selects = 1, group_concat_max_len = 1000000;
SET sql_mode = REGEXP_REPLACE(@@sql_mode, 'ORACLE|EMPTY_STRING_IS_NULL', 'NO_ENGINE_SUBSTITUTION');
-- Otherwise GRANT would create a missing user, without a password.
SET sql_mode = CONCAT(@@sql_mode, ',NO_AUTO_CREATE_USER');

SET @applications = COALESCE(@applications, '');
SET @databases = COALESCE(@databases, '');

-- Without a locale, as under cron or in a container, the client declares its input as Latin-1. GRANT would accept a
-- garbled database name. So such input is taken as UTF-8 if its bytes are valid UTF-8.
SET NAMES utf8mb4;
SET @assent_typed = @agent, @assent_utf8 = CONVERT(CAST(@agent AS BINARY) USING utf8mb4);
SET @agent = IF(CHARSET(@assent_typed) = 'latin1' AND HEX(@assent_utf8) = HEX(@assent_typed),
                @assent_utf8, CONVERT(@assent_typed USING utf8mb4));
SET @assent_typed = @applications, @assent_utf8 = CONVERT(CAST(@applications AS BINARY) USING utf8mb4);
SET @applications = IF(CHARSET(@assent_typed) = 'latin1' AND HEX(@assent_utf8) = HEX(@assent_typed),
                       @assent_utf8, CONVERT(@assent_typed USING utf8mb4));
SET @assent_typed = @databases, @assent_utf8 = CONVERT(CAST(@databases AS BINARY) USING utf8mb4);
SET @databases = IF(CHARSET(@assent_typed) = 'latin1' AND HEX(@assent_utf8) = HEX(@assent_typed),
                    @assent_utf8, CONVERT(@assent_typed USING utf8mb4));

SET @assent_witness_problem = NULL, @assent_had_witness = EXISTS
    (SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'assent' AND TABLE_NAME = 'witness');

CREATE DATABASE IF NOT EXISTS assent;
CREATE TABLE IF NOT EXISTS assent.receipt (
    gid VARBINARY(64) NOT NULL PRIMARY KEY, -- gtrid and bqual
    thread BIGINT UNSIGNED NOT NULL,        -- the session that wrote it
    at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3),
    KEY (at)
) ENGINE = InnoDB;

-- For txadmin restore-point, which checks that binlog_do_db and binlog_ignore_db keep nothing out of the binary log that
-- a restore needs. The agent does not get the privilege BINLOG MONITOR itself, with which it could read the whole log.
CREATE PROCEDURE IF NOT EXISTS assent.binlog_status() SQL SECURITY DEFINER SHOW MASTER STATUS;

DELIMITER //
-- A plain SELECT can write only through a stored function, and nobody can drop that function until the branch ends. So
-- if this procedure succeeds, a branch of such statements has written nothing. MariaDB's own functions in sys write no
-- data. The first condition holds for every row, and lets the server skip the procedures in the index.
CREATE PROCEDURE IF NOT EXISTS assent.prove_no_function() READS SQL DATA SQL SECURITY DEFINER
BEGIN
    -- The server refuses the savepoint if the application itself has read an Aria table.
    DECLARE CONTINUE HANDLER FOR 1178, 1305 BEGIN END;
    SAVEPOINT assent_proof;
    IF EXISTS (SELECT 1 FROM mysql.proc FORCE INDEX (PRIMARY)
               WHERE db > _utf8mb3 X'00' AND type <> 'PROCEDURE' AND (db <> 'sys' OR definer <> 'mariadb.sys@localhost'))
    THEN
        -- The branch may have written, so take the table's engine, Aria, out of it again. Otherwise the server would
        -- not commit the branch in step with its binary log.
        ROLLBACK TO SAVEPOINT assent_proof;
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'This server has a stored function';
    END IF;
END //

BEGIN NOT ATOMIC
    DECLARE rest TEXT CHARACTER SET utf8mb4 DEFAULT @databases;
    DECLARE name TEXT CHARACTER SET utf8mb4;
    DECLARE backslash TEXT CHARACTER SET utf8mb4 DEFAULT CHAR(92);
    DECLARE quoting TEXT CHARACTER SET utf8mb4 DEFAULT CONCAT('[ `"', CHAR(39, 92, 92 USING utf8mb4), ']');
    DECLARE agent_user, agent_host VARBINARY(1024);
    DECLARE grants_all BOOL;
    DECLARE prepared_databases MEDIUMTEXT CHARACTER SET ascii;
    DECLARE is_agents, is_agent_safe BOOL DEFAULT FALSE;
    -- The accounts that suit the agent best come first. An account is open if it needs no password or certificate.
    DECLARE accounts CURSOR FOR
        SELECT User, Host, CONCAT('`', REPLACE(User, '`', '``'), '`@`', REPLACE(Host, '`', '``'), '`') AS account,
               COALESCE(JSON_VALUE(Priv, '$.plugin'), '') IN ('', 'mysql_native_password')
                   AND COALESCE(JSON_VALUE(Priv, '$.authentication_string'), '') = ''
                   AND COALESCE(JSON_VALUE(Priv, '$.ssl_type'), 0) < 2 AS is_open,
               (User, Host) IN (SELECT User, Host FROM mysql.tables_priv WHERE Db = 'assent' AND Table_name = 'receipt'
                                AND FIND_IN_SET('Delete', Table_priv)) AS is_prepared
        FROM mysql.global_priv
        WHERE Host <> ''
        ORDER BY is_open, JSON_VALUE(Priv, '$.authentication_string') <=> 'invalid', is_prepared DESC,
                 Host <> 'localhost', Host;
    DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END;

    -- Prefers an existing account, because a new one for localhost would hide it.
    FOR a IN accounts DO
        SET @agent = COALESCE(@agent, IF(a.User = 'assent_agent', a.account, NULL));
    END FOR;
    SET @agent = COALESCE(@agent, 'assent_agent@localhost');
    -- Finds the account that @agent names, however that is quoted. Only its user's name is case-sensitive.
    SET name = REGEXP_REPLACE(@agent, quoting, '');
    SELECT User, Host INTO agent_user, agent_host
    FROM (SELECT User, Host, REGEXP_REPLACE(CONVERT(CONCAT(User, '@', Host) USING utf8mb4), quoting, '') AS account
          FROM mysql.global_priv) AS each_account
    WHERE HEX(LOWER(account)) IN (HEX(LOWER(name)), HEX(LOWER(CONCAT(name, '@%'))))
    ORDER BY HEX(account) IN (HEX(name), HEX(CONCAT(name, '@%'))) DESC
    LIMIT 1;
    FOR a IN accounts DO
        SET is_agent_safe = is_agent_safe OR ((a.User, a.Host) <=> (agent_user, agent_host) AND NOT a.is_open);
    END FOR;

    -- Drops the agent's open accounts, but only if it had a safe one before this run. Otherwise it may depend on them.
    -- A lock would not do, because the locked account would still hide the safe one.
    SET @assent_dropped = NULL, @assent_open = NULL;
    FOR a IN accounts DO
        SET is_agents = (a.User, a.Host) <=> (agent_user, agent_host) OR a.is_prepared AND (
            a.User = COALESCE(agent_user, CAST(SUBSTRING_INDEX(name, '@', 1) AS BINARY))
            OR (a.User, a.Host) = ('assent_agent', 'localhost') AND LOCATE('assent_agent_', name) <> 1);
        IF a.is_open AND is_agents AND is_agent_safe AND NOT EXISTS (
            SELECT 1
            FROM (SELECT CAST(USER AS BINARY) AS who, CAST(REGEXP_REPLACE(HOST, ':[0-9]+$', '') AS BINARY) AS origin
                  FROM information_schema.PROCESSLIST) AS sessions
            WHERE who = a.User AND origin LIKE a.Host AND (who, origin) <> (agent_user, agent_host))
        THEN
            EXECUTE IMMEDIATE CONCAT('DROP USER ', a.account);
            SET @assent_dropped = CONCAT_WS(', ', @assent_dropped, a.account);
        ELSEIF a.is_open AND is_agents THEN
            SET @assent_open = CONCAT_WS(', ', @assent_open, a.account);
        END IF;
    END FOR;

    -- No password matches this hash.
    IF agent_user IS NULL THEN
        BEGIN
            DECLARE EXIT HANDLER FOR 1290, 1819 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
                'This server validates passwords. Create the agent''s user with a password, then run this script again';
            EXECUTE IMMEDIATE CONCAT('CREATE USER IF NOT EXISTS ', @agent,
                                     ' IDENTIFIED VIA mysql_native_password USING ''invalid''');
        END;
    END IF;

    -- Recognizes an earlier run by the right to delete receipts, which the account or one of its roles has. The names
    -- of the databases in which they have any right are hexadecimal, and without the backslashes of patterns.
    SELECT COALESCE(LOWER(@regrant) = 'on', FALSE) OR NOT COALESCE(MAX(deletes_receipts), FALSE),
           COALESCE(GROUP_CONCAT(DISTINCT HEX(REPLACE(Db, CHAR(92 USING utf8mb4), ''))), '')
    INTO grants_all, prepared_databases
    FROM (SELECT User, Host, Db, FALSE AS deletes_receipts FROM mysql.db
          UNION ALL SELECT User, Host, Db, FALSE FROM mysql.procs_priv
          UNION ALL SELECT User, Host, Db,
                           Db = 'assent' AND Table_name = 'receipt' AND FIND_IN_SET('Delete', Table_priv)
                    FROM mysql.tables_priv) AS rights
    WHERE (User, Host) = (agent_user, agent_host)
       OR (User, Host) IN (SELECT Role, '' FROM mysql.roles_mapping WHERE (User, Host) = (agent_user, agent_host));
    BEGIN
        DECLARE EXIT HANDLER FOR 1045, 1227, 1698 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
            'The agent needs PROCESS. Run the setup as a user who has that right and may grant it';
        EXECUTE IMMEDIATE CONCAT('GRANT PROCESS ON *.* TO ', @agent);
    END;
    -- The two tables show who waits for a metadata lock, if performance_schema is on.
    IF grants_all THEN
        BEGIN
            DECLARE CONTINUE HANDLER FOR 1044, 1045, 1142, 1146, 1227, 1698 BEGIN END;
            EXECUTE IMMEDIATE CONCAT('GRANT CONNECTION ADMIN ON *.* TO ', @agent);
            EXECUTE IMMEDIATE CONCAT('GRANT SELECT ON performance_schema.metadata_locks TO ', @agent);
            EXECUTE IMMEDIATE CONCAT('GRANT SELECT ON performance_schema.threads TO ', @agent);
        END;
    END IF;
    WHILE rest <> '' DO
        SET name = TRIM(SUBSTRING_INDEX(rest, ',', 1));
        -- txadmin setup sets @databases_are_known if it has prepared them before.
        IF grants_all OR (@databases_are_known IS NOT TRUE AND
            NOT FIND_IN_SET(CONVERT(HEX(REPLACE(name, backslash, '')) USING ascii), prepared_databases))
        THEN
            -- GRANT takes a database's name as a pattern.
            SET name = REPLACE(REPLACE(name, '`', '``'), backslash, REPEAT(backslash, 2));
            SET name = REPLACE(REPLACE(name, '_', CONCAT(backslash, '_')), '%', CONCAT(backslash, '%'));
            EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE, CREATE TEMPORARY TABLES ON `',
                                     name, '`.* TO ', @agent);
        END IF;
        SET rest = IF(LOCATE(',', rest) = 0, '', SUBSTRING(rest, LOCATE(',', rest) + 1));
    END WHILE;
    -- This follows the optional rights, so that a run that has failed before does not count.
    EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT, UPDATE, DELETE ON assent.receipt TO ', @agent);
    EXECUTE IMMEDIATE CONCAT('GRANT EXECUTE ON PROCEDURE assent.binlog_status TO ', @agent);
    IF @applications <> '' THEN
        BEGIN
            DECLARE advice TEXT CHARACTER SET utf8mb4 DEFAULT CONCAT(
                'One of the applications has no account on this server: ', LEFT(@applications, 300),
                '. Create it, or name it with its host, and run this again');
            DECLARE EXIT HANDLER FOR 1133 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = advice;
            EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT ON assent.receipt TO ', @applications);
            EXECUTE IMMEDIATE CONCAT('GRANT EXECUTE ON PROCEDURE assent.prove_no_function TO ', @applications);
        END;
    END IF;
    -- This comes last, so that a refusal stops nothing else. DDL cannot be rolled back, so the handler drops a new table.
    IF COALESCE(LOWER(@witness) = 'on', TRUE) THEN
        BEGIN
            DECLARE EXIT HANDLER FOR SQLEXCEPTION
            BEGIN
                GET DIAGNOSTICS CONDITION 1 @assent_witness_problem = MESSAGE_TEXT;
                IF NOT @assent_had_witness THEN
                    BEGIN
                        DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
                        DROP TABLE IF EXISTS assent.witness;
                    END;
                END IF;
                IF @witness IS NOT NULL THEN
                    RESIGNAL;
                END IF;
            END;
            CREATE TABLE IF NOT EXISTS assent.witness (
                log BIGINT NOT NULL,
                resource VARBINARY(64) NOT NULL,
                count BIGINT NOT NULL,
                seal BIGINT NOT NULL,
                PRIMARY KEY (log, resource)
            ) ENGINE = InnoDB;
            EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT, UPDATE ON assent.witness TO ', @agent);
        END;
    END IF;
END //
DELIMITER ;

SELECT IF(@assent_had_witness, CONCAT('Setup left the table assent.witness as it was: ', @assent_witness_problem),
          CONCAT('Setup went on without the table assent.witness: ', @assent_witness_problem, '. So this server cannot ',
                 'notice an old image of the coordinators; see "The witness count" in operations/recover.md')) AS note
FROM DUAL
WHERE @assent_witness_problem IS NOT NULL;

SELECT CONCAT('Setup has dropped ', @assent_dropped, ', which needed no password. The agent''s account is ', @agent)
       AS note
FROM DUAL
WHERE @assent_dropped IS NOT NULL;

-- Prepared branches survive a crash only if every commit is forced to disk.
SELECT CASE
           WHEN @@innodb_flush_log_at_trx_commit NOT IN (1, 3) THEN 'set innodb_flush_log_at_trx_commit = 1'
           WHEN @@log_bin AND @@sync_binlog <> 1 THEN 'set sync_binlog = 1'
           WHEN @assent_open IS NOT NULL THEN CONCAT('set a password for ', @assent_open)
           ELSE 'ready'
       END AS next;
