package assenthttp

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"assent"
	"assent/internal/seam"
)

const (
	maxHeldBytes = 64 << 20
	maxFlushWait = time.Second // how long after its first Flush a response of unknown length may end
)

// A heldResponse is the handler's http.ResponseWriter in a joined transaction.
type heldResponse struct {
	to     http.ResponseWriter
	tx     *assent.Tx
	cancel context.CancelFunc // ends the handler's context

	header http.Header
	sent   http.Header // header at the time of WriteHeader; later changes count only as trailers
	status int
	body   []byte

	mu    sync.Mutex
	err   error       // the response cannot be held back
	timer *time.Timer // runs from the first Flush until the handler's end
}

func (h *heldResponse) Header() http.Header { return h.header }

// Unwrap lets an http.ResponseController set deadlines.
func (h *heldResponse) Unwrap() http.ResponseWriter { return h.to }

func (h *heldResponse) WriteHeader(status int) {
	switch {
	case h.status != 0:
	case status < 100 || status > 999: // Panic now, because net/http would do so only after the vote.
		panic(fmt.Sprintf("assenthttp: %d is not a status code", status))
	case status == http.StatusSwitchingProtocols:
		_ = h.refuse("switches protocols")
	case status >= http.StatusOK:
		h.status, h.sent = status, h.header.Clone()
	}
}

func (h *heldResponse) Write(data []byte) (int, error) {
	h.WriteHeader(http.StatusOK)
	if err := h.check(); err != nil {
		return 0, err
	}
	if len(h.body)+len(data) > maxHeldBytes {
		return 0, h.refuse(fmt.Sprintf("writes more than %d MiB", maxHeldBytes>>20))
	}
	h.body = append(h.body, data...)
	return len(data), nil
}

func (h *heldResponse) Flush() { _ = h.FlushError() }

// FlushError sends nothing, and refuses a response that stays open too long after it. A flush alone shows no stream,
// because proxies and encoders also flush a complete response.
func (h *heldResponse) FlushError() error {
	const streams = "streams its response"
	h.WriteHeader(http.StatusOK)
	if strings.HasPrefix(strings.ToLower(h.sent.Get("Content-Type")), "text/event-stream") {
		return h.refuse(streams)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.timer == nil && h.sent.Get("Content-Length") == "" {
		h.timer = time.AfterFunc(maxFlushWait, func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			if h.timer != nil {
				h.refuseLocked(streams)
			}
		})
	}
	return h.err
}

// stopWaiting stops the timer after the handler's end. It returns the final value of err.
func (h *heldResponse) stopWaiting() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.timer != nil {
		h.timer.Stop()
		h.timer = nil
	}
	return h.err
}

func (h *heldResponse) check() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

func (h *heldResponse) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return nil, nil, h.refuse("takes over the connection")
}

// refuse refuses the response and ends the handler's context, because an endless stream would keep the transaction's
// rows locked.
func (h *heldResponse) refuse(what string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refuseLocked(what)
	return h.err
}

func (h *heldResponse) refuseLocked(what string) {
	if h.err == nil {
		h.err = &assent.Error{Code: assent.ErrRefused, Message: "the handler " + what + ", but a service must hold its " +
			"response back until it has voted; return one whole response, or send this request outside of the transaction"}
		seam.Forbid(h.tx, "", h.err)
		h.cancel()
	}
}

func (h *heldResponse) send(vote string) {
	markJoined(h.sent, vote)
	replaceHeader(h.to.Header(), h.sent)
	h.to.WriteHeader(h.status)
	_, _ = h.to.Write(h.body) // If it fails, the caller takes the call as lost.
	markJoined(h.header, vote)
	replaceHeader(h.to.Header(), h.header)
}

func replaceHeader(header, values http.Header) {
	clear(header)
	maps.Copy(header, values)
}
