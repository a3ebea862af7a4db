package tests

import (
	"context"
	"fmt"
	"testing"

	"assent"
)

// cancelBlocked cancels a transfer whose last statement waits for a row, after the statement `before`.
func (s scene) cancelBlocked(before string) (session int) {
	statement, await := s.bank.block(s.T)
	ctx, cancel := context.WithCancel(ctx)
	result := inBackground(func() error {
		return s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
			is(s.T, conn.QueryRowContext(ctx, "SELECT connection_id()").Scan(&session), nil)
			must(conn.ExecContext(ctx, "SET innodb_lock_wait_timeout = 3600"))
			must(conn.ExecContext(ctx, before))
			return second(conn.ExecContext(ctx, statement))
		})
	})
	await()
	cancel()
	is(s.T, <-result, context.Canceled)
	return session
}

func TestCancelledStatementReleasesItsRows(t *testing.T) {
	s := newScene(t, "mysql")
	s.bank.db.SetMaxOpenConns(1)
	is(t, s.transfer(ctx, nothing), nil)
	s.cancelBlocked("DO 0")
	s.expectTransfers(1)
}

// Without the session's named lock, the server looks like another one that has a session with the same number.
func TestUnprovenSessionIsNotKilled(t *testing.T) {
	s := newScene(t, "mysql")
	s.bank.db.SetMaxOpenConns(1)
	session := s.cancelBlocked("DO RELEASE_ALL_LOCKS()")
	until(t, "the search is over", func() bool {
		return s.bank.db.Stats().Idle == 1
	})
	var name string
	var kills int
	is(t, s.bank.db.QueryRow("SHOW SESSION STATUS LIKE 'Com_kill'").Scan(&name, &kills), nil)
	equal(t, kills, 0)
	_, _ = s.bank.observer.Exec(fmt.Sprint("KILL ", session))
	s.expectTransfers(0)
}
