package assent

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"

	"assent/internal/rules"
	"assent/internal/seam"
)

// A routedStmt is a handle's prepared statement. Each call's context chooses the target, which prepares it on demand.
type routedStmt struct {
	contextOnly
	router *router
	text   string
	loan   int       // router.loans at the start
	shared *sql.Stmt // from poolStatements, or nil

	target target // the one that has prepared bound, or nil
	bound  boundStmt
}

type boundStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// PrepareContext accepts any context, because it writes nothing. If the right target is in doubt, it leaves the
// preparing to the statement's first call.
func (r *router) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	s := &routedStmt{router: r, text: query, loan: r.loans}
	t := r.tx
	if t == nil && r.pooled == nil {
		var origin seam.Origin
		if t, origin = findTx(ctx); origin != seam.InContext && origin != seam.Unrelated && origin != seam.LeftOnPurpose {
			return s, nil
		}
	}
	// Leave it to the first call too if it might wait for the pool. GORM makes every caller with the same text wait for
	// this call, and those callers may hold the pool's connections.
	if t != nil && t.findConn(r.handle) == nil && r.handle.primary.Stats().MaxOpenConnections > 0 {
		r.tx = t
		return s, nil
	}
	return s, r.check(ctx, s.bind(ctx, t))
}

func (s *routedStmt) bind(ctx context.Context, t *Tx) error {
	r := s.router
	to, err := r.reach(ctx, t)
	if err != nil || to == s.target {
		return err
	}
	_ = s.unbind()
	if front, ok := to.(frontConn); ok && front.turnstile.kind == seam.MySQL && rules.IsSavepointControl(s.text, true) {
		s.target, s.bound = to, textStmt{to: to, text: s.text}
		return nil
	}
	stmt, err := to.PrepareContext(ctx, s.text)
	if err != nil {
		return err
	}
	if s.target, s.bound = to, stmt.(boundStmt); t == nil {
		if r.prepared == nil {
			r.prepared = map[*routedStmt]bool{}
		}
		r.prepared[s] = true
	}
	return nil
}

func (s *routedStmt) unbind() error {
	bound := s.bound
	if bound == nil {
		return nil
	}
	s.target, s.bound = nil, nil
	delete(s.router.prepared, s)
	return bound.Close()
}

func (s *routedStmt) Close() error {
	if s.shared != nil {
		s.router.handle.statements.release(s.text)
	}
	return s.unbind()
}

// callStmt runs one call of the statement. If the statement has outlived its loan, it belongs to the sql.DB itself, so
// outside of a transaction it runs on any connection of the pool.
func callStmt[T any](ctx context.Context, s *routedStmt, call func(boundStmt) (T, error)) (result T, err error) {
	r := s.router
	t, err := r.findTx(ctx, s.text)
	if err != nil {
		return result, r.noteRefusal(ctx, s.text, err)
	}
	if t != nil || r.pooled != nil || s.loan == r.loans {
		if err = r.noteRefusal(ctx, s.text, s.bind(ctx, t)); err == nil {
			result, err = call(s.bound)
		}
		return result, r.check(ctx, err)
	}
	if s.shared == nil {
		s.shared, err = r.handle.statements.acquire(ctx, r.handle.db, s.text)
	}
	if err == nil {
		result, err = call(plainStmt{stmt: s.shared})
	}
	if errors.Is(err, driver.ErrBadConn) { // Hide driver.ErrBadConn, because the pool has already made all its retries.
		err = errors.New(err.Error())
	}
	return result, err
}

func (s *routedStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return callStmt(ctx, s, func(b boundStmt) (driver.Result, error) { return b.ExecContext(ctx, args) })
}

func (s *routedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return callStmt(ctx, s, func(b boundStmt) (driver.Rows, error) { return b.QueryContext(ctx, args) })
}

// A textStmt sends a savepoint's text with each call, because MySQL cannot prepare it. GORM avoids that only inside its
// own transaction.
type textStmt struct {
	contextOnly
	to   target
	text string
}

func (textStmt) Close() error { return nil }

func (s textStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.to.ExecContext(ctx, s.text, args)
}

func (s textStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.to.QueryContext(ctx, s.text, args)
}

// poolStatements lets all routers share one statement of the program's pool for each text.
type poolStatements struct {
	mu     sync.Mutex
	byText map[string]poolStatement
}

type poolStatement struct {
	stmt  *sql.Stmt
	users int
}

func (p *poolStatements) acquire(ctx context.Context, db *sql.DB, text string) (*sql.Stmt, error) {
	if stmt := p.join(text, nil); stmt != nil {
		return stmt, nil
	}
	fresh, err := db.PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	stmt := p.join(text, fresh)
	if stmt != fresh {
		_ = fresh.Close()
	}
	return stmt, nil
}

// join adds a user to the text's statement. If there is none, it takes fresh, which may be nil.
func (p *poolStatements) join(text string, fresh *sql.Stmt) *sql.Stmt {
	p.mu.Lock()
	defer p.mu.Unlock()
	entry, ok := p.byText[text]
	if !ok {
		entry.stmt = fresh
	}
	if p.byText == nil {
		p.byText = map[string]poolStatement{}
	}
	if entry.users++; entry.stmt != nil {
		p.byText[text] = entry
	}
	return entry.stmt
}

func (p *poolStatements) release(text string) {
	p.mu.Lock()
	entry := p.byText[text]
	if entry.users--; entry.users > 0 {
		p.byText[text] = entry
	} else {
		delete(p.byText, text)
	}
	p.mu.Unlock()
	if entry.users == 0 {
		_ = entry.stmt.Close()
	}
}
