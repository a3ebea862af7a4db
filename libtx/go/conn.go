package assent

import (
	"context"
	"database/sql"
	"sync"

	"assent/internal/drivers/sqllink"
	"assent/internal/seam"
)

// A Conn is a transaction's branch on a connection of database/sql. It fits the interface DBTX of sqlc.
//
// The transaction's end closes its statements and rows, and all later calls fail with ErrInvalid. As with an sql.Tx,
// close the rows of one query before the next statement.
type Conn struct {
	link      *sqllink.Link
	turnstile *turnstile
	kept      map[string]*sql.Stmt // by their text; used only inside the turnstile

	mu     sync.Mutex
	isOver bool
	front  *sql.DB // see front.go
}

// Conn takes a connection from db, and begins the transaction's branch on resource there. A second call for the
// resource returns the same Conn. The transaction's end returns the connection to db. A handle from Open shares
// the branch, and may be passed as db.
//
// Take connections from the pools in the same order everywhere. If transactions hold all of them and wait for each
// other, the youngest fails with ErrDeadlock.
func (t *Tx) Conn(ctx context.Context, resource string, db *sql.DB) (*Conn, error) {
	if h := findHandle(db); h != nil {
		db = h.primary
	}
	limit := func() int { return db.Stats().MaxOpenConnections }
	g, err := t.enlist(ctx, resource, seam.Pool{Key: db, Limit: limit, Open: func(ctx context.Context, g seam.Turnstile) (seam.Link, error) {
		link, err := sqllink.Open(ctx, db)
		if err != nil {
			return nil, err
		}
		own := g.(*turnstile)
		own.line = make(chan struct{}, 1)
		own.front = &Conn{link: link, turnstile: own}
		if err := link.PresetIsolation(ctx, t.isolation); err != nil {
			link.Release(true)
			return nil, err
		}
		return link, nil
	}})
	if err != nil {
		return nil, err
	}
	t.conns.Store(connKey{resource, db}, g.front)
	return g.front, nil
}

type connKey struct {
	resource string
	db       *sql.DB
}

// findConn returns the transaction's connection for the handle, or nil if it has none yet. It never waits.
func (t *Tx) findConn(h *handle) *Conn {
	found, _ := t.conns.Load(connKey{h.resource, h.primary})
	conn, _ := found.(*Conn)
	return conn
}

// ExecContext is like that of sql.Tx.
func (c *Conn) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return frontConn{Conn: c}.passage(query, args).exec(ctx, func(ctx context.Context) (sql.Result, error) {
		return c.link.Conn.ExecContext(ctx, query, args...)
	})
}

// PrepareContext is like that of sql.Tx.
func (c *Conn) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return c.openFront(ctx).PrepareContext(ctx, query)
}

// QueryContext is like that of sql.Tx.
func (c *Conn) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return c.openFront(ctx).QueryContext(ctx, query, args...)
}

// QueryRowContext is like that of sql.Tx.
func (c *Conn) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return c.openFront(ctx).QueryRowContext(ctx, query, args...)
}
