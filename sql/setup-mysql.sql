-- Prepares a MySQL server for Assent: creates the table of receipts and the agent's user, and grants rights. Run it
-- once for each server, as root or as the administrator of a managed server. It needs no SUPER. It is safe to run it
-- again.
--
--   mysql --init-command="SET @applications = 'app, billing', @databases = 'bank'" < setup-mysql.sql
--
-- Variables, all of them text:
--   agent         the agent's user, as in GRANT        [the account of assent_agent, or else assent_agent@localhost]
--   applications  users that prepare branches on their own connections,
--                 as in GRANT, separated by commas                           [none]
--   databases     databases in which applications execute statements
--                 through the agent, separated by commas                     [none]
--   regrant       on: grants the optional rights again, also those that you have revoked. Otherwise the agent gets
--                 CONNECTION_ADMIN and the lock tables of performance_schema only at its account's first run, and
--                 the rights on one of `databases` only while it has none there  [off]
--   witness       on: creates the table assent.witness, with which the
--                 coordinators notice that they started from an old image    [on]
--                 If the server refuses the table, the script does everything else, and fails only if you have set this.
--
-- A new agent's user gets a random password that nobody knows. Set your own with ALTER USER … IDENTIFIED BY, or use
-- auth_socket. An existing user keeps its password.
--
-- Receipts: each branch writes a row as its last statement before XA PREPARE. So everybody can see the row if and only
-- if the branch is committed, which makes it the proof of the branch's outcome. Never delete rows by hand. The agent
-- deletes old ones (its setting receipts), and records its progress in the row with the empty gid. The age of a receipt
-- is measured by the server's own clock. So the server must not run with sysdate-is-now: an application's SET timestamp
-- could then make a receipt look old.
--
-- The agent needs XA_RECOVER_ADMIN to list prepared branches. It needs PROCESS and four tables of performance_schema to
-- read the lock waits from which the leader finds deadlocks, and other tables to recognize a replica. With
-- CONNECTION_ADMIN it cancels the statement of a deadlock's victim, for programs that use the step-wise interface; if
-- you may not grant that, the script goes on without it. XA COMMIT and XA ROLLBACK need no right in MySQL: every user
-- who knows a branch's name can finish it.

/*M! SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'This server is MariaDB. Run setup-mariadb.sql' */;

-- Override the server's settings that would refuse or change these statements.
SET sql_select_limit = 1000000, sql_big_selects = 1, group_concat_max_len = 1000000;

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

-- Prefers an existing account, because a new one for localhost would hide it.
SET @agent = COALESCE(@agent, (
    SELECT CONVERT(CONCAT('assent_agent@`', REPLACE(Host, '`', '``'), '`') USING utf8mb4)
    FROM mysql.user
    WHERE User = 'assent_agent'
    ORDER BY Host IN (SELECT Host FROM mysql.tables_priv WHERE User = 'assent_agent' AND Db = 'assent') DESC,
             Host <> 'localhost', Host
    LIMIT 1), 'assent_agent@localhost');

SET @assent_witness_problem = NULL, @assent_had_witness = EXISTS
    (SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'assent' AND TABLE_NAME = 'witness');

CREATE DATABASE IF NOT EXISTS assent;
CREATE TABLE IF NOT EXISTS assent.receipt (
    gid VARBINARY(64) NOT NULL PRIMARY KEY, -- gtrid and bqual
    thread BIGINT UNSIGNED NOT NULL,        -- the session that wrote it
    at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3),
    KEY (at)
) ENGINE = InnoDB;

-- MySQL has loops and handlers only in stored programs. These two exist while the script runs.
DROP PROCEDURE IF EXISTS assent.setup_execute;
DROP PROCEDURE IF EXISTS assent.setup;

