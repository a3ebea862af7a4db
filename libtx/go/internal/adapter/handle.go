package main

import (
	"context"
	"database/sql"

	"assent"
)

// throughHandle sends the statements of a driver of database/sql through assent.Open.
func throughHandle(driver string) func(port string) (pool, error) {
	return func(port string) (pool, error) {
		p, err := drivers[driver](port)
		if err != nil {
			return nil, err
		}
		return &handlePool{sqlPool: p.(sqlPool)}, nil
	}
}

func init() {
	drivers["pgx_handle"] = throughHandle("pgx")
	drivers["mysql_handle"] = throughHandle("mysql")
}

type handlePool struct {
	sqlPool
	handle *sql.DB
}

// enlist begins the branch at once, as the scenarios expect. The handle must find it in the context.
func (p *handlePool) enlist(ctx context.Context, t *assent.Tx, resource string) (execute, error) {
	if p.handle == nil {
		p.handle = assent.Open(resource, p.db)
	}
	_, err := t.Conn(ctx, resource, p.handle)
	return func(statement string) error {
		_, err := p.handle.ExecContext(ctx, statement)
		return err
	}, err
}
