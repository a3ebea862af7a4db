-- The sample data of txadmin dev and of the Compose file: one account with a balance of 1000.

CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0));
INSERT INTO accounts VALUES (1, 1000);

-- A deposit of exactly 500 takes ten seconds to prepare, so that you can kill a program in the middle of its commit.
CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(10); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER pause AFTER UPDATE ON accounts INITIALLY DEFERRED
    FOR EACH ROW WHEN (NEW.balance - OLD.balance = 500) EXECUTE FUNCTION pause();
