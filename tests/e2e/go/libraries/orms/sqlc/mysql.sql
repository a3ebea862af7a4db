-- name: Insert :exec
INSERT INTO accounts (id, balance) VALUES (?, 0);

-- name: Add :exec
UPDATE accounts SET balance = balance + 1 WHERE id = ?;

-- name: Balance :one
SELECT balance FROM accounts WHERE id = ?;

-- name: Save :exec
INSERT INTO marks (program, mark) VALUES (?, ?);
