package assent

import (
	"context"

	"assent/internal/seam"
)

// AfterCommit adds a function that runs once the transaction is known to be committed, before Do or Transact returns.
// The functions run in their order, with a context that is outside of the transaction. They are lost if the process dies.
//
// A rollback to an earlier savepoint, such as that of an ORM's transaction, drops the function. If another goroutine
// has set that savepoint or added the function, it is unknown whether they belong together, so nothing commits.
// The same holds if other code has written to the resource while that sql.Tx was open.
//
// In a joined transaction it fails with ErrRefused, because a service does not learn the outcome.
func (t *Tx) AfterCommit(run func(ctx context.Context)) error {
	isOwn := t.isOwnGoroutine()
	return t.turnstile.Do(t.ctx, func(context.Context) error {
		if run == nil {
			return invalid("AfterCommit got a nil function")
		}
		if t.join != nil {
			return &Error{Code: ErrRefused, Message: "AfterCommit cannot run in a joined transaction, because the caller " +
				"commits after this request; queue a Redis job in the transaction, or do the work in the caller"}
		}
		t.gate.AddHook(run, isOwn)
		return nil
	})
}

func (t *Tx) isOwnGoroutine() bool {
	found, origin := findRunningTx()
	return found == t && origin == seam.OwnGoroutine || origin == seam.Unidentified
}

func (t *Tx) runHooks() {
	for _, run := range t.gate.Hooks() {
		run(Outside(t.ctx))
	}
}
