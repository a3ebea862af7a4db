package tests

import (
	"context"
	"strings"
	"testing"
	"time"

	"assent"
)

func countWaiters(name string) int { return strings.Count(txadmin("locks", name), " waiting ") }

func TestLockInTransaction(t *testing.T) {
	s := newScene(t, "pgx")
	shared := must(s.client.Lock(ctx, "report", assent.Shared()))
	is(t, s.transfer(ctx, func(tx *assent.Tx, _ *assent.Conn) error {
		is(t, tx.Lock(ctx, "report", assent.MaxWait(time.Microsecond)), assent.ErrLocked)
		is(t, tx.Lock(ctx, "report", assent.Shared()), nil)
		is(t, shared.Release(), nil)
		is(t, second(s.client.Lock(ctx, "report", assent.MaxWait(0))), assent.ErrLocked)
		return nil
	}), nil)
	s.expectTransfers(1)
	is(t, must(s.client.Lock(ctx, "report")).Release(), nil)
}

func TestLostLock(t *testing.T) {
	s := newScene(t, "pgx")
	lock := must(s.client.Lock(ctx, "job"))
	watch := inBackground(func() error { return lock.Watch(ctx) })
	is(t, s.transfer(ctx, func(tx *assent.Tx, _ *assent.Conn) error {
		is(t, tx.RequireLock(ctx, lock), nil)
		txadmin("unlock", "job", "--yes")
		is(t, <-watch, assent.ErrLockLost)
		return nil
	}), assent.ErrRolledBack)
	s.expectTransfers(0)
	require := func(tx *assent.Tx) error { return tx.RequireLock(ctx, lock) }
	is(t, s.client.Transact(ctx, require), assent.ErrLockLost)
	is(t, newClient(t, assent.Options{}).Transact(ctx, require), assent.ErrInvalid)
	is(t, lock.Release(), nil)
	is(t, lock.Release(), nil)
	is(t, lock.Err(), assent.ErrInvalid)
	is(t, s.client.Transact(ctx, require), assent.ErrInvalid)

	next := must(s.client.Lock(ctx, "job"))
	defer next.Release()
	equal(t, next.Token() > lock.Token(), true)
}

func TestContextWithdrawsLockRequest(t *testing.T) {
	client := newClient(t, assent.Options{})
	defer must(client.Lock(ctx, "busy")).Release()
	ctx, cancel := context.WithCancel(ctx)
	handle := inBackground(func() error { return second(client.Lock(ctx, "busy")) })
	transaction := inBackground(func() error {
		return client.Transact(ctx, func(tx *assent.Tx) error { return tx.Lock(ctx, "busy") })
	})
	until(t, "both wait", func() bool { return countWaiters("busy") == 2 })
	cancel()
	is(t, <-handle, context.Canceled)
	is(t, <-transaction, context.Canceled, assent.ErrRolledBack)
	until(t, "nobody waits", func() bool { return countWaiters("busy") == 0 })
}

// The limit is generous: on a busy machine, Go adds threads for calls of C that are merely slow.
func TestWaitingTransactionsOccupyNoThreads(t *testing.T) {
	const n = 300
	client := newClient(t, assent.Options{})
	lock := must(client.Lock(ctx, "crowd"))
	before := count("task")
	var results []<-chan error
	for i := 0; i < n; i++ {
		hasBegun := make(chan struct{})
		results = append(results, inBackground(func() error {
			return client.Transact(ctx, func(tx *assent.Tx) error {
				close(hasBegun)
				return tx.Lock(ctx, "crowd", assent.Shared())
			})
		}))
		<-hasBegun
	}
	until(t, "all wait", func() bool { return countWaiters("crowd") == n })
	if added := count("task") - before; added > n/2 {
		t.Errorf("%d waiting transactions have added %d threads", n, added)
	}
	is(t, lock.Release(), nil)
	for _, result := range results {
		is(t, <-result, nil)
	}
}

func TestZeroClientIsRefused(t *testing.T) {
	var client assent.Client
	is(t, client.Transact(ctx, func(*assent.Tx) error { return nil }), assent.ErrInvalid)
	is(t, second(client.Lock(ctx, "a")), assent.ErrInvalid)
	is(t, client.Close(), nil)
}
