package tests

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"assent"
	"assent/internal/anypgx"
)

// A use takes a pool's connection for the context's transaction.
type use func(context.Context) error

func useHandle(db *sql.DB) use {
	return func(ctx context.Context) error { return second(db.ExecContext(ctx, balance)) }
}

func (s pgxScene) usePool(ctx context.Context) error {
	return second(anypgx.Connect(ctx, assent.FromContext(ctx), "bank_a", s.pool))
}

// cross runs two transactions that take the pools in opposite order. The younger must give way, and its retry succeed.
func cross(t *testing.T, client *assent.Client, uses [2]use) {
	holds := [2]chan bool{make(chan bool), make(chan bool)}
	var results [2]<-chan error
	for me := range uses {
		me := me
		results[me] = inBackground(func() error {
			runs, err := retry(ctx, func(ctx context.Context, run int) error {
				return client.Do(ctx, func(ctx context.Context) error {
					if run > 1 {
						is(t, <-results[0], nil)
					}
					if is(t, uses[me](ctx), nil); run == 1 {
						close(holds[me])
						<-holds[1-me]
					}
					err := uses[1-me](ctx)
					if err == nil {
						return nil
					}
					is(t, err, assent.ErrDeadlock)
					says(t, err, "bank_a", "bank_b", "same order", "enlarge")
					return errors.New(err.Error())
				})
			})
			equal(t, runs, 1+me)
			return err
		})
		<-holds[me]
	}
	is(t, <-results[1], nil)
}

func TestPoolsThatWaitForEachOther(t *testing.T) {
	s := newPgxScene(t)
	h := newHandleScene(s.scene)
	h.bank.db.SetMaxOpenConns(1)
	h.otherDB.SetMaxOpenConns(1)
	cross(t, s.client, [2]use{useHandle(h.db), useHandle(h.otherDB)})
	cross(t, s.client, [2]use{useHandle(h.otherDB), s.usePool})
}

func TestPoolsWaitForAConnectionThatComesBack(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	s.bank.db.SetMaxOpenConns(2)
	s.other.db.SetMaxOpenConns(1)
	plain := must(s.bank.db.Conn(ctx))
	var holding sync.WaitGroup
	holding.Add(2)
	start := func(first, next *sql.DB) <-chan error {
		return inBackground(func() error {
			return s.client.Do(ctx, func(ctx context.Context) error {
				is(t, useHandle(first)(ctx), nil)
				holding.Done()
				holding.Wait()
				return useHandle(next)(ctx)
			})
		})
	}
	one, two := start(s.db, s.otherDB), start(s.otherDB, s.db)
	until(t, "both wait", func() bool { return s.bank.db.Stats().WaitCount+s.other.db.Stats().WaitCount == 2 })
	is(t, plain.Close(), nil)
	is(t, <-one, nil)
	is(t, <-two, nil)
}

// The newcomers only need one pool, so each could take the victim's connection and finish before the circle's survivor.
func TestPoolsServeTheRestOfACircleFirst(t *testing.T) {
	const newcomers = 8
	s := newPgxScene(t)
	h := newHandleScene(s.scene)
	h.other.db.SetMaxOpenConns(1)
	uses := []use{useHandle(h.otherDB), s.usePool}
	var served atomic.Int32
	start := func(first, next use) (proceed func(), result <-chan error) {
		holds := make(chan bool)
		result = inBackground(func() error {
			return s.client.Do(ctx, func(ctx context.Context) error {
				is(t, first(ctx), nil)
				holds <- true
				<-holds
				err := next(ctx)
				equal(t, served.Load(), 0)
				return err
			})
		})
		<-holds
		return func() { close(holds) }, result
	}
	proceedOlder, older := start(uses[1], uses[0])
	proceedYounger, younger := start(uses[0], uses[1])
	crowd := inBackground(func() error {
		return inParallel(newcomers, func() error {
			return s.client.Do(ctx, func(ctx context.Context) error { defer served.Add(1); return uses[0](ctx) })
		})
	})
	until(t, "the newcomers wait", func() bool { return h.other.db.Stats().WaitCount == newcomers })
	proceedOlder()
	proceedYounger()
	is(t, <-younger, assent.ErrDeadlock)
	is(t, <-older, nil)
	is(t, <-crowd, nil)
}

func TestPrepareDoesNotWaitForThePool(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	s.bank.db.SetMaxOpenConns(1)
	plain := must(s.bank.db.Conn(ctx))
	is(t, s.client.Do(ctx, func(ctx context.Context) error {
		stmt := must(s.db.PrepareContext(ctx, bonus))
		is(t, plain.Close(), nil)
		return second(stmt.ExecContext(ctx))
	}), nil)
	s.expectBonuses(1)
}

func TestReplicaLeadsToThePrimaryInATransaction(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	replica := assent.Open(s.bank.resource, s.other.db, assent.ReplicaOf(s.db))
	is(t, s.do(ctx, func(ctx context.Context) error {
		for _, db := range []*sql.DB{replica, assent.Open(s.bank.resource, replica, assent.Strict())} {
			equal(t, scan[int](db.QueryRowContext(ctx, balance)), 990)
			equal(t, scan[int](db.QueryRowContext(assent.Outside(ctx), balance)), 1000)
		}
		tx := assent.FromContext(ctx)
		equal(t, must(tx.Conn(ctx, s.bank.resource, replica)), s.bank.conn(tx))
		return nil
	}), nil)
	equal(t, scan[int](replica.QueryRow(balance)), 1010)
	says(t, s.do(ctx, useHandle(assent.Open(s.bank.resource, s.other.db))), "assent.ReplicaOf")
}
