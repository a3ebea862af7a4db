package assent

import (
	"cmp"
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
	abort := func(explain func() error) {
		t.endOnce.Do(func() {
			reason := explain()
			_ = t.gate.Stop(reason)
			if cause, isTooOld := errors.AsType[tooOldError](reason); isTooOld {
				t.tooOldCause = cause
				close(t.tooOld)
			}
			t.keepTrace() // Keep the trace for a span, because the function may still ask for the commit.
			t.finish(nil, true)
		})
	}
	t.deadline, t.tooOld = time.Now().Add(t.client.timeout), make(chan struct{})
	timer := time.AfterFunc(t.client.timeout, func() { abort(t.explainAge) })
	if t.ctx.Done() == nil {
		return func() { timer.Stop() }
	}
	stopped := make(chan struct{})
	go func() {
		select {
		case <-t.ctx.Done():
			abort(t.ctx.Err)
		case <-stopped:
		}
	}()
	return func() { timer.Stop(); close(stopped) }
}

// A tooOldError is the cause of each error that the transaction's timeout leads to.
type tooOldError struct {
	outage string // blames the coordinators; "" if they have been answering
}

func (e tooOldError) Error() string {
	return "the transaction has reached Options.TransactionTimeout; " + cmp.Or(e.outage, "shorten it, or raise that limit")
}

// explainAge must run in endOnce, because the backend may be closed after the transaction's end.
func (t *Tx) explainAge() error {
	return &Error{Code: ErrRolledBack, Message: fmt.Sprintf("rolled back after %v", t.client.timeout),
		Err: tooOldError{t.client.backend.ExplainTimeout(t.client.timeout)}}
}

// finish takes the connections from the program, and commits, votes or rolls back. It runs in endOnce.
//
//	step           acts on                   so that
//	1. seal        t.poolTurnstile           no further branch begins; a login may still run, so nothing waits here
//	2. seal, drain t.turnstile               no call on the transaction itself runs, such as Lock
//	3. seal        each branch's turnstile   the program sends no further statement
//	4. tidy        each busy branch          its call has returned, and its rows are closed
//	   and check   its probe, if it has one  a savepoint shows whether hidden SQL has undone a part of the branch
//	5. report      each branch, to libtx     libtx knows its status and writes, or that its marker was never set
//	6. decide      t.gate                    any reason against the commit, from any step, leads to a rollback
func (t *Tx) finish(workErr error, isAbort bool) {
	defer t.releaseKeptLocks()
	pools.Leave(&t.borrower)
	t.poolTurnstile.seal(isAbort)
	t.turnstile.seal(isAbort)
	t.turnstile.drain()
	t.giveUpRequests()
	for _, b := range t.branches {
		b.seal(isAbort)
	}
	for _, b := range t.branches {
		if (t.gate.HasProbe(b.resource) || !b.isTidy()) && !t.tidy(b, workErr == nil && !isAbort) {
			continue
		}
		// Close the connection if its marker has failed, or libtx would think that the program ended the branch.
		if b.marker != "" && b.hasMarkerFailed {
			t.txn.Abandon(b.link)
			go b.link.Release(true)
			continue
		}
		if b.hasBegun {
			t.txn.NoteStatus(b.link, b.wire.Status())
		}
		if b.hasWritten {
			t.txn.NoteWrite(b.link)
		}
		if t.gate.MustClose(b.resource) {
			b.link.Discard()
		}
	}
	t.ending.deadlock = t.txn.Check()
	t.gate.ForbidCommit("", t.ctx.Err())
	keepsLocks := len(t.locks.List()) > 0
	t.ending.triedCommit = t.gate.CheckCommit(workErr == nil) && t.gate.Stop(t.checkKeptLocks()) == nil &&
		t.gate.Stop(t.orderBranches()) == nil
	if t.join != nil {
		t.planVote(workErr)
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
		// Wait for the branches if it keeps locks, because a lock's next owner must see the changes.
		t.ending.err = t.txn.Commit(t.ctx, t.waits || keepsLocks)
	}
}

// orderBranches marks the branches whose row locks must outlast the other commits.
func (t *Tx) orderBranches() error {
	for _, resource := range t.gate.ChooseLast(t.join != nil) {
		if err := t.txn.CommitLast(resource); err != nil {
			return err
		}
	}
	return nil
}

// tidy waits for the branch's running call, and closes its rows and statements. A driver may wait for a silent server
// in spite of its context, while the other branches hold their rows. tidy then gives the branch up, and returns false.
func (t *Tx) tidy(b *branch, wantsCommit bool) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		b.drain()
		_ = b.noteError(t.ctx, b.link.Tidy())
		if wantsCommit && t.gate.HasProbe(b.resource) {
			b.checkProbe(t.ctx)
		}
	}()
	limit, cancel := context.WithDeadline(t.ctx, t.deadline)
	defer cancel()
	select {
	case <-done:
		return true
	case <-limit.Done():
	}
	if t.gate.Stop(t.ctx.Err()) == nil {
		_ = t.gate.Stop(t.explainAge())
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
	if err = t.explainEnd(workErr); err != nil {
		err = t.forbidRetry(err)
	}
	t.gate.NoteEnd()
	return err
}

