// Package pgwire implements seam.Wire for pgx and lib/pq.
package pgwire

import (
	"context"
	"net"
	"reflect"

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
	hooks     []hook
	hasWarned bool
}

// Describe describes a session of pgx or lib/pq. parts and conn may be nil.
func Describe(parts *patches.Wire, conn net.Conn, backend uint64) seam.Session {
	session := seam.Session{Kind: seam.PostgreSQL, HasScriptValue: true, Backend: backend, Conn: conn}
	if parts == nil || backend == 0 {
		return session
	}
	w := &wire{parts: parts}
	w.addHook(parts.OnNotice, nil, func(code string) bool {
		w.hasWarned = w.hasWarned || code != sqlStateNotice
		return true
	})
	if parts.OnError.IsValid() {
		keepOpen := []reflect.Value{reflect.ValueOf(true)}
		w.addHook(parts.OnError, keepOpen, func(code string) bool { return code != sqlStateUndefinedObject })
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
