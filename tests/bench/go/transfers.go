package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"sync/atomic"

	"assent"
	"assent/assentpgx4"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v4/pgxpool"
	_ "github.com/jackc/pgx/v4/stdlib"
	_ "github.com/lib/pq"
)

const maxClients = 40 // Three drivers share the 200 connections of each PostgreSQL server with the agent.

var (
	ctx       = context.Background()
	transfers atomic.Int64
)

// conn executes a statement. It hides the difference between database/sql and pgx's own interface.
type conn func(text string, args ...any)

type pool interface {
	enlist(t *assent.Tx, resource string) conn
	acquire() (c conn, release func())
}

type sqlPool struct{ *sql.DB }

func (p sqlPool) enlist(t *assent.Tx, resource string) conn {
	c := must(t.Conn(ctx, resource, p.DB))
	return func(text string, args ...any) { must(c.ExecContext(ctx, text, args...)) }
}

func (p sqlPool) acquire() (conn, func()) {
	c := must(p.Conn(ctx))
	return func(text string, args ...any) { must(c.ExecContext(ctx, text, args...)) }, func() { check(c.Close()) }
}

type pgxPool struct{ *pgxpool.Pool }

func (p pgxPool) enlist(t *assent.Tx, resource string) conn {
	c := must(assentpgx4.Connect(ctx, t, resource, p.Pool))
	return func(text string, args ...any) { must(c.Exec(ctx, text, args...)) }
}

func (p pgxPool) acquire() (conn, func()) {
	c := must(p.Acquire(ctx))
	return func(text string, args ...any) { must(c.Exec(ctx, text, args...)) }, c.Release
}

// banks are two servers, as one driver sees them. Assent and the hand-written code use the same pools and statements.
type banks struct {
	resources    [2]string
	pools        [2]pool
	readers      [2]*sql.DB
	update, read string
	steps        func(gid string) (begin, prepare, commit string)
}

func postgresqlSteps(gid string) (begin, prepare, commit string) {
	return "BEGIN", "PREPARE TRANSACTION '" + gid + "'", "COMMIT PREPARED '" + gid + "'"
}

func mariadbSteps(gid string) (begin, prepare, commit string) {
	return "XA START '" + gid + "'", fmt.Sprintf("BEGIN NOT ATOMIC XA END '%s'; XA PREPARE '%[1]s'; END", gid), "XA COMMIT '" + gid + "'"
}

func openBanks(driver string) *banks {
	sqlDriver, known := map[string]string{"pgxpool": "pgx", "pgx": "pgx", "pq": "postgres", "mysql": "mysql"}[driver]
	if !known {
		log.Fatalf("there is no driver %q; choose from pgxpool, pgx, pq, mysql", driver)
	}
	b := &banks{resources: [2]string{"bank_a", "bank_b"}, steps: postgresqlSteps,
		update: "UPDATE accounts SET balance = balance + $1 WHERE id = $2",
		read:   "SELECT balance FROM accounts WHERE id = $1"}
	format, variables := "%s sslmode=disable", [2]string{"STAGE_BANK_A", "STAGE_BANK_B"}
	if driver == "mysql" {
		b = &banks{resources: [2]string{"bank_m", "bank_n"}, steps: mariadbSteps,
			update: "UPDATE accounts SET balance = balance + ? WHERE id = ?",
			read:   "SELECT balance FROM accounts WHERE id = ?"}
		format, variables = "app@tcp(127.0.0.1:%s)/bank", [2]string{"STAGE_BANK_M_PORT", "STAGE_BANK_N_PORT"}
	}
	for i, variable := range variables {
		if os.Getenv(variable) == "" {
			log.Fatalf("%s is not set; run make bench NAME=go", variable)
		}
		address := fmt.Sprintf(format, os.Getenv(variable))
		db := must(sql.Open(sqlDriver, address))
		db.SetMaxIdleConns(maxClients)
		b.readers[i], b.pools[i] = db, sqlPool{db}
		if driver == "pgxpool" {
			config := must(pgxpool.ParseConfig(address))
			config.MaxConns = maxClients
			b.pools[i] = pgxPool{must(pgxpool.ConnectConfig(ctx, config))}
		}
	}
	return b
}

func (b *banks) move(from, to conn, account int) {
	from(b.update, -1, account)
	to(b.update, 1, account)
}

func (b *banks) throughAssent(client *assent.Client, account int) {
	check(client.Transact(ctx, func(t *assent.Tx) error {
		b.move(b.pools[0].enlist(t, b.resources[0]), b.pools[1].enlist(t, b.resources[1]), account)
		return nil
	}))
}

func inTurn(first, second conn, text string) {
	first(text)
	second(text)
}

func inParallel(first, second conn, text string) {
	done := make(chan struct{})
	go func() {
		first(text)
		close(done)
	}()
	second(text)
	<-done
}

func (b *banks) byHand(j *journal, onBoth func(first, second conn, text string), account int) {
	gid := fmt.Sprint("transfer-", transfers.Add(1))
	begin, prepare, commit := b.steps(gid)
	from, releaseFrom := b.pools[0].acquire()
	defer releaseFrom()
	to, releaseTo := b.pools[1].acquire()
	defer releaseTo()
	onBoth(from, to, begin)
	b.move(from, to, account)
	onBoth(from, to, prepare)
	j.log(gid)
	onBoth(from, to, commit)
}

// readBalances returns the balances of each bank, by account.
func (b *banks) readBalances() (balances [2]map[int]int) {
	for i, db := range b.readers {
		balances[i] = map[int]int{}
		rows := must(db.Query("SELECT id, balance FROM accounts"))
		for rows.Next() {
			var account, balance int
			check(rows.Scan(&account, &balance))
			balances[i][account] = balance
		}
		check(rows.Err())
	}
	return balances
}
