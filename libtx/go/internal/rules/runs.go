package rules

import (
	"errors"
	"slices"
	"sync"

	"assent/internal/fault"
)

const maxFailures = 1024 // the most that a run remembers, so that one which polls for ever does not grow

// A Run is one call of the function of a retry, or of a service's function, which its caller's retry would repeat.
type Run struct {
	mu         sync.Mutex
	mayCommit  int     // the transactions and statements that are not known to be rolled back
	failures   []error // without those of inner runs, so nested calls do not multiply their attempts
	isReplaced bool
}

// AnyRun is a *Run of any copy of this module in the program. All copies must keep this type as it is.
type AnyRun = interface {
	Count(n int) (isReplaced bool)
	NoteFailure(err error)
}

// Count adds n to the work that may commit, and reports whether another run has taken this one's place.
func (r *Run) Count(n int) (isReplaced bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mayCommit += n
	return r.isReplaced
}

// HasLastingWork reports whether some of its work is not known to be rolled back.
func (r *Run) HasLastingWork() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mayCommit > 0
}

// NoteFailure notes a temporary error of a transaction or lock.
func (r *Run) NoteFailure(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failures = append(r.failures, err); len(r.failures) > maxFailures {
		r.failures = r.failures[1:]
	}
}

// MayRepeat reports whether the run may be repeated after err. If so, it keeps the run's leftover work from committing.
func (r *Run) MayRepeat(err error) bool {
	if MayBeCommitted(err) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, failure := range r.failures {
		r.isReplaced = r.isReplaced || r.mayCommit == 0 && errors.Is(err, failure)
	}
	return r.isReplaced
}

// Runs are those that enclose some code, the innermost first.
type Runs []AnyRun

// With returns these runs, followed by those of more that are new.
func (rs Runs) With(more Runs) Runs {
	all := rs[:len(rs):len(rs)]
	for _, r := range more {
		if !slices.Contains(rs, r) {
			all = append(all, r)
		}
	}
	return all
}

// NoteWork counts work that is about to run and may commit. It refuses the work if one of the runs has been repeated.
func (rs Runs) NoteWork() error {
	isLate := false
	for _, r := range rs {
		isLate = r.Count(1) || isLate
	}
	if !isLate {
		return nil
	}
	rs.NoteRollback()
	return fault.Newf(fault.Invalid, "this goroutine is left from a run that Retry has repeated, so its work would be "+
		"done twice; wait for it inside the function of Retry")
}

// NoteRollback takes one NoteWork back.
func (rs Runs) NoteRollback() {
	for _, r := range rs {
		r.Count(-1)
	}
}

// NoteOutside counts a statement outside of a transaction as work, unless it is harmless. Call it before the statement
// runs. plain is the driver's own transaction around it, or nil.
func (rs Runs) NoteOutside(text string, plain *PlainTx) error {
	if plain != nil {
		rs = rs.With(plain.Runs)
	}
	switch {
	case len(rs) == 0:
		return nil
	case plain != nil && mayEndPlainTx(text):
		return rs.NoteWork()
	case !mayWrite(text):
		return nil
	case plain == nil:
		return rs.NoteWork()
	}
	all := plain.written.With(rs)
	err := all[len(plain.written):].NoteWork()
	if err == nil {
		plain.written = all
	}
	return err
}

// A PlainTx is a driver's own transaction. Its writes stop a retry unless it rolls back.
type PlainTx struct {
	Runs    Runs // those around its begin
	written Runs // those that count it as work
}

// NoteRollback takes its writes back from the runs. Call it at most once.
func (p *PlainTx) NoteRollback() { p.written.NoteRollback() }
