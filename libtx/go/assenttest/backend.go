package assenttest

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"assent"
	"assent/internal/seam"
)

const idPrefix = "testing-"

var outcomes sync.Map // by id, of all clients

type backend struct{ fake *Fake }

func newError(code assent.Code, format string, args ...any) *assent.Error {
	return &assent.Error{Code: code, Message: fmt.Sprintf(format, args...),
		Retryable: code == assent.ErrDeadlock || code == assent.ErrLocked}
}

func (b backend) Begin(context.Context, string) (seam.Txn, error) { return b.newTxn() }

func (b backend) newTxn() (*txn, error) {
	// Use a random id, because the tests of several packages may share a server, where XA needs unique names.
	var random [12]byte
	if _, err := rand.Read(random[:]); err != nil {
		return nil, newError(assent.ErrIO, "cannot make a transaction id: %v", err)
	}
	t := &txn{backend: b, id: fmt.Sprintf("%s%x", idPrefix, random), owner: newOwner(nil), isRemote: map[string]bool{}}
	outcomes.Store(t.id, assent.Pending)
	return t, nil
}

func (backend) Lock(ctx context.Context, request seam.LockRequest) (seam.Holder, error) {
	o := newOwner(request.Within)
	return o, o.take(ctx, request)
}

func (backend) Outcome(id string) (int, error) {
	outcome, ok := outcomes.Load(id)
	if !ok {
		return 0, newError(assent.ErrNotFound, "outcome of %q: assenttest has not issued this id", id)
	}
	return int(outcome.(assent.Outcome)), nil
}

func (backend) ExplainTimeout(time.Duration) string { return "" }

func (backend) Close() {}

// OnlyRecords makes the backend a seam.Recorder.
func (backend) OnlyRecords() {}
