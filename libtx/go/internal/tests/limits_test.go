package tests

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"assent"
)

func TestEndedContextFreesRowsAtOnce(t *testing.T) {
	withClients(t, func(t *testing.T, s scene) {
		short, cancel := context.WithCancel(ctx)
		is(t, s.transfer(short, func(_ *assent.Tx, conn *assent.Conn) error {
			statement, rows := must(conn.PrepareContext(ctx, debit)), must(conn.QueryContext(ctx, selected))
			cancel()
			s.expectTransfers(0)
			equal(t, rows.Next(), false)
			for _, err := range []error{rows.Err(), second(statement.Exec()), second(conn.ExecContext(ctx, debit))} {
				is(t, err, context.Canceled)
			}
			return nil
		}), assent.ErrRolledBack, context.Canceled)
		s.expectTransfers(0)
	})
}

// On a slow machine the time can be up before any of the calls.
func TestTimeoutFreesRowsAtOnce(t *testing.T) {
	client := must(assent.NewClient(assent.Options{ConnectTimeout: patience, TransactionTimeout: time.Second}))
	defer client.Close()
	withDrivers(t, func(t *testing.T, s scene) {
		blocked, _ := s.bank.block(t)
		for _, last := range []string{"SELECT 1", blocked} {
			err := client.Transact(ctx, func(tx *assent.Tx) error {
				conn, err := tx.Conn(ctx, s.bank.resource, s.bank.db)
				if err == nil {
					_, _ = conn.ExecContext(ctx, debit)
					_, err = conn.ExecContext(ctx, last)
				}
				s.expectTransfers(0)
				return err
			})
			is(t, err, assent.ErrRolledBack)
			equal(t, strings.Contains(err.Error(), "Options.TransactionTimeout"), true)
		}
	})
}

func TestEndedContextDoesNotWaitForSilentDatabase(t *testing.T) {
	s := newScene(t, "pq")
	s.client = newClient(t, assent.Options{CommitTimeout: 2 * patience})
	short, cancel := context.WithCancel(ctx)
	var pid int
	result := inBackground(func() error {
		return s.transfer(short, func(_ *assent.Tx, conn *assent.Conn) error {
			defer cancel()
			if err := conn.QueryRowContext(ctx, "SELECT pg_backend_pid()").Scan(&pid); err != nil {
				return err
			}
			t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
			return syscall.Kill(pid, syscall.SIGSTOP)
		})
	})
	until(t, "Transact returns", func() bool { return len(result) > 0 })
	is(t, <-result, assent.ErrRolledBack, context.Canceled)
}

func TestUselessConnectionLeavesItsPool(t *testing.T) {
	withClients(t, func(t *testing.T, s scene) {
		s.bank.db.SetMaxOpenConns(1)
		readOnly := s.bank.choose("SET default_transaction_read_only = on", "SET SESSION TRANSACTION READ ONLY")
		for _, statements := range [][]string{{"BEGIN", credit}, {"BEGIN", failing}, {readOnly}} {
			spoiled := must(s.bank.db.Conn(ctx))
			for _, statement := range statements {
				_, _ = spoiled.ExecContext(ctx, statement)
			}
			spoiled.Close()
			_ = s.client.Transact(ctx, func(tx *assent.Tx) error { // Some drivers drop the connection themselves.
				conn, err := tx.Conn(ctx, s.bank.resource, s.bank.db)
				if err == nil {
					_, err = conn.ExecContext(ctx, "UPDATE accounts SET balance = 0 WHERE id = 3")
				}
				return err
			})
			is(t, s.transfer(ctx, nothing), nil)
		}
		s.expectTransfers(3)
	})
}
