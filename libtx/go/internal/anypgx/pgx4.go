//go:build pgx4

package anypgx

import (
	"database/sql"
	"database/sql/driver"

	"github.com/jackc/pgconn"
	"github.com/jackc/pgx/v4"
	"github.com/jackc/pgx/v4/pgxpool"
	"github.com/jackc/pgx/v4/stdlib"

	"assent/assentpgx4"
)

type (
	Batch          = pgx.Batch
	BatchResults   = pgx.BatchResults
	CommandTag     = pgconn.CommandTag
	Conn           = assentpgx4.Conn
	CopyFromSource = pgx.CopyFromSource
	Identifier     = pgx.Identifier
	PgError        = pgconn.PgError
	Pool           = pgxpool.Pool
	RawConn        = pgx.Conn
	Row            = pgx.Row
	Rows           = pgx.Rows
)

var (
	Connect           = assentpgx4.Connect
	CopyFromRows      = pgx.CopyFromRows
	ErrNoRows         = pgx.ErrNoRows
	GetDefaultDriver  = stdlib.GetDefaultDriver
	NewPoolWithConfig = pgxpool.ConnectConfig
	ParseConfig       = pgxpool.ParseConfig
	NewPool           = pgxpool.Connect
)

func OpenDB(source string) (*sql.DB, error) { return sql.Open("pgx", source) }

// NewHearingConnector passes the server's notices to hear.
func NewHearingConnector(source string, hear func(string)) (driver.Connector, error) {
	config, err := pgx.ParseConfig(source)
	if err != nil {
		return nil, err
	}
	config.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) { hear(notice.Message) }
	return stdlib.GetDefaultDriver().(driver.DriverContext).OpenConnector(stdlib.RegisterConnConfig(config))
}
