package main

import (
	"context"

	"assent"
	"assent/internal/anypgx"
)

func init() {
	drivers["pgxpool"] = func(port string) (pool, error) {
		p, err := anypgx.NewPool(ctx, "postgres://app@127.0.0.1:"+port+"/bank?sslmode=disable")
		if err != nil {
			return nil, err
		}
		return pgxPool{p}, p.Ping(ctx)
	}
}

type pgxPool struct{ pool *anypgx.Pool }

func (p pgxPool) close() { p.pool.Close() }

func (p pgxPool) enlist(ctx context.Context, t *assent.Tx, resource string) (execute, error) {
	conn, err := anypgx.Connect(ctx, t, resource, p.pool)
	return func(statement string) error {
		_, err := conn.Exec(ctx, statement)
		return err
	}, err
}
