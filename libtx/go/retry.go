package assent

import (
	"context"
	"errors"
	"math/rand"
	"sync"
	"time"

	"assent/internal/rules"
)

const (
	firstPause  = rules.FirstPauseMs * time.Millisecond
	maxPause    = rules.MaxPauseMs * time.Millisecond
	maxFailures = 1024 // the most that a run remembers, so that one which polls for ever does not grow
)

// A RetryOption is an option of Retry.
type RetryOption struct{ attempts int }

// Attempts sets how often Retry runs the function at most. The default is 5.
func Attempts(n int) RetryOption { return RetryOption{n} }

// Retry calls work, and calls it again after a short random pause if it fails with a Retryable error of Transact or
// Client.Lock. It returns the last error. If ctx ends in a pause, that error also matches the context's.
//
// work must pass the context that it gets to every Transact. Retry thereby sees the transactions of a run, and does not
// repeat a run in which one has committed, may have committed, or is still open. It knows nothing of other effects,
// so never call it inside a transaction.
func Retry(ctx context.Context, work func(ctx context.Context) error, options ...RetryOption) error {
	attempts := rules.DefaultAttempts
	for _, option := range options {
		attempts = option.attempts
	}
	if attempts < 1 {
		return invalid("Attempts is %d; pass 1 or more", attempts)
	}
	for pause := firstPause; ; attempts-- {
		r := &retryRun{outer: findRetryRun(ctx)}
		err := work(context.WithValue(ctx, retryRunKey{}, r))
		if attempts == 1 || rules.MayBeCommitted(err) || !r.replace(err) {
			return err
		}
		if sleep(ctx, pause); ctx.Err() != nil {
			return rules.Interrupted(err, ctx.Err())
		}
		if pause *= 2; pause > maxPause {
			pause = maxPause
		}
	}
}

// sleep waits for a random time between half of the limit and the limit.
func sleep(ctx context.Context, limit time.Duration) {
	random := rand.New(rand.NewSource(time.Now().UnixNano())) // Before Go 1.20, the shared one is equal in all processes.
	timer := time.NewTimer(limit - time.Duration(random.Int63n(int64(limit/2))))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// A retryRun is one call of the function of Retry. A nil one stands for code outside of Retry.
type retryRun struct {
	outer *retryRun

	mu         sync.Mutex
	mayCommit  int      // the transactions that are not known to be rolled back, including those of inner runs
	failures   []*Error // without those of inner runs, so nested calls do not multiply their attempts
	isReplaced bool
}

type retryRunKey struct{}

func findRetryRun(ctx context.Context) *retryRun {
	r, _ := ctx.Value(retryRunKey{}).(*retryRun)
	return r
}

// count adds n to the transactions that may commit, and reports whether another run has taken this one's place.
func (r *retryRun) count(n int) (isReplaced bool) {
	for ; r != nil; r = r.outer {
		r.mu.Lock()
		r.mayCommit += n
		isReplaced = isReplaced || r.isReplaced
		r.mu.Unlock()
	}
	return isReplaced
}

// watch runs a transaction as a part of this run.
func (r *retryRun) watch(transact func() error) error {
	if r.count(1) {
		r.count(-1)
		return invalid("this goroutine is left from a run that Retry has repeated, so its work would be done twice; " +
			"wait for it inside the function of Retry")
	}
	err := transact()
	if err != nil && !rules.MayBeCommitted(err) {
		r.count(-1)
		r.noteFailure(err)
	}
	return err
}

func (r *retryRun) noteFailure(err error) {
	var e *Error
	if r != nil && errors.As(err, &e) && e.Retryable {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.failures = append(r.failures, e); len(r.failures) > maxFailures {
			r.failures = r.failures[1:]
		}
	}
}

// replace reports whether a run that has returned err may be repeated. If so, the run can begin no more transactions.
func (r *retryRun) replace(err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, failure := range r.failures {
		r.isReplaced = r.isReplaced || r.mayCommit == 0 && errors.Is(err, failure)
	}
	return r.isReplaced
}
