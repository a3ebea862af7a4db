// Package pgxlink has the logic for pgx 4 and 5. It imports neither, so a program needs only the version that it uses.
package pgxlink

import (
	"context"
	"database/sql"
	"net"
	"reflect"
	"sync"
	"time"

	"assent/internal/drivers/patches"
	"assent/internal/drivers/pgwire"
	"assent/internal/seam"
)

const closeTimeout = 5 * time.Second

// PgConn is a *pgconn.PgConn.
type PgConn interface {
	Conn() net.Conn
	PID() uint32
	TxStatus() byte
	Close(context.Context) error
}

// Describe describes a session whose requests go through Run.
func Describe(conn PgConn) seam.Session {
	return pgwire.Describe(patches.FindPgxWire(conn), conn.Conn(), uint64(conn.PID()))
}

// IsIdle implements seam.Link.IsIdle.
func IsIdle(conn PgConn) bool { return conn.TxStatus() == 'I' }

// A Method remembers its function for each type of receiver, because finding it takes longer than calling it.
type Method struct {
	Name      string
	functions sync.Map
}

// Call calls the method. The first argument is the receiver.
func (m *Method) Call(args ...reflect.Value) []reflect.Value {
	function, ok := m.functions.Load(args[0].Type())
	if !ok {
		method, _ := args[0].Type().MethodByName(m.Name)
		function, _ = m.functions.LoadOrStore(args[0].Type(), method.Func)
	}
	return function.(reflect.Value).Call(args)
}

// Result is a *pgconn.ResultReader.
type Result interface {
	NextRow() bool
	Values() [][]byte
}

// Results is a *pgconn.MultiResultReader.
type Results[R Result] interface {
	resultList
	ResultReader() R
}

type resultList interface {
	NextResult() bool
	Close() error
}

// ReadValue reads all results, and returns their first value.
func ReadValue[R Result](results Results[R]) seam.Reply {
	var value sql.NullString
	for results.NextResult() {
		if r := results.ResultReader(); r.NextRow() {
			if row := r.Values(); len(row) > 0 {
				value = sql.NullString{String: string(row[0]), Valid: row[0] != nil}
				break
			}
			for r.NextRow() { // rows without columns
			}
		}
	}
	if err := results.Close(); err != nil {
		return seam.Reply{Err: err}
	}
	return seam.Reply{Value: value}
}

var exec, resultReader = &Method{Name: "Exec"}, &Method{Name: "ResultReader"}

type reflectedResults struct{ resultList }

func (r reflectedResults) ResultReader() Result {
	return resultReader.Call(reflect.ValueOf(r.resultList))[0].Interface().(Result)
}

// Run executes text with the simple protocol, for a caller that does not import pgx. Reflection calls the public methods.
func Run(ctx context.Context, conn PgConn, text string) seam.Reply {
	// Pass ctx as a value of the interface's own type, which saves reflection a check of its methods.
	reader := exec.Call(reflect.ValueOf(conn), reflect.ValueOf(&ctx).Elem(), reflect.ValueOf(text))[0]
	return ReadValue[Result](reflectedResults{reader.Interface().(resultList)})
}

// Pooled is a *pgxpool.Conn, and C a *pgx.Conn.
type Pooled[C any] interface {
	Conn() C
	Release()
}

// A Branch is an enlisted *pgx.Conn, which may be used only through the turnstile.
type Branch[C any] struct {
	Conn      C
	Turnstile seam.Turnstile
}

// For returns the passage for one statement.
func (b Branch[C]) For(text string, args []any) seam.Passage {
	return b.Turnstile.For([]string{text}, func(int) []any { return args }, patches.MayRewrite(args))
}

type link[C any] struct {
	Branch[C]
	pgConn   PgConn
	run      func(context.Context, C, string) seam.Reply
	release  func()
	isSoiled bool

	// The turnstile's lock guards these.
	hooks      func() Hooks[C] // reads the pool's configuration once, because that makes a deep copy
	occupant   *borrower[C]    // the one for which the hooks have set the session up, or nil if that is unknown
	hasChanged bool            // the hooks have run inside the transaction, so a rollback can undo their work
}

// Enlist takes a connection from a *pgxpool.Pool, unless the *assent.Tx has one for the resource. run is Run
// without reflection.
func Enlist[C interface{ PgConn() G }, G PgConn, P Pooled[C]](ctx context.Context, tx any, resource string,
	pool interface {
		Acquire(context.Context) (P, error)
	}, limit func() int, readHooks func() Hooks[C], run func(context.Context, C, string) seam.Reply) (Branch[C], error) {
	b := &borrower[C]{resource: resource, ctx: ctx}
	open := func(ctx context.Context, turnstile seam.Turnstile) (seam.Link, error) {
		pooled, err := pool.Acquire(ctx)
		if err != nil {
			return nil, err
		}
		if err := patches.CheckPgxConn(pooled.Conn()); err != nil {
			pooled.Release()
			return nil, err
		}
		return &link[C]{Branch: Branch[C]{pooled.Conn(), turnstile}, pgConn: pooled.Conn().PgConn(), run: run,
			release: pooled.Release, hooks: sync.OnceValue(readHooks), occupant: b}, nil
	}
	l, err := seam.Enlist(ctx, tx, resource, seam.Pool{Key: pool, Limit: limit, Open: open})
	if err != nil {
		return Branch[C]{}, err
	}
	b.link = l.(*link[C])
	b.Turnstile = b.link.Turnstile
	return Branch[C]{b.link.Conn, b}, nil
}

func (l *link[C]) Key() any                                       { return l.pgConn }
func (l *link[C]) Describe(context.Context) (seam.Session, error) { return Describe(l.pgConn), nil }
func (l *link[C]) Resolve(text string) string                     { return patches.Resolve(l.Conn, text) }
func (l *link[C]) IsIdle() bool                                   { return IsIdle(l.pgConn) }
func (l *link[C]) WasIdle() bool                                  { return IsIdle(l.pgConn) }
func (l *link[C]) Discard()                                       { l.isSoiled = true }
func (l *link[C]) Tidy() error                                    { return nil }

func (l *link[C]) Run(ctx context.Context, text string, _ bool) seam.Reply {
	return l.run(ctx, l.Conn, text)
}

// Release returns the connection to the pool, which drops it if it is closed.
func (l *link[C]) Release(mustClose bool) {
	if mustClose || l.isSoiled {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_ = l.pgConn.Close(ctx)
	}
	l.release()
}
