//go:build cgo && linux

package native

// #include "owner.h"
import "C"

import (
	"context"
	"strings"

	"assent/internal/fault"
	"assent/internal/seam"
)

// call implements seam.Call. Its handle is valid as long as that of its transaction.
type call struct {
	txn     *txn
	handle  *C.tx_call
	context string
}

// lendWhole is like lend, but keeps a zero byte from cutting the text short.
func lendWhole(text string) *C.char { return lend(strings.ReplaceAll(text, "\x00", "?")) }

func (t *txn) Call(service string) (seam.Call, error) {
	c := &call{txn: t}
	var outage error
	err := t.call(service, func(name *C.char, e *C.struct_tx_error) C.int {
		var handle *C.tx_call
		code := C.txn_call(t.handle, name, &handle, e)
		if code == 0 {
			c.handle, c.context = handle, C.GoString(C.tx_call_context(handle))
		} else if code == C.TX_EUNREACHABLE || code == C.TX_ETIMEOUT {
			outage = convertError(e) // Judge it by its code, because txn_call() does not set the cause.
		}
		return code
	})
	if outage != nil {
		return c, outage
	}
	return c, err
}

func (c *call) Context() string { return c.context }

func (c *call) Accept(vote string) error {
	t := c.txn
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.handle == nil {
		return fault.Over()
	}
	var e C.struct_tx_error
	if C.txn_accept(c.handle, lendWhole(vote), &e) == 0 {
		return nil
	}
	var cause C.struct_tx_cause
	C.tx_call_cause(c.handle, &cause, C.sizeof_struct_tx_cause)
	return fault.New(t.explainCause(&e, &cause))
}

func (c *call) NoteLost(why string) {
	c.txn.mu.Lock()
	defer c.txn.mu.Unlock()
	if c.txn.handle != nil {
		C.tx_call_note_lost(c.handle, lendWhole(why))
	}
}

func (c *call) Fail(why string, wasSent bool) {
	var sent C.int
	if wasSent {
		sent = 1
	}
	c.txn.mu.Lock()
	defer c.txn.mu.Unlock()
	if c.txn.handle != nil {
		C.tx_call_fail(c.handle, lendWhole(why), sent)
	}
}

func (c *client) Join(ctx context.Context, name, callContext string, callers []string) (seam.Txn, string, error) {
	var list *C.char
	if callers != nil {
		list = lendWhole(strings.Join(callers, ","))
	}
	t := c.newTxn()
	joined, err := t.open(ctx, name, func(owner C.uint64_t, out **C.txn, e *C.struct_tx_error) C.int {
		return C.join_as(owner, c.handle, lendWhole(callContext), list, out, e)
	})
	return joined, t.vote, err
}

func (t *txn) Vote() error {
	return t.end(context.Background(), func(e *C.struct_tx_error) C.int {
		for _, p := range t.peers {
			if link, ok := p.link.(seam.Keepable); ok && p.session.kind == seam.MySQL && !p.isClosed {
				C.tx_conn_keep(p.session.handle, C.uint(link.PoolSize()))
			}
		}
		return C.txn_start_vote(t.handle, e)
	})
}

// handOverKept moves the handle and the connections that libtx has kept to a goroutine that finishes their branches.
// It returns false if there are none. The caller holds mu.
func (t *txn) handOverKept() bool {
	var kept, others []*peer
	for _, p := range t.peers {
		if C.tx_conn_is_kept(p.session.handle) != 0 {
			kept = append(kept, p)
		} else {
			others = append(others, p)
		}
	}
	if kept == nil {
		return false
	}
	keeper := t.client.newTxn()
	keeper.handle, keeper.peers, t.peers = t.handle, kept, others
	t.client.keepers.Add(1)
	go keeper.finishKept()
	return true
}

func (t *txn) finishKept() {
	defer t.client.keepers.Done()
	_ = t.end(t.client.keeping, func(*C.struct_tx_error) C.int { return 0 })
}

func (t *txn) Refuse(reason error) {
	e, _ := fault.Find(reason)
	cause := C.struct_tx_cause{number: C.uint(e.Number)}
	copyText(cause.resource[:], e.Resource)
	copyText(cause.sqlstate[:], e.SQLState)
	if e.Retryable {
		cause.is_temporary = 1
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	C.txn_refuse(t.handle, lendWhole(e.Message), &cause, C.sizeof_struct_tx_cause)
}

func (t *txn) Abstain() {
	t.mu.Lock()
	defer t.mu.Unlock()
	C.txn_abstain(t.handle)
}

func (t *txn) ForbidRetry() {
	t.mu.Lock()
	defer t.mu.Unlock()
	C.txn_forbid_retry(t.handle)
}

func (t *txn) IsRetryForbidden() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.forbidsRetry || t.handle != nil && C.txn_is_retry_forbidden(t.handle) != 0
}

// copyText fills a zeroed field, and leaves its last byte alone.
func copyText(field []C.char, text string) {
	for i := 0; i < len(text) && i < len(field)-1; i++ {
		field[i] = C.char(text[i])
	}
}

func (t *txn) VoteText() string { return t.vote }
