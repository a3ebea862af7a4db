package assent

import (
	"context"
	"sync/atomic"

	"assent/internal/rules"
	"assent/internal/seam"
)

var (
	pools        rules.Pools // for all clients, because they may share pools
	lastBorrower atomic.Int64
)

// maxYields limits how often a borrower gives a connection back for another transaction. Once is not enough, because
// database/sql serves a random waiter. The limit ends the loop if the other one is waiting for a login.
const maxYields = 64

// borrow takes a connection, and may wait for the pool. It fails if that wait could never end.
func (t *Tx) borrow(ctx context.Context, g *turnstile, pool seam.Pool) (seam.Link, error) {
	limit := pool.Limit()
	if limit <= 0 {
		return pool.Open(ctx, g)
	}
	wait := &rules.PoolWait{Pool: pool.Key, Resource: g.resource, Limit: limit}
	if pools.Holds(&t.borrower) {
		ctx, wait.Cancel = context.WithCancel(ctx)
		defer wait.Cancel()
	}
	pools.BeginWait(&t.borrower, wait)
	link, err := pool.Open(ctx, g)
	for n := 0; n < maxYields && err == nil && pools.MustYield(&t.borrower, wait); n++ {
		link.Release(false)
		link, err = pool.Open(ctx, g)
	}
	if stuck := pools.EndWait(&t.borrower, wait, err == nil); stuck != nil {
		return nil, stuck
	}
	return link, err
}
