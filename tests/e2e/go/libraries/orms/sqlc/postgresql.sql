-- name: Insert :exec
INSERT INTO accounts (id, balance) VALUES ($1, 0);

-- name: Add :exec
UPDATE accounts SET balance = balance + 1 WHERE id = $1;

-- name: Balance :one
SELECT balance FROM accounts WHERE id = $1;

-- name: Save :exec
INSERT INTO marks (program, mark) VALUES ($1, $2);
