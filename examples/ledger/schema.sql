-- Run this on each shard.

-- A customer's first shard is the id modulo the number of shards. After a move, the old row stays, and names the next shard.
CREATE TABLE customers (
    id bigint PRIMARY KEY,
    balance bigint NOT NULL CHECK (balance >= 0),
    moved_to int,
    CHECK (moved_to IS NULL OR balance = 0)
);

-- A payment's shard is its id modulo the number of shards. It never moves, so every duplicate meets this row.
CREATE TABLE payments (
    id bigint PRIMARY KEY,
    payer bigint NOT NULL,
    payee bigint NOT NULL,
    amount bigint NOT NULL CHECK (amount > 0)
);
