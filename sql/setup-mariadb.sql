-- Prepares a MariaDB server for Assent: creates the table of receipts and the agent's user, and grants rights. Run it
-- as root, once for each server. It is safe to run it again.
--
--   mariadb --init-command="SET @applications = 'app, billing', @databases = 'bank'" < setup-mariadb.sql
--
-- Variables, all of them text:
--   agent         the agent's user, as in GRANT                              [assent_agent@localhost]
--   applications  users that prepare branches on their own connections,
--                 as in GRANT, separated by commas                           [none]
--   databases     databases in which applications execute statements
--                 through the agent, separated by commas                     [none]
--   witness       on: creates the table assent.witness, with which the
--                 coordinators notice that they started from an old image    [on if the server has no receipts yet]
--                 If the server refuses the table, the script does everything else, and fails only if you have set this.
--
-- The agent's user is created without a password. Give it one with ALTER USER … IDENTIFIED BY, or use unix_socket.
-- If the server validates passwords, create the user yourself first.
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
SET sql_select_limit = 1000000, sql_big_selects = 1;
SET sql_mode = REGEXP_REPLACE(@@sql_mode, 'ORACLE|EMPTY_STRING_IS_NULL', 'NO_ENGINE_SUBSTITUTION');

SET @agent = COALESCE(@agent, 'assent_agent@localhost');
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

-- A server that has no receipts yet is a new installation. txadmin setup knows better, and sets @new_installation.
SET @assent_witness = COALESCE(LOWER(@witness) = 'on', LOWER(@new_installation) = 'on', NOT EXISTS
    (SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'assent' AND TABLE_NAME = 'receipt'));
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
BEGIN NOT ATOMIC
    DECLARE rest TEXT CHARACTER SET utf8mb4 DEFAULT @databases;
    DECLARE name TEXT CHARACTER SET utf8mb4;
    DECLARE backslash TEXT CHARACTER SET utf8mb4 DEFAULT CHAR(92);
    DECLARE EXIT HANDLER FOR 1819 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
        'This server validates passwords. Create the agent''s user with a password, then run this script again';
    EXECUTE IMMEDIATE CONCAT('CREATE USER IF NOT EXISTS ', @agent);
    BEGIN
        DECLARE EXIT HANDLER FOR 1045, 1227, 1698 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
            'The agent needs PROCESS. Run the setup as a user who has that right and may grant it';
        EXECUTE IMMEDIATE CONCAT('GRANT PROCESS ON *.* TO ', @agent);
    END;
    BEGIN
        DECLARE CONTINUE HANDLER FOR 1045, 1227, 1698 BEGIN END;
        EXECUTE IMMEDIATE CONCAT('GRANT CONNECTION ADMIN ON *.* TO ', @agent);
    END;
    -- These show who waits for a metadata lock, if performance_schema is on. The agent also works without them.
    BEGIN
        DECLARE CONTINUE HANDLER FOR 1044, 1142, 1146 BEGIN END;
        EXECUTE IMMEDIATE CONCAT('GRANT SELECT ON performance_schema.metadata_locks TO ', @agent);
        EXECUTE IMMEDIATE CONCAT('GRANT SELECT ON performance_schema.threads TO ', @agent);
    END;
    EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT, UPDATE, DELETE ON assent.receipt TO ', @agent);
    EXECUTE IMMEDIATE CONCAT('GRANT EXECUTE ON PROCEDURE assent.binlog_status TO ', @agent);
    IF @applications <> '' THEN
        EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT ON assent.receipt TO ', @applications);
    END IF;
    WHILE rest <> '' DO
        -- GRANT takes a database's name as a pattern.
        SET name = REPLACE(REPLACE(TRIM(SUBSTRING_INDEX(rest, ',', 1)), '`', '``'), backslash, REPEAT(backslash, 2));
        SET name = REPLACE(REPLACE(name, '_', CONCAT(backslash, '_')), '%', CONCAT(backslash, '%'));
        EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE, CREATE TEMPORARY TABLES ON `', name,
                                 '`.* TO ', @agent);
        SET rest = IF(LOCATE(',', rest) = 0, '', SUBSTRING(rest, LOCATE(',', rest) + 1));
    END WHILE;
    -- This comes last, so that a refusal stops nothing else. DDL cannot be rolled back, so the handler drops a new table.
    IF @assent_witness THEN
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
                 'notice an old image of the coordinators; see operations/backup.md')) AS note
FROM DUAL
WHERE @assent_witness_problem IS NOT NULL;

-- Prepared branches survive a crash only if every commit is forced to disk.
SELECT CASE
           WHEN @@innodb_flush_log_at_trx_commit NOT IN (1, 3) THEN 'set innodb_flush_log_at_trx_commit = 1'
           WHEN @@log_bin AND @@sync_binlog <> 1 THEN 'set sync_binlog = 1'
           ELSE 'ready'
       END AS next;
