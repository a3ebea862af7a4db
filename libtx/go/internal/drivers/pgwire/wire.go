// Package pgwire implements seam.Wire for pgx and lib/pq.
package pgwire

import (
	"context"
	"database/sql"
	"net"
	"reflect"
	"strconv"

	"assent/internal/drivers/patches"
	"assent/internal/seam"
)

const (
	// Recognize a mere notice by this code, because older drivers show the severity only in the server's language.
	sqlStateNotice = "00000"

	// libtx's check for a reader fails with this if the branch has written after all.
	sqlStateUndefinedObject = "42704"
)

type wire struct {
	parts     *patches.Wire
	backend   uint64
	hooks     []hook
	hasWarned bool

	// An earlier Begin has shown these.
	isKnown            bool
	isDirect           bool // no pooler is in between
	allowsSerializable bool // a standby does not

	ahead *ahead // nil if BEGIN always needs a request of its own
}

// Describe describes a session of pgx or lib/pq. parts and conn may be nil.
func Describe(parts *patches.Wire, conn net.Conn, backend uint64) seam.Session {
	session := seam.Session{Kind: seam.PostgreSQL, HasScriptValue: true, Backend: backend, Conn: conn}
	if parts == nil || backend == 0 {
		return session
	}
	w := &wire{parts: parts, backend: backend}
	w.addHook(parts.OnNotice, nil, func(code string) bool {
		w.hasWarned = w.hasWarned || code != sqlStateNotice
		return true
	})
	if parts.OnError.IsValid() {
		keepOpen := []reflect.Value{reflect.ValueOf(true)}
		w.addHook(parts.OnError, keepOpen, func(code string) bool { return code != sqlStateUndefinedObject })
	}
	if parts.Source != nil && seam.FindSocket(conn) != nil {
		w.ahead = &ahead{parts: parts, conn: conn}
	}
	session.Wire = w
	return session
}

// A hook takes the place of the program's function, which is saved meanwhile.
type hook struct{ slot, own, saved reflect.Value }

// addHook passes a message on to the program's function if see returns true. Otherwise the hook returns results.
func (w *wire) addHook(slot reflect.Value, results []reflect.Value, see func(sqlState string) bool) {
	saved := reflect.New(slot.Type()).Elem()
	own := reflect.MakeFunc(slot.Type(), func(args []reflect.Value) []reflect.Value {
		if see(args[len(args)-1].Elem().FieldByName("Code").String()) && !saved.IsNil() {
			return saved.Call(args)
		}
		return results
	})
	w.hooks = append(w.hooks, hook{slot, own, saved})
}

// Run sets the hooks for each request, because a program can replace that of lib/pq whenever it has the connection.
func (w *wire) Run(ctx context.Context, link seam.Link, text string, isScript bool) seam.Reply {
	w.hasWarned = false
	for _, h := range w.hooks {
		h.saved.Set(h.slot)
		h.slot.Set(h.own)
	}
	defer func() {
		for _, h := range w.hooks {
			h.slot.Set(h.saved)
		}
	}()
	reply := link.Run(ctx, text, isScript)
	reply.HasWarned = w.hasWarned
	return reply
}

func (w *wire) Status() byte { return *w.parts.Status }

// Begin sends BEGIN ahead only if the server has no reason to refuse it, because that would cost the connection. It
// never does so through a pooler, which may mishandle a simple query after an extended one without a Sync.
func (w *wire) Begin(ctx context.Context, link seam.Link, modes seam.Modes) error {
	text, isSerializable := "BEGIN"+modes.String(), modes.Isolation == sql.LevelSerializable
	if w.isDirect && (w.allowsSerializable || !isSerializable) && w.ahead.send(text) {
		return nil
	}
	if w.ahead != nil && !w.isKnown {
		// Ask in a transaction of its own, because a query in the branch would fix its level.
		text = "BEGIN; SELECT pg_catalog.pg_backend_pid(); END; " + text
	}
	reply := link.Run(ctx, text, true)
	if reply.Err != nil {
		return reply.Err
	}
	if !w.isKnown {
		w.isKnown, w.isDirect = true, reply.Value.String == strconv.FormatUint(w.backend, 10)
	}
	w.allowsSerializable = w.allowsSerializable || isSerializable
	return nil
}
