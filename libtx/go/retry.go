package assent

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"assent/internal/rules"
	"assent/internal/running"
	"assent/internal/seam"
)

const (
	firstPause = rules.FirstPauseMs * time.Millisecond
	maxPause   = rules.MaxPauseMs * time.Millisecond
)

// A RetryOption is an option of Retry.
type RetryOption struct{ attempts int }

// Attempts sets how often Retry runs the function at most. The default is 5.
func Attempts(n int) RetryOption { return RetryOption{n} }

// Retry calls work, and calls it again after a short random pause if it fails with a Retryable error of Transact or
// Client.Lock. It returns the last error. If ctx ends in a pause, that error also matches the context's.
//
// work must pass the context that it gets to every call. Retry does not repeat a run in which a transaction has
// committed, may have committed, or is still open, or in which a handle or an asynq client has written outside of a
// transaction. It knows nothing of other effects.
//
// Inside a transaction it runs work once, unless ctx is from Outside and the run has not used that transaction.
func Retry(ctx context.Context, work func(ctx context.Context) error, options ...RetryOption) error {
	attempts := rules.DefaultAttempts
	for _, option := range options {
		attempts = option.attempts
	}
	outer, origin := findOpenTx(ctx)
	if attempts < 1 {
		return outer.reject("", invalid("Attempts is %d; pass 1 or more", attempts))
	}
	if outer != nil || origin == seam.Unidentified || origin == seam.OtherCopy {
		return work(ctx)
	}
	for pause := firstPause; ; attempts-- {
		r, isLeftAlone := &rules.Run{}, watchRunningTx()
		err := callInRun(ctx, r, work)
		if attempts == 1 || !isLeftAlone() || !r.MayRepeat(err) {
			return err
		}
		if sleep(ctx, pause); ctx.Err() != nil {
			return rules.Interrupted(err, ctx.Err())
		}
		pause = min(2*pause, maxPause)
	}
}

// callInRun calls work, and reports to r what that does.
func callInRun(ctx context.Context, r *rules.Run, work func(ctx context.Context) error) error {
	runs := rules.Runs{r}.With(findRuns(ctx))
	return running.RunRetry(runs, func() error { return work(context.WithValue(ctx, runsKey{}, []rules.AnyRun(runs))) })
}

// sleep waits for a random time between half of the limit and the limit.
func sleep(ctx context.Context, limit time.Duration) {
	timer := time.NewTimer(limit - rand.N(limit/2))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// watchRunningTx returns a function that reports whether the transaction around this goroutine has had no call since.
func watchRunningTx() (isLeftAlone func() bool) {
	t, _ := findRunningTx()
	if t == nil {
		return func() bool { return true }
	}
	calls := t.calls.Load()
	return func() bool { return t.calls.Load() == calls }
}

// findRuns returns the runs of Retry around a call. It also asks the goroutine, because the call may lack their
// context.
func findRuns(ctx context.Context) rules.Runs {
	inContext, _ := ctx.Value(runsKey{}).([]rules.AnyRun)
	onGoroutine, _ := running.FindRetry().(rules.Runs)
	return rules.Runs(inContext).With(onGoroutine)
}

// noteFailure lets the context's run be repeated if it returns this error, and the error is temporary.
func noteFailure(ctx context.Context, err error) {
	var e *Error
	if runs, ok := ctx.Value(runsKey{}).([]rules.AnyRun); ok && errors.As(err, &e) && e.Retryable {
		runs[0].NoteFailure(e)
	}
}

func init() {
	seam.NoteOutside = func(ctx context.Context) error { return findRuns(ctx).NoteWork() }
}
