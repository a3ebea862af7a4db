package assent

import (
	"context"

	"assent/internal/running"
	"assent/internal/seam"
)

// txKey leads to a *Tx, which is nil in a context from Outside.
type txKey struct{}

// Do is Transact with the transaction in the context, where the handles of Open find it. Pass that context to every
// call. After the end of the transaction, calls with it fail with ErrInvalid.
//
// Transactions do not nest: Do fails with ErrInvalid inside another one, unless ctx is from Outside or
// Client.Join.
func (c *Client) Do(ctx context.Context, work func(ctx context.Context) error, options ...TxOption) error {
	t := c.newTx(ctx, options)
	t.isInContext = true
	return t.run(passInContext(work))
}

func passInContext(work func(context.Context) error) func(context.Context, *Tx) error {
	return func(ctx context.Context, t *Tx) error { return work(context.WithValue(ctx, txKey{}, t)) }
}

// FromContext returns the transaction of Client.Do or Client.Join, or nil if the context has none.
func FromContext(ctx context.Context) *Tx {
	t, _ := ctx.Value(txKey{}).(*Tx)
	return t
}

// Outside returns a context that leaves the transaction on purpose. Calls with it commit by themselves, on another
// connection, so they must not need a row that the transaction has locked.
func Outside(ctx context.Context) context.Context {
	return context.WithValue(ctx, txKey{}, (*Tx)(nil))
}

func init() {
	seam.Find = func(ctx context.Context) (any, seam.Origin) {
		t, origin := findTx(ctx)
		if t == nil {
			return nil, origin
		}
		return t, origin
	}
	seam.Forbid = func(t any, resource string, err error) {
		own, _ := t.(*Tx)
		_ = own.reject(resource, err)
	}
}

// findTx implements seam.Find.
func findTx(ctx context.Context) (*Tx, seam.Origin) {
	if t, ok := ctx.Value(txKey{}).(*Tx); t != nil {
		return t, seam.InContext
	} else if ok {
		return nil, seam.LeftOnPurpose
	}
	return findRunningTx()
}

func findRunningTx() (*Tx, seam.Origin) {
	value, isOwn := running.Find()
	switch t, _ := value.(*Tx); {
	case t != nil && isOwn:
		return t, seam.OwnGoroutine
	case t != nil:
		return t, seam.StartedGoroutine
	case isOwn:
		return nil, seam.Unidentified
	case value == running.Ended:
		return nil, seam.LateGoroutine
	}
	return nil, seam.Unrelated
}

// reject returns err, and forbids the commit unless t is nil.
func (t *Tx) reject(resource string, err error) error {
	if t != nil {
		t.forbidCommit(resource, err)
	}
	return err
}

// checkNesting refuses a transaction that would commit alone inside another one. Transact inside Transact is no such
// mistake, because each call there names its transaction.
func (t *Tx) checkNesting() error {
	outer, origin := findTx(t.ctx)
	if origin == seam.InContext && !outer.turnstile.count(0) && outer.checkHalt() == nil { // It is over.
		outer, origin = findRunningTx()
	}
	if outer != nil && (outer.isInContext || t.isInContext) || origin == seam.Unidentified && t.isInContext {
		return outer.reject("", invalid("a transaction is open already, and this one would commit without it; call the "+
			"function directly if assent.FromContext(ctx) is not nil, or pass assent.Outside(ctx) for a separate transaction"))
	}
	return nil
}
