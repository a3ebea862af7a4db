package pgwire

import (
	"net"
	"syscall"
)

// writeCorked lets the kernel keep the bytes for the driver's next write, which saves a packet and the server's wake-up.
func writeCorked(conn net.Conn, bytes []byte) error {
	if tcp, ok := conn.(*net.TCPConn); ok {
		raw, err := tcp.SyscallConn()
		if err == nil {
			err = raw.Write(func(fd uintptr) bool {
				if n, err := syscall.SendmsgN(int(fd), bytes, nil, nil, syscall.MSG_MORE|syscall.MSG_NOSIGNAL); err == nil {
					bytes = bytes[n:]
				}
				return true
			})
		}
		if err != nil || len(bytes) == 0 {
			return err
		}
	}
	_, err := conn.Write(bytes)
	return err
}
