package patches

import (
	"net"
	"reflect"
)

// The functions in this file read a driver's private fields, to save requests or goroutines. The connection must be
// unused, because lib/pq writes its fields from another goroutine during a COPY.

// readNumber returns 0 if the connection has none of the fields.
func readNumber(conn any, names ...string) uint32 {
	switch found := field(reflect.ValueOf(conn), names...); {
	case found.CanInt():
		return uint32(found.Int())
	case found.CanUint():
		return uint32(found.Uint())
	}
	return 0
}

// IsPQIdle reports whether lib/pq knows that the session is in no transaction. Otherwise libtx asks the server.
func IsPQIdle(conn any) bool { return readNumber(conn, "txnStatus") == 'I' }

// ReadPQBackend returns the session's process id, or 0. libtx then asks the server.
func ReadPQBackend(conn any) uint64 { return uint64(readNumber(conn, "pid", "processID")) }

// ReadMySQLSocket returns the socket of go-sql-driver, or nil. A context then cancels each request.
func ReadMySQLSocket(conn any) net.Conn { return readSocket(conn, "netConn") }
