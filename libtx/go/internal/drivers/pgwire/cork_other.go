//go:build !linux

package pgwire

import "net"

func writeCorked(conn net.Conn, bytes []byte) error {
	_, err := conn.Write(bytes)
	return err
}
