package main

import (
	"context"
	"database/sql"
	"os"

	"assent"
	"assent/assentpgx"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
)

const maxClients = 40 // Four drivers share the 200 connections of each PostgreSQL server with the agent.

var ctx = context.Background()

// conn and pool hide the difference between database/sql and pgx's own interface.
type conn interface {
	exec(text string, args ...any)
	readNumber(text string, args ...any) int
	readRows(text string)
}

type pool interface {
	enlist(t *assent.Tx, resource string) conn
	acquire() (c conn, release func())
	// transact runs work in the driver's own transaction.
	transact(isReadOnly bool, work func(c conn, account int), account int)
}

type sqlConn struct {
	ctx context.Context
	on  interface {
		ExecContext(context.Context, string, ...any) (sql.Result, error)
		QueryContext(context.Context, string, ...any) (*sql.Rows, error)
		QueryRowContext(context.Context, string, ...any) *sql.Row
	}
}

func (c sqlConn) exec(text string, args ...any) { must(c.on.ExecContext(c.ctx, text, args...)) }

func (c sqlConn) readNumber(text string, args ...any) (n int) {
	check(c.on.QueryRowContext(c.ctx, text, args...).Scan(&n))
	return n
}

func (c sqlConn) readRows(text string) { drain(must(c.on.QueryContext(c.ctx, text))) }

// drain reads all rows, which also closes them.
func drain(rows interface {
	Next() bool
	Err() error
}) {
	for rows.Next() {
	}
	check(rows.Err())
}

type sqlPool struct{ *sql.DB }

func (p sqlPool) enlist(t *assent.Tx, resource string) conn {
	return sqlConn{ctx, must(t.Conn(ctx, resource, p.DB))}
}

func (p sqlPool) acquire() (conn, func()) {
	c := must(p.Conn(ctx))
	return sqlConn{ctx, c}, func() { check(c.Close()) }
}

func (p sqlPool) transact(isReadOnly bool, work func(conn, int), account int) {
	tx := must(p.BeginTx(ctx, &sql.TxOptions{ReadOnly: isReadOnly}))
	work(sqlConn{ctx, tx}, account)
	check(tx.Commit())
}

type pgxConn struct {
	on interface {
		Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
		Query(context.Context, string, ...any) (pgx.Rows, error)
		QueryRow(context.Context, string, ...any) pgx.Row
	}
}

func (c pgxConn) exec(text string, args ...any) { must(c.on.Exec(ctx, text, args...)) }

func (c pgxConn) readNumber(text string, args ...any) (n int) {
	check(c.on.QueryRow(ctx, text, args...).Scan(&n))
	return n
}

// readRows prepares no statement, because a script's values are in its texts.
func (c pgxConn) readRows(text string) { drain(must(c.on.Query(ctx, text, pgx.QueryExecModeExec))) }

type pgxPool struct{ *pgxpool.Pool }

func (p pgxPool) enlist(t *assent.Tx, resource string) conn {
	return pgxConn{must(assentpgx.Connect(ctx, t, resource, p.Pool))}
}

func (p pgxPool) acquire() (conn, func()) {
	c := must(p.Acquire(ctx))
	return pgxConn{c}, c.Release
}

func (p pgxPool) transact(isReadOnly bool, work func(conn, int), account int) {
	var options pgx.TxOptions
	if isReadOnly {
		options.AccessMode = pgx.ReadOnly
	}
	tx := must(p.BeginTx(ctx, options))
	work(pgxConn{tx}, account)
	check(tx.Commit(ctx))
}

// bank is a server, as one driver sees it. Assent and the hand-written code use the same pools and statements.
type bank struct {
	dialect
	driver, resource string
	pool             pool
	db, handle       *sql.DB // nil with pgxpool
}

var openedBanks = map[[2]string]*bank{}

func openBank(driver, resource string) *bank {
	key := [2]string{driver, resource}
	if openedBanks[key] != nil {
		return openedBanks[key]
	}
	port := os.Getenv("BENCH_PORT_" + resource)
	b := &bank{dialect: postgresql, driver: driver, resource: resource}
	address := "host=127.0.0.1 user=app dbname=bank sslmode=disable port=" + port
	if driver == "mysql" {
		b.dialect, address = mariadb, "app@tcp(127.0.0.1:"+port+")/bank"
	}
	if driver == "pgxpool" || driver == "pgxpool_hook" {
		config := must(pgxpool.ParseConfig(address))
		config.MaxConns = maxClients
		if driver == "pgxpool_hook" {
			config.PrepareConn = chooseTenant
		}
		b.pool = pgxPool{must(pgxpool.NewWithConfig(ctx, config))}
	} else {
		b.db = must(sql.Open(map[string]string{"pgx": "pgx", "pq": "postgres", "mysql": "mysql"}[driver], address))
		b.db.SetMaxIdleConns(maxClients)
		b.pool, b.handle = sqlPool{b.db}, assent.Open(resource, b.db)
	}
	openedBanks[key] = b
	return b
}
