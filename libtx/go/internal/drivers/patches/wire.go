package patches

import (
	"net"
	"reflect"
	"strings"
	"sync"
)

// A Wire has the private parts of a connection of pgx or lib/pq. They stay in place for as long as it lives. Use them
// only between the driver's calls.
type Wire struct {
	Status   *byte         // from the server's latest ReadyForQuery
	OnNotice reflect.Value // a settable function, whose last argument points to a struct with the string Code
	OnError  reflect.Value // likewise, and returns whether the connection stays open; only pgx 5 has it
}

// reach follows fields through pointers and interfaces, and returns a settable value. It is invalid if one is missing.
func reach(from reflect.Value, path ...string) reflect.Value {
	for _, name := range path {
		if from.Kind() == reflect.Interface {
			from = from.Elem()
		}
		if from = field(from, name); !from.CanAddr() {
			return reflect.Value{}
		}
		from = reflect.NewAt(from.Type(), from.Addr().UnsafePointer()).Elem()
	}
	return from
}

func readSocket(conn any, name string) net.Conn {
	if found := reach(reflect.ValueOf(conn), name); found.IsValid() {
		socket, _ := found.Interface().(net.Conn)
		return socket
	}
	return nil
}

// ReadPQSocket returns the socket of lib/pq, or nil.
func ReadPQSocket(conn any) net.Conn { return readSocket(conn, "c") }

// FindPQWire returns nil if the connection lacks its status or the hook for notices.
func FindPQWire(conn any) *Wire {
	root := reflect.ValueOf(conn)
	return newWire(reach(root, "txnStatus"), reach(root, "noticeHandler"))
}

// FindPgxWire is FindPQWire for a *pgconn.PgConn. pgx gives each connection a copy of its hooks.
func FindPgxWire(conn any) *Wire {
	root := reflect.ValueOf(conn)
	owner, ok := hookOwners.Load(root.Type())
	if !ok {
		owner, _ = hookOwners.LoadOrStore(root.Type(), findHookOwner(root.Type()))
	}
	w := newWire(reach(root, "txStatus"), reach(root, owner.(string), "OnNotice"))
	if w == nil {
		return nil
	}
	if hook := reach(root, owner.(string), "OnPgError"); isHook(hook, 1) && hook.Type().Out(0) == reflect.TypeOf(true) {
		w.OnError = hook
	}
	return w
}

var hookOwners sync.Map // the result of findHookOwner for each type

// findHookOwner returns the field of a *pgconn.PgConn whose hooks pgx calls. ◆ It returns "" if it meets an unknown copy
// of them, because a hook in the wrong copy would miss the warning that a standby lacks the commit.
func findHookOwner(conn reflect.Type) string {
	if conn.Kind() != reflect.Pointer || conn.Elem().Kind() != reflect.Struct {
		return ""
	}
	var owners []string
	for each := range conn.Elem().Fields() {
		kind := each.Type
		if kind.Kind() == reflect.Pointer {
			kind = kind.Elem()
		}
		if strings.EqualFold(each.Name, "OnNotice") || field(reflect.Zero(kind), "OnNotice", "onNotice").IsValid() {
			owners = append(owners, each.Name)
		}
	}
	switch strings.Join(owners, " ") {
	case "config":
		return "config"
	case "config runtime": // From 5.14 on, pgx calls a second copy.
		return "runtime"
	}
	return ""
}

func newWire(status, onNotice reflect.Value) *Wire {
	if status.Kind() != reflect.Uint8 || !isHook(onNotice, 0) {
		return nil
	}
	return &Wire{Status: (*byte)(status.Addr().UnsafePointer()), OnNotice: onNotice}
}

func isHook(hook reflect.Value, results int) bool {
	if hook.Kind() != reflect.Func || hook.Type().NumIn() == 0 || hook.Type().NumOut() != results {
		return false
	}
	last := hook.Type().In(hook.Type().NumIn() - 1)
	return last.Kind() == reflect.Pointer && field(reflect.New(last.Elem()), "Code").Kind() == reflect.String
}
