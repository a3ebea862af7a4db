package pgwire

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"assent/internal/drivers/patches"
)

func message(kind, body string) string {
	size := len(body) + 4
	return kind + string([]byte{0, 0, byte(size >> 8), byte(size)}) + body
}

func TestDriverGetsOnlyItsOwnMessages(t *testing.T) {
	parsed, bound, begun := message("1", ""), message("2", ""), message("C", "BEGIN\x00")
	notice, failure, ready := message("N", strings.Repeat("12C", 100)), message("E", "no"), message("Z", "T")
	for sent, want := range map[string]string{
		parsed + bound + begun + parsed + begun + ready:            parsed + begun + ready,
		notice + parsed + bound + notice + begun + failure + ready: notice + notice + failure + ready,
		parsed + bound + failure + ready:                           failure,
	} {
		for _, source := range []io.Reader{strings.NewReader(sent), iotest.OneByteReader(strings.NewReader(sent))} {
			conn, server := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, server) }()
			source, status := source, byte('I')
			a := &ahead{parts: &patches.Wire{Status: &status, Source: &source, IsDrained: func() bool { return true }}, conn: conn}
			a.send("BEGIN")
			got, _ := io.ReadAll(source)
			isClosed := conn.SetDeadline(time.Time{}) != nil
			if string(got) != want || isClosed != (want == failure) || (source == a) != isClosed {
				t.Errorf("got %q from %q; closed: %v", got, sent, isClosed)
			}
			conn.Close()
		}
	}
}