DELIMITER //
-- For txadmin restore-point, which checks that binlog_do_db and binlog_ignore_db keep nothing out of the binary log that
-- a restore needs. The statement got a new name in 8.2. The procedure chooses when it is called, so it survives an upgrade.
CREATE PROCEDURE /*!80029 IF NOT EXISTS */ assent.binlog_status() SQL SECURITY DEFINER
BEGIN
    SET @assent_sql = IF(@@version REGEXP '^8[.][01][.]', 'SHOW MASTER STATUS', 'SHOW BINARY LOG STATUS');
    PREPARE assent_statement FROM @assent_sql;
    EXECUTE assent_statement;
    DEALLOCATE PREPARE assent_statement;
END //

CREATE PROCEDURE assent.setup_execute(statement TEXT CHARACTER SET utf8mb4) SQL SECURITY INVOKER
BEGIN
    SET @assent_sql = statement;
    PREPARE assent_statement FROM @assent_sql;
    SET @assent_sql = NULL;
    EXECUTE assent_statement;
    DEALLOCATE PREPARE assent_statement;
END //

CREATE PROCEDURE assent.setup(agent TEXT CHARACTER SET utf8mb4, applications TEXT CHARACTER SET utf8mb4,
                              rest TEXT CHARACTER SET utf8mb4) SQL SECURITY INVOKER
