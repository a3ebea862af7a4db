package main

import (
	"context"
	"database/sql"
	"fmt"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"

	"assent"
	"assent/internal/anypgx"
)

func init() {
	const postgreSQL = "postgres://app@127.0.0.1:%s/bank?sslmode=disable"
	drivers["pgx"] = openSQL(anypgx.OpenDB, postgreSQL)
	drivers["pq"] = openSQL(byName("postgres"), postgreSQL)
	drivers["mysql"] = openSQL(byName("mysql"), "app@tcp(127.0.0.1:%s)/bank")
}

type opener func(source string) (*sql.DB, error)

func byName(driver string) opener {
	return func(source string) (*sql.DB, error) { return sql.Open(driver, source) }
}

func openSQL(open opener, format string) func(port string) (pool, error) {
	return func(port string) (pool, error) {
		db, err := open(fmt.Sprintf(format, port))
		if err != nil {
			return nil, err
		}
		return sqlPool{db}, db.Ping()
	}
}

type sqlPool struct{ db *sql.DB }

func (p sqlPool) close() { p.db.Close() }

func (p sqlPool) enlist(ctx context.Context, t *assent.Tx, resource string) (execute, error) {
	conn, err := t.Conn(ctx, resource, p.db)
	return func(statement string) error {
		_, err := conn.ExecContext(ctx, statement)
		return err
	}, err
}
