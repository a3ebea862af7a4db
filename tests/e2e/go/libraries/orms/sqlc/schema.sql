CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL);
CREATE TABLE marks (program bigint NOT NULL, mark varchar(40) NOT NULL);