BEGIN
    DECLARE name TEXT CHARACTER SET utf8mb4;
    DECLARE backslash TEXT CHARACTER SET utf8mb4 DEFAULT CHAR(92);
    DECLARE quoting TEXT CHARACTER SET utf8mb4 DEFAULT CONCAT('[ `"', CHAR(39, 92, 92 USING utf8mb4), ']');
    DECLARE agent_user, agent_host VARBINARY(1024);
    DECLARE grants_all BOOL;
    DECLARE prepared_databases MEDIUMTEXT CHARACTER SET ascii;
    DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END;
    DECLARE EXIT HANDLER FOR 1410 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
        'One of the applications has no account on this server. Create it, then run this script again';

    -- With IF NOT EXISTS and an existing user, MySQL 8.0 writes the password to the binary log in the place of its hash.
    -- The password's beginning satisfies validate_password.
    BEGIN
        DECLARE CONTINUE HANDLER FOR 1396 BEGIN END;
        CALL assent.setup_execute(CONCAT('CREATE USER ', agent, ' IDENTIFIED BY ''AZaz09-+',
                                         TO_BASE64(RANDOM_BYTES(18)), ''''));
    END;

    -- Finds the account that `agent` names, however that is quoted. Only its user's name is case-sensitive.
    SET name = REGEXP_REPLACE(agent, quoting, '');
    SELECT User, Host INTO agent_user, agent_host
    FROM (SELECT User, Host, REGEXP_REPLACE(CONVERT(CONCAT(User, '@', Host) USING utf8mb4), quoting, '') AS account
          FROM mysql.user) AS each_account
    WHERE HEX(LOWER(account)) IN (HEX(LOWER(name)), HEX(LOWER(CONCAT(name, '@%'))))
    ORDER BY HEX(account) IN (HEX(name), HEX(CONCAT(name, '@%'))) DESC
    LIMIT 1;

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
       OR (User, Host) IN (SELECT FROM_USER, FROM_HOST FROM mysql.role_edges
                           WHERE (TO_USER, TO_HOST) = (agent_user, agent_host));
    -- Name the missing right, because the server's error does not.
    BEGIN
        DECLARE EXIT HANDLER FOR 1045, 1227, 1698 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
            'The agent needs XA_RECOVER_ADMIN. Run the setup as a user who has that right and may grant it';
        CALL assent.setup_execute(CONCAT('GRANT XA_RECOVER_ADMIN ON *.* TO ', agent));
    END;
    BEGIN
        DECLARE EXIT HANDLER FOR 1045, 1227, 1698 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
            'The agent needs PROCESS. Run the setup as a user who has that right and may grant it';
        CALL assent.setup_execute(CONCAT('GRANT PROCESS ON *.* TO ', agent));
    END;
    IF grants_all THEN
        BEGIN
            DECLARE CONTINUE HANDLER FOR 1045, 1227, 1698 BEGIN END;
            CALL assent.setup_execute(CONCAT('GRANT CONNECTION_ADMIN ON *.* TO ', agent));
        END;
        CALL assent.setup_execute(CONCAT('GRANT SELECT ON performance_schema.data_lock_waits TO ', agent));
        CALL assent.setup_execute(CONCAT('GRANT SELECT ON performance_schema.data_locks TO ', agent));
        CALL assent.setup_execute(CONCAT('GRANT SELECT ON performance_schema.metadata_locks TO ', agent));
        CALL assent.setup_execute(CONCAT('GRANT SELECT ON performance_schema.threads TO ', agent));
    END IF;
    WHILE rest <> '' DO
        SET name = TRIM(SUBSTRING_INDEX(rest, ',', 1));
        -- txadmin setup sets @databases_are_known if it has prepared them before.
        IF grants_all OR (@databases_are_known IS NOT TRUE AND
            NOT FIND_IN_SET(CONVERT(HEX(REPLACE(name, backslash, '')) USING ascii), prepared_databases))
        THEN
            -- GRANT takes a database's name as a pattern, unless partial_revokes is on.
            IF NOT @@partial_revokes THEN
                SET name = REPLACE(name, backslash, CONCAT(backslash, backslash));
                SET name = REPLACE(REPLACE(name, '_', CONCAT(backslash, '_')), '%', CONCAT(backslash, '%'));
            END IF;
            CALL assent.setup_execute(CONCAT('GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE ON `',
                                             REPLACE(name, '`', '``'), '`.* TO ', agent));
        END IF;
        SET rest = IF(LOCATE(',', rest) = 0, '', SUBSTRING(rest, LOCATE(',', rest) + 1));
    END WHILE;
    CALL assent.setup_execute(CONCAT('GRANT SELECT ON performance_schema.replication_connection_configuration TO ',
                                     agent));
    CALL assent.setup_execute(CONCAT('GRANT SELECT ON performance_schema.replication_applier_global_filters TO ',
                                     agent));
    -- This follows the optional rights, so that a run that has failed before does not count.
    CALL assent.setup_execute(CONCAT('GRANT SELECT, INSERT, UPDATE, DELETE ON assent.receipt TO ', agent));
    CALL assent.setup_execute(CONCAT('GRANT EXECUTE ON PROCEDURE assent.binlog_status TO ', agent));
    IF applications <> '' THEN
        CALL assent.setup_execute(CONCAT('GRANT SELECT, INSERT ON assent.receipt TO ', applications));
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
            CALL assent.setup_execute(CONCAT('GRANT SELECT, INSERT, UPDATE ON assent.witness TO ', agent));
        END;
    END IF;
END //
DELIMITER ;

CALL assent.setup(@agent, @applications, @databases);
DROP PROCEDURE assent.setup;
DROP PROCEDURE assent.setup_execute;

SELECT IF(@assent_had_witness, CONCAT('Setup left the table assent.witness as it was: ', @assent_witness_problem),
          CONCAT('Setup went on without the table assent.witness: ', @assent_witness_problem, '. So this server cannot ',
                 'notice an old image of the coordinators; see "The witness count" in operations/recover.md')) AS note
FROM DUAL
WHERE @assent_witness_problem IS NOT NULL;

-- Without xa_detach_on_prepare, which came with 8.0.29, XA COMMIT can answer OK and commit nothing. Prepared branches
-- survive a crash only if every commit is forced to disk, and with a binary log only from 8.0.30 on.
SET @assent_detaches = NULL /*!80029 , @assent_detaches = @@global.xa_detach_on_prepare */;
SELECT CASE
           WHEN @assent_detaches IS NULL OR (@@log_bin /*!80030 AND FALSE */) THEN 'upgrade to MySQL 8.0.30 or later'
           WHEN NOT @assent_detaches THEN 'set xa_detach_on_prepare = ON'
           WHEN @@innodb_flush_log_at_trx_commit <> 1 THEN 'set innodb_flush_log_at_trx_commit = 1'
           WHEN @@log_bin AND @@sync_binlog <> 1 THEN 'set sync_binlog = 1'
           WHEN NOT @@performance_schema THEN 'set performance_schema = ON'
           ELSE 'ready'
       END AS next;
