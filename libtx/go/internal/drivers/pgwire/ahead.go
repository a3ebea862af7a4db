package pgwire

// This file writes BEGIN to the socket, and removes its answers from what the driver reads next, because neither driver
// can send it in the round trip of a statement. It uses the extended protocol without a Sync: if BEGIN fails, the
// server skips the statement, which would otherwise commit alone. PostgreSQL manual, "Message Flow", "Extended Query".

import (
	"encoding/binary"
	"io"
	"net"
	"strings"

	"assent/internal/drivers/patches"
)

const (
	bindAndExecute = "B\x00\x00\x00\x0c\x00\x00\x00\x00\x00\x00\x00\x00" + "E\x00\x00\x00\x09\x00\x00\x00\x00\x00"
	answers        = "12C" // ParseComplete, BindComplete, CommandComplete
	unasked        = "NAS" // NoticeResponse, NotificationResponse, ParameterStatus
	headerBytes    = 5     // a message's type, and a length that counts itself
)

// ahead is the driver's source of bytes until the answers to BEGIN have come.
type ahead struct {
	parts   *patches.Wire
	conn    net.Conn
	request []byte

	source    io.Reader // the driver's own
	expected  string    // the rest of answers
	hasFailed bool

	// The message that is being read.
	kind       byte
	size, seen int
}

// send writes BEGIN, or returns false if the driver has unread bytes. A failure closes the connection, so the driver's
// next call reports it.
func (a *ahead) send(text string) bool {
	if !a.parts.IsDrained() {
		return false
	}
	a.request = binary.BigEndian.AppendUint32(append(a.request[:0], 'P'), uint32(len(text)+8))
	a.request = append(append(a.request, 0), text...)
	a.request = append(a.request, "\x00\x00\x00"+bindAndExecute...)
	a.source, a.expected = *a.parts.Source, answers
	*a.parts.Source, *a.parts.Status = a, 'T'
	if writeCorked(a.conn, a.request) != nil {
		a.fail()
	}
	return true
}

func (a *ahead) fail() {
	a.hasFailed = true
	_ = a.conn.Close()
}

func (a *ahead) Read(buffer []byte) (n int, err error) {
	for n == 0 && err == nil && len(buffer) > 0 {
		if a.hasFailed {
			return 0, io.EOF
		}
		n, err = a.source.Read(buffer)
		n = a.filter(buffer[:n])
	}
	return n, err
}

// filter moves the driver's bytes to the front, and returns their number. After an error, such as the server's
// shutdown, the driver gets that message and nothing more: the server may be waiting for a Sync.
func (a *ahead) filter(bytes []byte) (kept int) {
	for i, b := range bytes {
		if a.expected == "" {
			return kept + copy(bytes[kept:], bytes[i:])
		}
		if a.seen++; a.seen == 1 {
			a.kind, a.size = b, 0
		} else if a.seen <= headerBytes {
			a.size = a.size<<8 | int(b)
		}
		isOwn := a.kind == a.expected[0]
		if !isOwn {
			bytes[kept] = b
			kept++
		}
		if a.seen < headerBytes || a.seen <= a.size {
			continue
		}
		switch a.seen = 0; {
		case isOwn:
			if a.expected = a.expected[1:]; a.expected == "" {
				*a.parts.Source = a.source
			}
		case strings.IndexByte(unasked, a.kind) < 0:
			a.fail()
			return kept
		}
	}
	return kept
}
