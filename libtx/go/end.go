package assent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"assent/internal/rules"
	"assent/internal/seam"
)

// An ending is what the commit or rollback has found.
type ending struct {
	triedCommit bool
	deadlock    error
	err         error // the backend's result
}

// watchLimits rolls back as soon as the context ends or the time is up, whatever the function is waiting for.
func (t *Tx) watchLimits() (stop func()) {
	abort := func(reason error) {
		t.endOnce.Do(func() {
			_ = t.stop(reason)
			t.keepTrace() // The function may still ask for the commit.
			t.finish(nil, true)
		})
	}
	t.deadline = time.Now().Add(t.client.timeout)
	timer := time.AfterFunc(t.client.timeout, func() { abort(t.explainAge()) })
	if t.ctx.Done() == nil {
		return func() { timer.Stop() }
	}
	stopped := make(chan struct{})
	go func() {
		select {
		case <-t.ctx.Done():
			abort(t.ctx.Err())
		case <-stopped:
		}
	}()
	return func() { timer.Stop(); close(stopped) }
}

var errTooOld = errors.New("the transaction has reached Options.TransactionTimeout; shorten it, or raise that limit")

func (t *Tx) explainAge() error {
	return &Error{Code: ErrRolledBack, Message: fmt.Sprintf("rolled back after %v", t.client.timeout), Err: errTooOld}
}

// finish takes the connections from the program, and commits, votes or rolls back. It runs in endOnce.
func (t *Tx) finish(workErr error, isAbort bool) {
	t.poolTurnstile.seal(isAbort)
	t.turnstile.seal(isAbort)
	t.turnstile.drain()
	for _, b := range t.branches {
		b.seal(isAbort)
	}
	for _, b := range t.branches {
		if (b.isTidy() || t.tidy(b)) && b.hasWritten {
			t.txn.NoteWrite(b.link)
		}
	}
	t.ending.deadlock = t.txn.Check()
	t.ending.triedCommit = t.collectVetoes() && workErr == nil && t.stop(t.checkHistory()) == nil
	if t.join != nil && !t.ending.triedCommit {
		t.txn.Refuse(t.explainRefusal(workErr))
	}

	t.turnstile.lock <- struct{}{} // ID reads the backend under this lock.
	defer func() { <-t.turnstile.lock }()
	switch {
	case !t.ending.triedCommit:
		limit, cancel := context.WithDeadline(t.ctx, t.deadline)
		defer cancel()
		t.ending.err = t.txn.Rollback(limit)
	case t.join != nil:
		t.ending.err = t.txn.Vote()
	default:
		t.ending.err = t.txn.Commit(t.waits)
	}
}

// tidy waits for the branch's running call, and closes its rows and statements. A driver may wait for a silent server
// in spite of its context, while the other branches hold their rows. tidy then gives the branch up, and returns false.
func (t *Tx) tidy(b *branch) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		b.drain()
		_ = b.noteError(t.ctx, b.link.Tidy())
	}()
	limit, cancel := context.WithDeadline(t.ctx, t.deadline)
	defer cancel()
	select {
	case <-done:
		return true
	case <-limit.Done():
	}
	if t.stop(t.ctx.Err()) == nil {
		_ = t.stop(t.explainAge())
	}
	b.seal(true)
	select {
	case <-done:
		return true
	case <-time.After(seam.RollbackGrace):
	}
	t.txn.Abandon(b.link)
	go func() { <-done; b.link.Release(true) }()
	return false
}

// collectVetoes gathers the reasons that forbid the commit, and reports whether there are none.
func (t *Tx) collectVetoes() bool {
	t.forbidCommit("", t.ctx.Err())
	t.mu.Lock()
	defer t.mu.Unlock()
	if ignored := t.history.findFailure(); ignored.err != nil && t.veto.err == nil {
		t.veto = ignored
	}
	return t.veto.err == nil
}

func (t *Tx) checkHistory() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.history.checkNested(); err != nil {
		return err
	}
	return t.history.checkRemoteCalls()
}

// end returns the result of Transact.
func (t *Tx) end(workErr error) (err error) {
	if workErr == nil {
		if endSpan := t.startSpan(); endSpan != nil {
			defer func() { endSpan(err) }()
		}
	}
	t.endOnce.Do(func() { t.finish(workErr, t.ctx.Err() != nil) })
	for _, b := range t.branches {
		if b.front != nil {
			b.front.closeFront()
		}
	}
	if t.join != nil {
		*t.join.vote = t.txn.VoteText()
	}
	err = t.explainEnd(workErr)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.halt = nil // Later calls get errOver.
	return err
}

