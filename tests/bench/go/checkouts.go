package main

// Code that takes a connection from its pool for each statement, as an ORM does. The last statement writes, and the
// others read.

import (
	"context"
	"database/sql"
	"log"
	"strconv"
	"strings"
	"sync/atomic"

	"assent"

	"github.com/jackc/pgx/v5"
)

var tenants atomic.Int64

func nameNewTenant() string { return strconv.FormatInt(tenants.Add(1), 10) }

// chooseTenant is a pool's PrepareConn.
func chooseTenant(ctx context.Context, c *pgx.Conn) (bool, error) {
	_, err := c.Exec(ctx, "SELECT set_config('app.tenant', $1, false)", nameNewTenant())
	return err == nil, err
}

// A lender runs one statement on a connection of its own.
type lender func(statement func(conn))

func lendWithLocalTenant(ctx context.Context, db *sql.DB) lender {
	return func(statement func(conn)) {
		tx := must(db.BeginTx(ctx, nil))
		must(tx.ExecContext(ctx, "SELECT set_config('app.tenant', $1, true)", nameNewTenant()))
		statement(sqlConn{ctx, tx})
		check(tx.Commit())
	}
}

// checkOut also checks that each read has a tenant of its own, if there are tenants.
func (b *bank) checkOut(count int, hasTenants bool, lend lender, account int) {
	query, previous := b.query, 0
	if hasTenants {
		query = "SELECT current_setting('app.tenant')::bigint FROM accounts WHERE id = $1"
	}
	for range count - 1 {
		lend(func(c conn) {
			seen := c.readNumber(query, account)
			if hasTenants && seen <= previous {
				log.Fatal("a read has an earlier checkout's tenant")
			}
			previous = seen
		})
	}
	lend(func(c conn) { b.debit(c, account) })
}

// chooseCheckouts returns a variant of the workload checkouts_COUNT or locals_COUNT, or nil for any other.
func (b *bank) chooseCheckouts(client *assent.Client, workload, variant string) func(account int) {
	kind, number, _ := strings.Cut(workload, "_")
	count, _ := strconv.Atoi(number)
	hasHook := b.driver == "pgxpool_hook"
	switch kind + " " + variant {
	case "checkouts wrapped":
		return func(account int) {
			check(client.Transact(ctx, func(t *assent.Tx) error {
				b.checkOut(count, hasHook, func(statement func(conn)) { statement(b.pool.enlist(t, b.resource)) }, account)
				return nil
			}))
		}
	case "checkouts plain":
		lend := func(statement func(conn)) {
			c, release := b.pool.acquire()
			defer release()
			statement(c)
		}
		return func(account int) { b.checkOut(count, hasHook, lend, account) }
	case "locals wrapped":
		return func(account int) {
			check(client.Do(ctx, func(ctx context.Context) error {
				b.checkOut(count, true, lendWithLocalTenant(ctx, b.handle), account)
				return nil
			}))
		}
	case "locals plain":
		return func(account int) { b.checkOut(count, true, lendWithLocalTenant(ctx, b.db), account) }
	}
	return nil
}
