package assent

import (
	"context"
	"errors"
	"sync"

	"assent/internal/fault"
	"assent/internal/rules"
	"assent/internal/seam"
)

// A turnstile lets one call at a time use a connection, or the transaction itself. It implements seam.Turnstile.
type turnstile struct {
	tx         *Tx
	resource   string
	link       seam.Link // nil for the transaction's own turnstile
	opened     seam.Link // link before seam.Intercept
	kind       seam.Kind
	wire       seam.Wire     // nil unless the branch is announced
	front      *Conn         // nil unless the link is of database/sql
	line       chan struct{} // a mutex for the statements that wait for an sql.Tx, so that its end wakes only one
	lock       chan struct{} // a mutex whose wait a context can end: full while held. It guards the next five fields
	stream     *stream       // the open result
	buffer     func() error  // reads the rest of that result into memory; nil if it cannot
	hasWritten bool          // a statement's result has shown a write
	hasBegun   bool          // on wire
	marker     string        // libtx's script for the wire, until the server has run it

	hasMarkerFailed bool // in a branch that was healthy until then; needs lock

	mu       sync.Mutex
	calls    int                // how many hold the lock or wait for it
	cancel   context.CancelFunc // cancels the latest call or its stream
	isSealed bool
}

type stream struct {
	turnstile *turnstile
	ctx       context.Context // the application's
	cancel    context.CancelFunc
	finish    func() error

	isBuffered bool // it has left the connection, and can still be read; needs the turnstile's lock
}

func newTurnstile(t *Tx, resource string) *turnstile {
	return &turnstile{tx: t, resource: resource, lock: make(chan struct{}, 1)}
}

func (g *turnstile) explainSeal() error {
	if err := g.tx.gate.CheckHalt(); err != nil {
		return err
	}
	return fault.Over()
}

// count adds n to the calls, and reports whether the turnstile is still open.
func (g *turnstile) count(n int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls += n
	return !g.isSealed
}

var errPanicked = errors.New("a call on the transaction has panicked")

// pass runs call while it holds the lock.
func (g *turnstile) pass(ctx context.Context, call func() error) error {
	defer g.count(-1)
	if !g.count(1) {
		return g.explainSeal()
	}
	select {
	case g.lock <- struct{}{}:
		defer func() { <-g.lock }()
	case <-ctx.Done():
		g.tx.gate.ForbidCommit(g.resource, ctx.Err())
		return ctx.Err()
	}
	if !g.count(0) || g.tx.gate.CheckHalt() != nil {
		return g.explainSeal()
	}
	g.tx.calls.Add(1)
	hasReturned := false
	defer func() {
		if !hasReturned {
			if g.front != nil {
				g.front.link.NotePanic()
			}
			g.tx.gate.ForbidCommit(g.resource, errPanicked)
		}
	}()
	err := call()
	hasReturned = true
	return g.noteError(ctx, err)
}

// noteError is Gate.NoteError for a call that holds the lock. If an abort has cancelled the call, it names the abort's reason.
func (g *turnstile) noteError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if g.link != nil && !g.tx.isReadOnly && rules.IsReadOnly(err) {
		g.link.Discard()
	}
	switch halt := g.tx.gate.CheckHalt(); {
	case halt == nil, g.count(0), errors.Is(err, halt), errors.Is(err, ErrLocked), rules.MayBeCommitted(err):
		return g.tx.gate.NoteError(ctx, g.resource, err, g.tx.txn.Check())
	default:
		return halt
	}
}

func (g *turnstile) Do(ctx context.Context, call func(context.Context) error) error {
	_, err := g.Open(ctx, func(ctx context.Context) (func() error, error) { return nil, call(ctx) })
	return err
}

func (g *turnstile) Open(ctx context.Context, call func(context.Context) (func() error, error)) (seam.Stream, error) {
	s := &stream{turnstile: g, ctx: ctx}
	return s, g.pass(ctx, func() (err error) {
		if err := g.makeWay(); err != nil {
			return err
		}
		for _, c := range [...]context.Context{ctx, g.tx.ctx} {
			if err := c.Err(); err != nil {
				return err
			}
		}
		inner, cancel := context.WithCancel(ctx)
		defer func() {
			if g.stream == nil {
				cancel()
			}
		}()
		g.mu.Lock()
		g.cancel, s.cancel = cancel, cancel
		isSealed := g.isSealed
		g.mu.Unlock()
		if isSealed {
			return g.explainSeal()
		}
		if s.finish, err = call(inner); err == nil && s.finish != nil {
			g.stream = s
		}
		return err
	})
}

// makeWay frees the connection from an open result. An error in that result forbids the commit, because its reader may
// never get that far.
func (g *turnstile) makeWay() error {
	s := g.stream
	if s == nil {
		return nil
	}
	if g.buffer == nil {
		return invalid("%s: the rows of an earlier query are still open; close them first", g.resource)
	}
	s.isBuffered = true
	err := g.noteError(s.ctx, g.buffer())
	if closeErr := s.closeLocked(); err == nil {
		err = closeErr
	}
	if err != nil {
		g.tx.gate.ForbidCommit(g.resource, err)
	}
	return err
}

func (s *stream) Do(call func() error) error {
	isClosed := false
	err := s.turnstile.pass(s.ctx, func() error {
		if isClosed = s.turnstile.stream != s && !s.isBuffered; isClosed {
			return nil
		}
		return call()
	})
	if isClosed {
		return invalid("%s: the rows are closed", s.turnstile.resource)
	}
	return err
}

func (s *stream) Close() error {
	s.turnstile.lock <- struct{}{}
	defer func() { <-s.turnstile.lock }()
	if !s.turnstile.count(0) && s.turnstile.stream != s {
		return s.turnstile.tx.gate.CheckHalt()
	}
	return s.closeLocked()
}

func (s *stream) closeLocked() error {
	if s == nil || s.turnstile.stream != s {
		return nil
	}
	defer s.cancel()
	s.turnstile.stream, s.turnstile.buffer = nil, nil
	return s.turnstile.noteError(s.ctx, s.finish())
}

var errStillRunning = errors.New("another goroutine was still using the transaction; wait for it before returning")

// seal refuses further calls, and cancels the one that is running. The program has not seen that call's result, so
// the transaction must not commit. An abort also cancels open rows, instead of reading them.
func (g *turnstile) seal(isAbort bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isSealed = true
	if g.calls > 0 && !isAbort {
		g.tx.gate.ForbidCommit(g.resource, errStillRunning)
	}
	if (g.calls > 0 || isAbort) && g.cancel != nil {
		g.cancel()
	}
}

// isTidy reports whether a sealed turnstile's connection has no running call, open rows or statements.
func (g *turnstile) isTidy() bool {
	select {
	case g.lock <- struct{}{}:
		defer func() { <-g.lock }()
		return g.stream == nil && (g.front == nil || g.front.link.IsTidy())
	default:
		return false
	}
}

// drain waits until a sealed turnstile's connection is idle.
func (g *turnstile) drain() {
	g.lock <- struct{}{}
	defer func() { <-g.lock }()
	_ = g.stream.closeLocked() // Ignore the error, which closeLocked has reported to the gate.
}