func (t *Tx) explainEnd(workErr error) error {
	t.mu.Lock()
	veto, refusal, conflict, halt := t.veto, t.refusal, t.conflict, t.halt
	t.mu.Unlock()
	if t.ending.triedCommit {
		return explainCommit(t.ending.err, refusal)
	}
	cause := failure{err: workErr}
	for _, known := range [...]failure{refusal, veto} {
		if workErr == nil {
			cause = known
		} else if known.err != nil && errors.Is(workErr, known.err) {
			cause.resource = known.resource
		}
	}
	if t.ending.err != nil {
		return withCause(t.ending.err, cause.err)
	}
	if workErr == nil && halt != nil {
		cause = failure{err: halt}
	}
	err := t.chooseError(workErr, cause)
	if t.isInContext {
		err = t.restoreCause(err, conflict, veto)
	}
	if own, ok := halt.(*Error); ok {
		return t.explainHalt(own, workErr, err)
	}
	return err
}

// explainHalt returns the function's error unchanged, unless that would invite a retry or hide a possible commit.
func (t *Tx) explainHalt(halt *Error, workErr, chosen error) error {
	result := *halt
	result.TransactionID = t.ID()
	var own *Error
	switch {
	case workErr == nil, workErr == error(halt), errors.Is(halt, workErr):
		return &result
	case rules.MayBeCommitted(halt), errors.As(chosen, &own) && own.Retryable && halt.Err != errTooOld:
		return withCause(&result, workErr)
	}
	return chosen
}

// chooseError returns the function's error, or one that says more about the rollback.
func (t *Tx) chooseError(workErr error, cause failure) error {
	deadlock := t.ending.deadlock
	if deadlock != nil && !errors.Is(cause.err, ErrDeadlock) {
		return withCause(deadlock, cause.err)
	}
	rolledBack := t.explainRollback(cause)
	if workErr == nil && deadlock == nil && cause.err != t.ctx.Err() && cause.err != errStillRunning {
		rolledBack.Message = describeIgnored(rolledBack.Resource)
	}
	var own *Error
	if workErr != nil && (!rolledBack.Retryable || errors.As(workErr, &own)) {
		return workErr
	}
	return rolledBack
}

// restoreCause makes err retryable if the transaction has met a temporary error. An ORM may have dropped that cause,
// or have replaced it with the error of its own rollback.
func (t *Tx) restoreCause(err error, causes ...failure) error {
	var own *Error
	if errors.As(err, &own) && (own.Retryable || own.Code != ErrRolledBack) || t.ctx.Err() != nil {
		return err
	}
	for _, cause := range causes {
		if e := t.explainRollback(cause); e.Retryable {
			e.Message += " after " + strings.TrimPrefix(cause.err.Error(), "assent: ")
			e.Err = err
			return e
		}
	}
	return err
}

func describeIgnored(resource string) string {
	const text = "rolled back, because the function ignored an error"
	if resource == "" {
		return text
	}
	return text + " on " + resource
}

// explainCommit adds the statement's error that has failed the transaction. Whether a retry is safe stays as libtx says.
func explainCommit(err error, refusal failure) error {
	var e *Error
	if errors.As(err, &e) && e.Resource == refusal.resource && e.SQLState == rules.SQLStateInFailedTransaction {
		if e.Code == ErrRolledBack && refusal.err != nil {
			e.Message = describeIgnored(e.Resource)
		}
		return withCause(err, refusal.err)
	}
	return err
}

// explainRollback describes a transaction that is rolled back everywhere.
func (t *Tx) explainRollback(cause failure) *Error {
	e := &Error{Code: ErrRolledBack, Message: "rolled back", Resource: cause.resource, TransactionID: t.ID(),
		Err: cause.err}
	var own *Error
	if errors.As(cause.err, &own) {
		e.SQLState, e.Number, e.Retryable = own.SQLState, own.Number, own.Retryable
		if own.Resource != "" {
			e.Resource = own.Resource
		}
		if own.Code == ErrDeadlock {
			e.Code = ErrDeadlock
		}
	} else if found, ok := rules.FindServerError(cause.err); ok {
		e.SQLState, e.Number = found.SQLState, found.Number
		e.Retryable = found.IsTemporary()
	}
	return e
}
