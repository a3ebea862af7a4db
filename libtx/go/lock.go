package assent

import (
	"context"
	"fmt"
	"sync"
	"time"

	"assent/internal/rules"
	"assent/internal/seam"
)

const watchInterval = 50 * time.Millisecond

// A LockOption is an option of Tx.Lock and Client.Lock.
type LockOption struct{ apply func(*seam.LockRequest) }

// Shared lets others hold the lock at the same time, if they pass Shared too.
func Shared() LockOption {
	return LockOption{func(r *seam.LockRequest) { r.IsShared = true }}
}

// MaxWait makes the call return ErrLocked if others still hold the lock after this time. With 0 it does not wait.
func MaxWait(limit time.Duration) LockOption {
	return LockOption{func(r *seam.LockRequest) { r.WaitMs = seam.ToMilliseconds(limit) }}
}

func makeLockRequest(name string, options []LockOption) seam.LockRequest {
	request := seam.LockRequest{Name: name, WaitMs: -1}
	for _, option := range options {
		option.apply(&request)
	}
	return request
}

// A Lock is a named lock that can outlive transactions.
type Lock struct {
	client *Client
	token  uint64

	mu      sync.RWMutex
	holder  seam.Holder // nil after Release
	release func() error
}

// Lock takes a named lock, which the caller must release. ctx limits only the wait.
//
// Inside a transaction, others get the lock only after that transaction's end, and its loss forbids the commit. The
// transaction's own goroutines may take it again as soon as it is released. The wait ends with ErrLocked at the
// transaction's timeout. In a joined transaction it fails with ErrRefused.
//
// A request for a lock that the transaction has taken with Tx.Lock waits for the transaction's end. On the goroutine of
// its function it fails at once, with an ErrLocked that is not Retryable.
func (c *Client) Lock(ctx context.Context, name string, options ...LockOption) (lock *Lock, err error) {
	request := makeLockRequest(name, options)
	t, origin := findOpenTx(ctx)
	nearest := t
	if t == nil {
		nearest = findEnclosingTx(t, origin)
	}
	switch keeper := nearest.findKeeper(rules.LockKey{Client: c, Name: name}); {
	case origin == seam.OtherCopy:
		return nil, refuseOtherCopy(ctx)
	case t != nil && t.join != nil && t.turnstile.count(0):
		return nil, t.reject("", &Error{Code: ErrRefused, Message: "a joined transaction would release this lock before " +
			"the caller commits; lock a row instead, or take the lock in the caller"})
	case keeper != nil:
		lock, err = keeper.keepLock(ctx, c, request)
	case t == nil:
		lock, err = c.takeLock(ctx, request)
	default:
		lock, err = t.keepLock(ctx, c, request)
	}
	noteFailure(ctx, err)
	return lock, err
}

func (c *Client) takeLock(ctx context.Context, request seam.LockRequest) (*Lock, error) {
	return await(ctx, c, func(late *Lock) { _ = late.Release() }, func() (*Lock, error) {
		holder, err := c.backend.Lock(ctx, request)
		if err != nil {
			c.release()
			return nil, err
		}
		return &Lock{client: c, token: holder.Token(), holder: holder, release: func() error {
			defer c.release()
			return holder.Release()
		}}, nil
	})
}

func errTaken(name string, cause error) error {
	state := "is taken"
	if tooOld, _ := cause.(tooOldError); tooOld.outage != "" {
		state = "was not granted"
	}
	return &Error{Code: ErrLocked, Message: fmt.Sprintf("lock %q %s", name, state), Retryable: true, Err: cause}
}

// Token returns the fencing token. It is greater than that of every earlier owner.
func (l *Lock) Token() uint64 { return l.token }

func (l *Lock) use(call func(seam.Holder) error) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.holder == nil {
		return invalid("the lock is released")
	}
	return call(l.holder)
}

// Err returns nil while the lock is held, and ErrLockLost once it is lost. After any other error the lock is
// unconfirmed or released, so stop the work then too. It sends no message.
func (l *Lock) Err() error { return l.use(seam.Holder.Check) }

// Watch waits until Err or ctx has an error, and returns that.
func (l *Lock) Watch(ctx context.Context) error {
	ticker := time.NewTicker(watchInterval) // Poll, because a wait in libtx would occupy a thread.
	defer ticker.Stop()
	for {
		if err := l.Err(); err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Release releases the lock, lost or not. After an error the client keeps trying. Further calls do nothing.
func (l *Lock) Release() error {
	l.mu.Lock()
	holder := l.holder
	l.holder = nil
	l.mu.Unlock()
	if holder == nil {
		return nil
	}
	return l.release()
}
