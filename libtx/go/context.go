package assent

import (
	"context"
	"reflect"

	"assent/internal/running"
	"assent/internal/seam"
)

// A program may link two copies of this module under different paths. The contexts' keys have unnamed types, which are
// the same in both, so each copy notices the other's transaction and retry. Later versions must keep these types.
type (
	txKey   = struct{ AssentTransaction struct{} } // leads to an anyTx, or to noTx
	runsKey = struct{ AssentRuns struct{} }        // leads to a []rules.AnyRun

	noTx  = struct{}
	anyTx = interface{ Reject(err error) (isOpen bool) } // Reject forbids the commit, unless err is nil.
)

// carriedTx implements anyTx without adding a method to Tx.
type carriedTx struct{ *Tx }

func (c carriedTx) Reject(err error) bool {
	_ = c.reject("", err)
	return c.isOpen()
}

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
	return func(ctx context.Context, t *Tx) error { return work(context.WithValue(ctx, txKey{}, carriedTx{t})) }
}

// FromContext returns the transaction of Client.Do or Client.Join, or nil if the context has none.
func FromContext(ctx context.Context) *Tx {
	c, _ := ctx.Value(txKey{}).(carriedTx)
	return c.Tx
}

// Outside returns a context that leaves the transaction on purpose. Calls with it commit by themselves, on another
// connection, so they must not need a row that the transaction has locked.
func Outside(ctx context.Context) context.Context {
	return context.WithValue(ctx, txKey{}, noTx{})
}

func init() {
	seam.Find = func(ctx context.Context) (any, seam.Origin, error) {
		t, origin := findTx(ctx)
		if origin == seam.OtherCopy {
			return nil, origin, refuseOtherCopy(ctx)
		} else if t == nil {
			return nil, origin, nil
		}
		return t, origin, nil
	}
	seam.Forbid = func(t any, resource string, err error) {
		own, _ := t.(*Tx)
		_ = own.reject(resource, err)
	}
}

// findTx implements seam.Find.
func findTx(ctx context.Context) (*Tx, seam.Origin) {
	switch value := ctx.Value(txKey{}).(type) {
	case nil:
		return findRunningTx()
	case carriedTx:
		return value.Tx, seam.InContext
	case noTx:
		return nil, seam.LeftOnPurpose
	}
	return nil, seam.OtherCopy
}

// findOpenTx is findTx, but looks past a context whose transaction is over.
func findOpenTx(ctx context.Context) (*Tx, seam.Origin) {
	if found, ok := ctx.Value(txKey{}).(anyTx); ok && !found.Reject(nil) {
		return findRunningTx()
	}
	return findTx(ctx)
}

// isOpen reports whether the transaction's function may still be running.
func (t *Tx) isOpen() bool { return t.turnstile.count(0) || t.gate.CheckHalt() != nil }

// refuseOtherCopy returns the error for a transaction of another copy of this module, and forbids its commit.
func refuseOtherCopy(ctx context.Context) error {
	err := invalid("the context's transaction belongs to another copy of the module than %s, and this call would "+
		"commit without it; import the module by one path in the whole program", reflect.TypeOf(Error{}).PkgPath())
	if other, ok := ctx.Value(txKey{}).(anyTx); ok {
		other.Reject(err)
	}
	return err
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
	}
	return nil, seam.Unrelated
}

// reject returns err, and forbids the commit unless t is nil.
func (t *Tx) reject(resource string, err error) error {
	if t != nil {
		t.gate.ForbidCommit(resource, err)
	}
	return err
}

// checkNesting refuses a transaction that would commit alone inside another one. It allows Transact on a goroutine that
// another Transact has started, because that is the goroutine's own transaction, and no context leads to the outer one.
func (t *Tx) checkNesting() error {
	outer, origin := findOpenTx(t.ctx)
	if origin == seam.OtherCopy {
		return refuseOtherCopy(t.ctx)
	}
	isOwnTask := origin == seam.StartedGoroutine && !outer.isInContext && !t.isInContext
	if outer != nil && !isOwnTask || origin == seam.Unidentified {
		return outer.reject("", invalid("a transaction is open already, and this one would commit without it; call the "+
			"function directly with that transaction's context or Tx, or pass assent.Outside(ctx) for a separate "+
			"transaction%s", origin.Explain()))
	}
	t.enclosing = findEnclosingTx(outer, origin)
	return nil
}