// explainEnd chooses the error of Transact. The gate has up to four reasons (rules.State): a halt has stopped all calls,
// a veto forbids the commit, a refusal is a server's latest error, and a conflict is its latest temporary one.
//
// The first row that applies gives the error:
//
//	if                                            the error is                                in
//	the commit was tried                          libtx's, or nil; a refusal is its cause     explainCommit
//	the rollback has failed                       libtx's                                     explainEnd
//	it is a deadlock's victim, unknown to cause   the deadlock                                chooseError
//	workErr is Assent's own, or is not temporary  workErr                                     chooseError
//	otherwise                                     ErrRolledBack, retryable if its cause is    explainRollback
//
// The cause is workErr. If that is nil, it is the veto, but a halt goes first unless the rollback has failed. The
// errors of the last three rows then pass the first two of these corrections, and end applies the third to all:
//
//	if                                            the error becomes                           in
//	isInContext, after a temporary conflict/veto  retryable, as an ORM may hide the cause     restoreCause
//	the halt is an *Error                         the halt, unless workErr can safely stand   explainHalt
//	a service may have committed by itself        not retryable                               forbidRetry
func (t *Tx) explainEnd(workErr error) error {
	state := t.gate.State()
	veto, refusal, conflict, halt := state.Veto, state.Refusal, state.Conflict, state.Halt
	if t.ending.triedCommit && t.ending.err == nil {
		return nil
	} else if t.ending.triedCommit {
		return explainCommit(t.ending.err, refusal)
	}
	cause := rules.Failure{Err: workErr}
	for _, known := range [...]rules.Failure{refusal, veto} {
		if workErr == nil {
			cause = known
		} else if known.Err != nil && errors.Is(workErr, known.Err) {
			cause.Resource = known.Resource
		}
	}
	if t.ending.err != nil {
		return rules.WithCause(t.ending.err, cause.Err)
	}
	if workErr == nil && halt != nil {
		cause = rules.Failure{Err: halt}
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
	_, isTooOld := halt.Err.(tooOldError)
	var own *Error
	switch {
	case workErr == nil, workErr == error(halt), errors.Is(halt, workErr):
		return &result
	case rules.MayBeCommitted(halt), errors.As(chosen, &own) && own.Retryable && !isTooOld:
		return rules.WithCause(&result, workErr)
	}
	return chosen
}

// chooseError returns the function's error, or one that says more about the rollback.
func (t *Tx) chooseError(workErr error, cause rules.Failure) error {
	deadlock := t.ending.deadlock
	if deadlock != nil && !errors.Is(cause.Err, ErrDeadlock) {
		return rules.WithCause(deadlock, cause.Err)
	}
	rolledBack := t.explainRollback(cause)
	if workErr == nil && deadlock == nil && cause.Err != t.ctx.Err() && cause.Err != errStillRunning {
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
func (t *Tx) restoreCause(err error, causes ...rules.Failure) error {
	var own *Error
	if errors.As(err, &own) && (own.Retryable || own.Code != ErrRolledBack) || t.ctx.Err() != nil {
		return err
	}
	for _, cause := range causes {
		if e := t.explainRollback(cause); e.Retryable {
			e.Message += " after " + strings.TrimPrefix(cause.Err.Error(), "assent: ")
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
func explainCommit(err error, refusal rules.Failure) error {
	var e *Error
	if errors.As(err, &e) && e.Resource == refusal.Resource && e.SQLState == rules.SQLStateInFailedTransaction {
		if e.Code == ErrRolledBack && refusal.Err != nil {
			e.Message = describeIgnored(e.Resource)
		}
		return rules.WithCause(err, refusal.Err)
	}
	return err
}

// explainRollback describes a transaction that is rolled back everywhere.
func (t *Tx) explainRollback(cause rules.Failure) *Error {
	e := &Error{Code: ErrRolledBack, Message: "rolled back", Resource: cause.Resource, TransactionID: t.ID(),
		Err: cause.Err}
	if own, ok := errors.AsType[*Error](cause.Err); ok {
		e.SQLState, e.Number, e.Retryable = own.SQLState, own.Number, own.Retryable
		if own.Resource != "" {
			e.Resource = own.Resource
		}
		if own.Code == ErrDeadlock {
			e.Code = ErrDeadlock
		}
	} else if found, ok := rules.FindServerError(cause.Err); ok {
		e.SQLState, e.Number = found.SQLState, found.Number
		e.Retryable = found.IsTemporary()
	}
	return e
}
