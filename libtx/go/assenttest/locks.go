package assenttest

import (
	"context"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"assent"
	"assent/internal/rules"
	"assent/internal/seam"
)

// All clients of the process share the names, as the clients of one group do.
var (
	locksMu   sync.Mutex
	holders   = map[*owner]bool{}
	waiters   = map[*owner]bool{}
	lastToken uint64
	released  = make(chan struct{}) // closed and replaced whenever a lock becomes free
)

// An owner is a transaction, or a call of Client.Lock. It implements seam.Holder. Its fields need locksMu.
type owner struct {
	isShared map[string]bool // by the name of each lock that it holds
	awaited  *seam.LockRequest
	token    uint64
	task     *owner // the transaction that keeps the lock, or else the owner itself
}

// newOwner returns an owner. within is the transaction that waits for its lock and keeps it, or nil.
func newOwner(within seam.Txn) *owner {
	o := &owner{isShared: map[string]bool{}}
	o.task = o
	if t, ok := within.(*txn); ok {
		o.task = t.owner
	}
	return o
}

func (o *owner) findRivals() (rivals []*owner) {
	if isShared, holds := o.isShared[o.awaited.Name]; holds && (o.awaited.IsShared || !isShared) {
		return nil
	}
	for other := range holders {
		if isShared, holds := other.isShared[o.awaited.Name]; holds && other != o && !(isShared && o.awaited.IsShared) {
			rivals = append(rivals, other)
		}
	}
	return rivals
}

func (o *owner) waitsFor(target *owner, seen map[*owner]bool) bool {
	seen[o] = true
	for _, rival := range o.findRivals() {
		for waiter := range waiters {
			if waiter.task == rival.task && (waiter == target || !seen[waiter] && waiter.waitsFor(target, seen)) {
				return true
			}
		}
	}
	return false
}

func (o *owner) take(ctx context.Context, request seam.LockRequest) error {
	name := request.Name
	if name == "" || len(name) > rules.MaxLockNameBytes || !utf8.ValidString(name) || strings.IndexFunc(name, unicode.IsControl) >= 0 {
		return newError(assent.ErrInvalid, "lock %q: write 1 to %d bytes of UTF-8 without control characters", name,
			rules.MaxLockNameBytes)
	}
	wait, cancel := ctx, func() {}
	if request.WaitMs >= 0 {
		wait, cancel = context.WithTimeout(ctx, time.Duration(request.WaitMs)*time.Millisecond)
	}
	defer cancel()
	locksMu.Lock()
	defer locksMu.Unlock()
	o.awaited, waiters[o] = &request, true
	defer delete(waiters, o)
	for len(o.findRivals()) > 0 {
		switch {
		case ctx.Err() != nil:
			return &assent.Error{Code: assent.ErrRolledBack, Message: "the wait for a lock was interrupted", Err: ctx.Err()}
		case wait.Err() != nil:
			return newError(assent.ErrLocked, "lock %q: somebody else holds it", name)
		case o.waitsFor(o, map[*owner]bool{}):
			return newError(assent.ErrDeadlock, "lock %q: the wait could never end", name)
		}
		change := released
		locksMu.Unlock()
		select {
		case <-change:
		case <-wait.Done():
		}
		locksMu.Lock()
	}
	lastToken++
	o.token = lastToken
	o.hold(name, request.IsShared)
	return nil
}

// hold records a lock, but never turns an exclusive one into a shared one. It needs locksMu.
func (o *owner) hold(name string, isShared bool) {
	wasShared, held := o.isShared[name]
	o.isShared[name], holders[o] = isShared && (wasShared || !held), true
}

// require makes this a second owner of the other's locks.
func (o *owner) require(other *owner) {
	locksMu.Lock()
	defer locksMu.Unlock()
	for name, isShared := range other.isShared {
		o.hold(name, isShared)
	}
}

func (o *owner) Token() uint64 { return o.token }
func (o *owner) Check() error  { return nil }

func (o *owner) Release() error {
	locksMu.Lock()
	defer locksMu.Unlock()
	delete(holders, o)
	close(released)
	released = make(chan struct{})
	return nil
}
