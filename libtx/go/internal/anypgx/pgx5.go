//go:build pgx5

package anypgx

import (
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"assent/assentpgx"
)

type (
	Batch          = pgx.Batch
	BatchResults   = pgx.BatchResults
	CommandTag     = pgconn.CommandTag
	Conn           = assentpgx.Conn
	CopyFromSource = pgx.CopyFromSource
	Identifier     = pgx.Identifier
	PgError        = pgconn.PgError
	Pool           = pgxpool.Pool
	Row            = pgx.Row
	Rows           = pgx.Rows
)

var (
	Connect          = assentpgx.Connect
	CopyFromRows     = pgx.CopyFromRows
	ErrNoRows        = pgx.ErrNoRows
	GetDefaultDriver = stdlib.GetDefaultDriver
	NewPool          = pgxpool.New
)
