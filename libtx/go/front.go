package assent

// A Conn must return *sql.Rows and *sql.Stmt. Those of the real connection would bypass the gate: nobody could close
// a statement's rows before the commit, and lib/pq would take their end for the answer to PREPARE TRANSACTION. So they
// come from a second sql.DB, the front, whose driver passes each call through the gate to the real connection.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"reflect"
	"sync"

	"assent/internal/seam"
)

var (
	deadFront     *sql.DB // refuses every call
	deadFrontOnce sync.Once
)

func (c *Conn) openFront(ctx context.Context) *sql.DB {
	if ctx.Err() != nil { // The front would fail without calling its driver, so the gate would miss the error.
		_ = c.gate.Do(ctx, func(ctx context.Context) error { return ctx.Err() })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isOver {
		deadFrontOnce.Do(func() { deadFront = sql.OpenDB(frontConn{}) })
		return deadFront
	}
	if c.front == nil {
		c.front = sql.OpenDB(frontConn{c})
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

// frontConn is the front's connector, driver and connection. It has no state, so the front may open any number.
type frontConn struct{ *Conn }

func (f frontConn) Connect(context.Context) (driver.Conn, error) { return f.Open("") }
func (f frontConn) Driver() driver.Driver                        { return f }
func (frontConn) Begin() (driver.Tx, error)                      { return nil, driver.ErrSkip }
func (frontConn) Prepare(string) (driver.Stmt, error)            { return nil, driver.ErrSkip }
func (frontConn) Close() error                                   { return nil }
func (frontConn) CheckNamedValue(*driver.NamedValue) error       { return nil }

func (f frontConn) Open(string) (driver.Conn, error) {
	if f.Conn == nil {
		return nil, errOver()
	}
	return f, nil
}

// hideBadConn keeps the front from repeating a call.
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

func (f frontConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return f.openRows(ctx, query, func(ctx context.Context) (*sql.Rows, error) {
		return f.link.conn.QueryContext(ctx, query, restoreArguments(args)...)
	})
}

func (f frontConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	s := frontStmt{conn: f, text: query}
	err := f.gate.Do(ctx, func(ctx context.Context) (err error) {
		s.stmt, err = f.link.prepare(ctx, query)
		return err
	})
	return s, hideBadConn(err)
}

type frontStmt struct {
	conn frontConn
	text string
	stmt *sql.Stmt
}

func (frontStmt) NumInput() int                              { return -1 }
func (frontStmt) Exec([]driver.Value) (driver.Result, error) { return nil, driver.ErrSkip }
func (frontStmt) Query([]driver.Value) (driver.Rows, error)  { return nil, driver.ErrSkip }

// Close leaves the real statement to the link, because the connection may be busy now.
func (s frontStmt) Close() error {
	s.conn.link.retire(s.stmt)
	return nil
}

func (s frontStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	result, err := s.conn.gate.exec(ctx, s.text, func(ctx context.Context) (sql.Result, error) {
		return s.stmt.ExecContext(ctx, restoreArguments(args)...)
	})
	return result, hideBadConn(err)
}

func (s frontStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.openRows(ctx, s.text, func(ctx context.Context) (*sql.Rows, error) {
		return s.stmt.QueryContext(ctx, restoreArguments(args)...)
	})
}

type frontRows struct {
	stream  seam.Stream
	rows    *sql.Rows
	columns []*sql.ColumnType
	count   int64 // the rows so far
	hasNext bool  // rows has already advanced to another result set
}

func (f frontConn) openRows(ctx context.Context, text string,
	query func(context.Context) (*sql.Rows, error)) (driver.Rows, error) {
	var r frontRows
	var err error
	r.stream, err = f.gate.For(text).Open(ctx, func(ctx context.Context) (func() error, error) {
		if r.rows, err = query(ctx); err != nil {
			return nil, err
		}
		r.columns, _ = r.rows.ColumnTypes() // It fails only if the rows have failed, and Next reports that.
		return func() error { f.gate.NoteRows(text, r.count); return closeRows(r.rows) }, nil
	})
	return &r, hideBadConn(err)
}

func closeRows(rows *sql.Rows) error {
	if err := rows.Close(); err != nil {
		return err
	}
	return rows.Err()
}

func (r *frontRows) Next(values []driver.Value) error {
	hasRow := false
	err := r.stream.Do(func() error {
		if r.hasNext {
			return nil
		}
		if hasRow = r.rows.Next(); !hasRow {
			r.hasNext = r.rows.Err() == nil && r.rows.NextResultSet()
			return r.rows.Err()
		}
		r.count++
		targets := make([]any, len(values))
		for i := range values {
			targets[i] = (*any)(&values[i])
		}
		return r.rows.Scan(targets...)
	})
	if err == nil && !hasRow {
		return io.EOF
	}
	return err
}

func (r *frontRows) HasNextResultSet() bool { return r.hasNext }

func (r *frontRows) NextResultSet() error {
	hasSet := false
	err := r.stream.Do(func() error {
		hasSet, r.hasNext = r.hasNext || r.rows.NextResultSet(), false
		r.columns, _ = r.rows.ColumnTypes()
		return r.rows.Err()
	})
	if err == nil && !hasSet {
		return io.EOF
	}
	return err
}

func (r *frontRows) Columns() []string {
	names := make([]string, len(r.columns))
	for i, column := range r.columns {
		names[i] = column.Name()
	}
	return names
}

func (r *frontRows) Close() error                            { return r.stream.Close() }
func (r *frontRows) ColumnTypeDatabaseTypeName(i int) string { return r.columns[i].DatabaseTypeName() }
func (r *frontRows) ColumnTypeLength(i int) (int64, bool)    { return r.columns[i].Length() }
func (r *frontRows) ColumnTypeNullable(i int) (bool, bool)   { return r.columns[i].Nullable() }
func (r *frontRows) ColumnTypeScanType(i int) reflect.Type   { return r.columns[i].ScanType() }

func (r *frontRows) ColumnTypePrecisionScale(i int) (int64, int64, bool) {
	return r.columns[i].DecimalSize()
}
