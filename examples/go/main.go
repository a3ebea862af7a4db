// This program moves money from an account in PostgreSQL to an account in MariaDB or MySQL.
//
//	go run . 'host=… dbname=…' 'user@tcp(host:port)/database'
//
// Copy it into a module of your own, as docs/guide/go.md describes. It needs the key, daemons and tables that mariadb.c lists,
// with the resources bank_a and bank_m. Expected output:
//
//	committed: moved 10
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"

	"assent"
)

func transfer(ctx context.Context, client *assent.Client, dbA, dbM *sql.DB, amount int) error {
	return client.Transact(ctx, func(t *assent.Tx) error {
		a, err := t.Conn(ctx, "bank_a", dbA)
		if err != nil {
			return err
		}
		m, err := t.Conn(ctx, "bank_m", dbM)
		if err != nil {
			return err
		}
		if err := updateAccount(ctx, a, "UPDATE accounts SET balance = balance - $1 WHERE id = 1", amount); err != nil {
			return err
		}
		return updateAccount(ctx, m, "UPDATE accounts SET balance = balance + ? WHERE id = 1", amount)
	})
}

func updateAccount(ctx context.Context, conn *assent.Conn, update string, amount int) error {
	result, err := conn.ExecContext(ctx, update, amount)
	if err != nil {
		return err
	}
	count, err := result.RowsAffected()
	if err != nil {
		return err
	}
	if count != 1 {
		return errors.New("no such account")
	}
	return nil
}

func run(ctx context.Context, sourceA, sourceM string) error {
	dbA, err := sql.Open("postgres", sourceA)
	if err != nil {
		return err
	}
	defer dbA.Close()
	dbM, err := sql.Open("mysql", sourceM)
	if err != nil {
		return err
	}
	defer dbM.Close()
	client, err := assent.NewClient(assent.Options{})
	if err != nil {
		return err
	}
	defer client.Close()

	err = assent.Retry(ctx, func(ctx context.Context) error {
		return transfer(ctx, client, dbA, dbM, 10)
	})
	if errors.Is(err, assent.ErrInDoubt) {
		return fmt.Errorf("it may have committed, so check before you try again: %w", err)
	}
	return err
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: transfer POSTGRESQL_SOURCE MYSQL_SOURCE")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1], os.Args[2])
	if stop(); err != nil {
		log.Fatal(err)
	}
	fmt.Println("committed: moved 10")
}
