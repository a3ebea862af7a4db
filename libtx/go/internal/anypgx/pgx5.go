//go:build !pgx4

// Package anypgx lets the same tests use pgx 5 or, with the tag pgx4, pgx 4.
package anypgx

import (
	"context"
	"database/sql"
	"database/sql/driver"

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
	RawConn        = pgx.Conn
	Row            = pgx.Row
	Rows           = pgx.Rows
)

var (
	Connect           = assentpgx.Connect
	CopyFromRows      = pgx.CopyFromRows
	ErrNoRows         = pgx.ErrNoRows
	GetDefaultDriver  = stdlib.GetDefaultDriver
	NewPoolWithConfig = pgxpool.NewWithConfig
	ParseConfig       = pgxpool.ParseConfig
)

// NewPool turns off the ping of an idle connection. The pool would otherwise replace one that a scenario has cut, but
// only on a slow machine.
func NewPool(ctx context.Context, source string) (*Pool, error) {
	config, err := pgxpool.ParseConfig(source)
	if err != nil {
		return nil, err
	}
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	return pgxpool.NewWithConfig(ctx, config)
}

// OpenDB does the same for database/sql.
func OpenDB(source string) (*sql.DB, error) {
	config, err := pgx.ParseConfig(source)
	if err != nil {
		return nil, err
	}
	never := func(context.Context, stdlib.ShouldPingParams) bool { return false }
	return stdlib.OpenDB(*config, stdlib.OptionShouldPing(never)), nil
}

// NewHearingConnector passes the server's notices to hear.
func NewHearingConnector(source string, hear func(string)) (driver.Connector, error) {
	config, err := pgx.ParseConfig(source)
	if err != nil {
		return nil, err
	}
	config.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) { hear(notice.Message) }
	return stdlib.GetConnector(*config), nil
}
