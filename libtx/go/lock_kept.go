package assent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"assent/internal/rules"
	"assent/internal/seam"
)

// This file has the locks of Client.Lock that a transaction keeps until its end.

// findKeeper returns the nearest transaction that keeps this lock, from t outwards, or nil. The caller must use that
// lock: a new request would wait for the keeper's end, while the keeper waits for this code.
func (t *Tx) findKeeper(key rules.LockKey) *Tx {
	for t != nil && !t.locks.Has(key) {
		t = t.enclosing
	}
	return t
}

// findEnclosingTx takes the result of findOpenTx. It returns the transaction whose function has made this call, or nil.
func findEnclosingTx(t *Tx, origin seam.Origin) *Tx {
	if origin == seam.LeftOnPurpose {
		t, origin = findRunningTx()
	}
	if origin != seam.OwnGoroutine {
		return nil
	}
	return t
}

// keepLock is Client.Lock inside the transaction.
func (t *Tx) keepLock(ctx context.Context, c *Client, request seam.LockRequest) (*Lock, error) {
	wait, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-t.tooOld:
			cancel()
		case <-wait.Done():
		}
	}()
	lock, err := t.awaitKeptLock(wait, c, request)
	if err != nil && wait.Err() != nil && ctx.Err() == nil {
		return nil, errTaken(request.Name, t.tooOldCause)
	}
	return lock, err
}

func (t *Tx) awaitKeptLock(ctx context.Context, c *Client, request seam.LockRequest) (*Lock, error) {
	for start := time.Now(); ctx.Err() == nil; {
		rest := request.After(time.Since(start))
		kept, changed := t.locks.Take(rules.LockKey{Client: c, Name: request.Name}, request.IsShared)
		switch {
		case kept != nil:
			return t.useKeptLock(ctx, c, kept, rest)
		case changed == nil: // The transaction is over.
			return c.takeLock(ctx, rest)
		case rest.WaitMs == 0:
			return nil, errTaken(request.Name, nil)
		}
		awaitChange(ctx, changed, rest.WaitMs)
	}
	return nil, ctx.Err()
}

func awaitChange(ctx context.Context, changed <-chan struct{}, waitMs int) {
	if waitMs >= 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(waitMs)*time.Millisecond)
		defer cancel()
	}
	select {
	case <-changed:
	case <-ctx.Done():
	}
}

// useKeptLock returns a handle for the program. It asks the coordinator only for the first one.
func (t *Tx) useKeptLock(ctx context.Context, c *Client, kept *rules.KeptLock[*Lock], request seam.LockRequest) (*Lock, error) {
	release := func() error {
		if t.locks.Leave(kept) {
			return kept.Lock.Release()
		}
		return nil
	}
	if !kept.IsGranted {
		if kept.Replaced != nil {
			_ = kept.Replaced.Release() // After an error the client keeps trying.
		}
		lock, err := t.askForKeptLock(ctx, c, request)
		if err != nil {
			_ = release()
			return nil, err
		}
		t.locks.Grant(kept, lock)
	}
	return &Lock{client: c, token: kept.Lock.token, holder: kept.Lock.holder, release: release}, nil
}

// askForKeptLock waits in the transaction's name, so that libtx finds deadlocks. It leaves the name out if the
// transaction's own Tx.Lock is in the way, because the waiter may be a goroutine that the function does not wait for.
func (t *Tx) askForKeptLock(ctx context.Context, c *Client, request seam.LockRequest) (*Lock, error) {
	if c != t.client || !t.locks.IsBlockedByOwn(request.Name, request.IsShared) {
		request.Within = t.txn
		return c.takeLock(ctx, request)
	}
	for running := findEnclosingTx(findRunningTx()); running != nil; running = running.enclosing {
		if running == t {
			return nil, &Error{Code: ErrLocked, Message: fmt.Sprintf("lock %q: this transaction holds it with Tx.Lock "+
				"until its end; use Tx.Lock or Client.Lock in both places", request.Name)}
		}
	}
	return c.takeLock(ctx, request)
}

// takeOverKeptLock makes the transaction require a kept lock of this name, so that Tx.Lock does not wait for it.
func (t *Tx) takeOverKeptLock(ctx context.Context, request seam.LockRequest) error {
	key := rules.LockKey{Client: t.client, Name: request.Name}
	keeper := t.findKeeper(key)
	if keeper == nil {
		return nil
	}
	kept, mustRelease := keeper.locks.Find(key, request.IsShared)
	if kept == nil {
		return nil
	}
	if mustRelease {
		defer kept.Lock.Release()
	}
	return kept.Lock.use(func(holder seam.Holder) error { return t.txn.RequireLock(ctx, holder) })
}

// checkKeptLocks fails if a kept lock is known to be lost, and sends no message. RequireLock would force a PREPARE,
// which refuses NOTIFY and temporary tables.
func (t *Tx) checkKeptLocks() error {
	for _, kept := range t.locks.List() {
		if err := kept.Lock.Err(); errors.Is(err, ErrLockLost) {
			return &Error{Code: ErrRolledBack, Message: "rolled back", Retryable: true, Err: err}
		}
	}
	return nil
}

func (t *Tx) releaseKeptLocks() {
	for _, lock := range t.locks.End() {
		_ = lock.Release() // After an error the client keeps trying.
	}
}
