package assent

import (
	"context"
	"database/sql"
	"database/sql/driver"
)

// plainConn is the target of a handle outside of transactions.
type plainConn struct {
	conn interface { // an *sql.Conn or *sql.Tx
		ExecContext(context.Context, string, ...any) (sql.Result, error)
		QueryContext(context.Context, string, ...any) (*sql.Rows, error)
		PrepareContext(context.Context, string) (*sql.Stmt, error)
	}
}

func (p plainConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return copyResult(p.conn.ExecContext(ctx, query, restoreArguments(args)...))
}

func copyResult(result sql.Result, err error) (driver.Result, error) {
	if err != nil {
		return nil, err
	}
	var copied plainResult
	copied.id, copied.idErr = result.LastInsertId()
	copied.rows, copied.rowsErr = result.RowsAffected()
	return copied, nil
}

// A plainResult is a copy of a result. Reading the original would wait for the connection's next borrower, and block
// the router meanwhile.
type plainResult struct {
	id, rows       int64
	idErr, rowsErr error
}

func (r plainResult) LastInsertId() (int64, error) { return r.id, r.idErr }
func (r plainResult) RowsAffected() (int64, error) { return r.rows, r.rowsErr }

func (p plainConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return wrapPlainRows(p.conn.QueryContext(ctx, query, restoreArguments(args)...))
}

func (p plainConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	stmt, err := p.conn.PrepareContext(ctx, query)
	return plainStmt{stmt: stmt}, err
}

type plainStmt struct {
	contextOnly
	stmt *sql.Stmt
}

func (s plainStmt) Close() error { return s.stmt.Close() }

func (s plainStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return copyResult(s.stmt.ExecContext(ctx, restoreArguments(args)...))
}

func (s plainStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return wrapPlainRows(s.stmt.QueryContext(ctx, restoreArguments(args)...))
}

func wrapPlainRows(rows *sql.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	r := &frontRows{stream: plainStream{rows}}
	r.start(rows)
	return r, nil
}

type plainStream struct{ *sql.Rows }

func (plainStream) Do(call func() error) error { return call() }
