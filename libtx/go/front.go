package assent

// A Conn returns its *sql.Rows and *sql.Stmt from a second sql.DB, the front, whose driver passes each call through the
// turnstile to the real connection. Those of the real connection would bypass the turnstile: nobody could close a
// statement's rows before the commit, and lib/pq would take their end for the answer to PREPARE TRANSACTION.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"sync"

	"assent/internal/drivers/patches"
	"assent/internal/drivers/sqllink"
	"assent/internal/fault"
	"assent/internal/rules"
)

var (
	deadFront     *sql.DB // refuses every call
	deadFrontOnce sync.Once
)

func (c *Conn) openFront(ctx context.Context) *sql.DB {
	if ctx.Err() != nil { // Show the error to the turnstile, because the front would fail without calling its driver.
		_ = c.turnstile.Do(ctx, func(ctx context.Context) error { return ctx.Err() })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isOver {
		deadFrontOnce.Do(func() { deadFront = sql.OpenDB(frontConn{}) })
		return deadFront
	}
	if c.front == nil {
		c.front = sql.OpenDB(frontConn{Conn: c})
	}
	return c.front
}

func (c *Conn) closeFront() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isOver = true
	if c.front != nil {
		_ = c.front.Close()
	}
}

// frontConn is the front's connector, driver and connection. It has no state, so the front may open any number. It is
// also a handle's target inside a transaction.
type frontConn struct {
	*Conn
	isRouted bool           // a handle uses it, so its rows make way for other statements
	owner    *rules.Nested  // or nil
	session  *rules.Session // nil unless isRouted
}

func (f frontConn) passage(text string, args []any) statements {
	return statements{turnstile: f.turnstile, texts: []string{text}, args: func(int) []any { return args },
		mayRewrite: patches.MayRewrite(args), owner: f.owner, session: f.session}
}

func (f frontConn) Connect(context.Context) (driver.Conn, error) { return f.Open("") }
func (f frontConn) Driver() driver.Driver                        { return f }
func (frontConn) Begin() (driver.Tx, error)                      { return nil, driver.ErrSkip }
func (frontConn) Prepare(string) (driver.Stmt, error)            { return nil, driver.ErrSkip }
func (frontConn) Close() error                                   { return nil }
func (frontConn) CheckNamedValue(*driver.NamedValue) error       { return nil }

func (f frontConn) Open(string) (driver.Conn, error) {
	if f.Conn == nil {
		return nil, fault.Over()
	}
	return f, nil
}

// hideBadConn removes driver.ErrBadConn from the error's chain, so that database/sql does not repeat the call.
func hideBadConn(err error) error {
	var e *Error
	if !errors.Is(err, driver.ErrBadConn) || !errors.As(err, &e) {
		return err
	}
	plain := *e
	plain.Err = errors.New(e.Err.Error())
	return &plain
}

func restoreArguments(values []driver.NamedValue) []any {
	args := make([]any, len(values))
	for i, v := range values {
		if args[i] = v.Value; v.Name != "" {
			args[i] = sql.Named(v.Name, v.Value)
		}
	}
	return args
}

func (f frontConn) ExecContext(ctx context.Context, query string, values []driver.NamedValue) (driver.Result, error) {
	args := restoreArguments(values)
	result, err := f.passage(query, args).exec(ctx, func(ctx context.Context) (sql.Result, error) {
		return f.link.Conn.ExecContext(ctx, query, args...)
	})
	return result, hideBadConn(err)
}

func (f frontConn) QueryContext(ctx context.Context, query string, values []driver.NamedValue) (driver.Rows, error) {
	args := restoreArguments(values)
	return f.openRows(ctx, query, args, func(ctx context.Context) (*sql.Rows, error) {
		return f.link.Conn.QueryContext(ctx, query, args...)
	})
}

func (f frontConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	s := frontStmt{conn: f, text: query}
	err := f.turnstile.Do(ctx, func(ctx context.Context) (err error) {
		if s.stmt, s.isKept = f.kept[query]; s.isKept {
			return nil
		}
		// Announce the statement already, because a failure must fail the branch, and lib/pq starts a COPY here.
		if f.turnstile.wire != nil {
			if err := f.turnstile.announce(ctx, query); err != nil {
				return err
			}
		}
		if s.stmt, err = f.link.Prepare(ctx, query); err == nil && f.isRouted {
			s.isKept = f.keep(query, s.stmt)
		}
		return err
	})
	return s, hideBadConn(err)
}

const maxKeptStatements = 64

// keep saves a handle's statement until the transaction ends, because each call prepares it for a new router. It skips
// any text that contains COPY, even after a comment, because lib/pq can run such a statement only once.
func (c *Conn) keep(query string, stmt *sql.Stmt) bool {
	if len(c.kept) == maxKeptStatements || strings.Contains(strings.ToUpper(query), "COPY") {
		return false
	}
	if c.kept == nil {
		c.kept = map[string]*sql.Stmt{}
	}
	c.kept[query] = stmt
	return true
}

type frontStmt struct {
	contextOnly
	conn   frontConn
	text   string
	stmt   *sql.Stmt
	isKept bool
}

// contextOnly has the methods of a driver.Stmt that only takes calls with a context, and does not count arguments.
type contextOnly struct{}

func (contextOnly) NumInput() int                              { return -1 }
func (contextOnly) Exec([]driver.Value) (driver.Result, error) { return nil, driver.ErrSkip }
func (contextOnly) Query([]driver.Value) (driver.Rows, error)  { return nil, driver.ErrSkip }

// Close leaves the real statement to the link, because the connection may be busy now.
func (s frontStmt) Close() error {
	if !s.isKept {
		s.conn.link.Retire(s.stmt)
	}
	return nil
}

func (s frontStmt) ExecContext(ctx context.Context, values []driver.NamedValue) (driver.Result, error) {
	args := restoreArguments(values)
	result, err := s.conn.passage(s.text, args).exec(ctx, func(ctx context.Context) (sql.Result, error) {
		return s.stmt.ExecContext(ctx, args...)
	})
	return result, hideBadConn(err)
}

func (s frontStmt) QueryContext(ctx context.Context, values []driver.NamedValue) (driver.Rows, error) {
	args := restoreArguments(values)
	return s.conn.openRows(ctx, s.text, args, func(ctx context.Context) (*sql.Rows, error) {
		return s.stmt.QueryContext(ctx, args...)
	})
}

func (f frontConn) openRows(ctx context.Context, text string, args []any,
	query func(context.Context) (*sql.Rows, error)) (driver.Rows, error) {
	r := &frontRows{}
	var err error
	r.stream, err = f.passage(text, args).Open(ctx, func(ctx context.Context) (func() error, error) {
		rows, err := query(ctx)
		if err != nil {
			return nil, err
		}
		if r.start(rows); f.isRouted {
			f.turnstile.buffer = r.buffer
		}
		return func() error { f.turnstile.NoteRows(text, r.count); return sqllink.CloseRows(rows) }, nil
	})
	return r, hideBadConn(err)
}
