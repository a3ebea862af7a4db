//go:build cgo && linux

package native

// #cgo pkg-config: libtx-core
// #include "owner.h"
import "C"

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"assent/internal/fault"
	"assent/internal/seam"
)

const interruptInterval = 10 * time.Millisecond

// lastOwner numbers the owners for deadlock detection: each transaction, and each Lock outside of one. Go has no
// identity for a goroutine.
var lastOwner atomic.Uint64

// client implements seam.Backend.
type client struct {
	handle   *C.tx_client
	poller   *poller
	sessions sessionCache

	keepers     sync.WaitGroup  // the goroutines of finishKept
	keeping     context.Context // theirs
	stopKeeping context.CancelFunc
}

// lend converts a text for a call that keeps no pointer to it.
func lend(text string) *C.char {
	data := make([]byte, len(text)+1)
	copy(data, text)
	return (*C.char)(unsafe.Pointer(&data[0]))
}

// An arena owns C memory. libtx keeps pointers after a call returns, which Go's memory does not allow.
type arena struct {
	blocks []unsafe.Pointer
	err    error // a text had a zero byte
}

func allocate[T any](a *arena, n int) *T {
	var zero T
	block := (*T)(C.malloc(C.size_t(unsafe.Sizeof(zero)) * C.size_t(n)))
	a.blocks = append(a.blocks, unsafe.Pointer(block))
	bytes := unsafe.Slice((*byte)(unsafe.Pointer(block)), int(unsafe.Sizeof(zero))*n)
	for i := range bytes {
		bytes[i] = 0
	}
	return block
}

func (a *arena) bytes(data string) *C.char {
	block := C.CString(data)
	a.blocks = append(a.blocks, unsafe.Pointer(block))
	return block
}

func (a *arena) text(text string) *C.char {
	if strings.ContainsRune(text, 0) {
		a.err = fault.Newf(fault.Invalid, "%.64q contains a zero byte", text)
	}
	return a.bytes(text)
}

func (a *arena) free() {
	for _, block := range a.blocks {
		C.free(block)
	}
}

var goNames = strings.NewReplacer("the transaction timeout", "Options.TransactionTimeout",
	"the commit timeout", "Options.CommitTimeout", "application_name:", "Options.ApplicationName:",
	"enlist it or execute a statement on it", "call Tx.Conn or Tx.Exec for it")

// reword replaces libtx's names of options and calls with Go's. It leaves a database's message alone, which may quote
// the program's data.
func reword(code C.int, message *C.char) string {
	text := C.GoString(message)
	if code == fault.Statement {
		return text
	}
	return goNames.Replace(text)
}

// explainAlone describes an error outside of a transaction, for which there is no txn_cause().
func explainAlone(e *C.struct_tx_error) fault.Fields {
	found := fault.Fields{Code: int(e.code), Message: reword(e.code, &e.msg[0])}
	switch e.code {
	case C.TX_EDEADLOCK, C.TX_EBUSY, C.TX_ETIMEOUT, C.TX_EUNREACHABLE, C.TX_ELOCKED, C.TX_ENOTLEADER, C.TX_ESESSION:
		found.Retryable = true
	}
	return found
}

func convertError(e *C.struct_tx_error) error { return fault.New(explainAlone(e)) }

// NewClient checks the options and reads the keys.
func NewClient(o Options) (seam.Backend, error) {
	var a arena
	defer a.free()
	options := a.convertOptions(o)
	if a.err != nil {
		return nil, a.err
	}
	var handle *C.tx_client
	var e C.struct_tx_error
	if C.tx_client_new(&handle, &options, &e) != 0 {
		return nil, convertError(&e)
	}
	poller, err := newPoller()
	if err != nil {
		C.tx_client_close(handle)
		return nil, fault.New(fault.Fields{Code: fault.IO, Message: "cannot create an epoll descriptor", Err: err})
	}
	c := &client{handle: handle, poller: poller, sessions: sessionCache{byKey: map[any]session{}}}
	c.keeping, c.stopKeeping = context.WithCancel(context.Background())
	return c, nil
}

// Close leaves the kept branches to agents, because the process may exit next.
func (c *client) Close() {
	c.stopKeeping()
	c.keepers.Wait()
	c.sessions.trim(0)
	c.poller.close()
	C.tx_client_close(c.handle)
}

func (c *client) Outcome(id string) (int, error) {
	var a arena
	defer a.free()
	var outcome C.enum_tx_outcome
	var e C.struct_tx_error
	if text := a.text(id); a.err != nil {
		return 0, a.err
	} else if C.tx_client_outcome(c.handle, text, &outcome, &e) != 0 {
		if e.code == C.TX_EINVAL {
			return 0, fault.Newf(fault.Invalid, "%.100q is not a transaction id; pass the result of Tx.ID, or an error's TransactionID", id)
		}
		return 0, convertError(&e)
	}
	return 1 + int(outcome), nil // An assent.Outcome counts from 1.
}

func (c *client) ExplainTimeout(timeout time.Duration) string {
	return C.GoString(C.tx_explain_timeout(c.handle, C.unsigned(seam.ToMilliseconds(timeout))))
}

func lockMode(request seam.LockRequest) C.enum_tx_lock_mode {
	if request.IsShared {
		return C.TX_LOCK_SHARED
	}
	return C.TX_LOCK_EXCLUSIVE
}

// Lock asks again after an interrupt that was meant for another goroutine of the same owner.
func (c *client) Lock(ctx context.Context, request seam.LockRequest) (seam.Holder, error) {
	owner := C.uint64_t(lastOwner.Add(1))
	if t, ok := request.Within.(*txn); ok {
		owner = t.owner
	}
	for start := time.Now(); ; {
		h, err := c.lockAs(ctx, owner, request.After(time.Since(start)))
		if request.Within == nil || !fault.Is(err, fault.Locked) || ctx.Err() != nil || request.After(time.Since(start)).WaitMs == 0 {
			return h, err
		}
	}
}

func (c *client) lockAs(ctx context.Context, owner C.uint64_t, request seam.LockRequest) (seam.Holder, error) {
	var a arena
	defer a.free()
	name := a.text(request.Name)
	if a.err != nil {
		return nil, a.err
	}
	var handle *C.tx_lock
	var e C.struct_tx_error
	done := make(chan C.int)
	go func() {
		done <- C.acquire_as(owner, c.handle, name, lockMode(request), C.int(request.WaitMs), &handle, &e)
	}()
	var again <-chan time.Time
	for cancelled := ctx.Done(); ; cancelled, again = nil, time.After(interruptInterval) {
		select {
		case code := <-done:
			if code != 0 {
				return nil, convertError(&e)
			}
			return holder{handle}, nil
		case <-cancelled:
		case <-again: // Repeat the interrupt, because it has no effect before the wait begins.
		}
		C.tx_lock_interrupt(c.handle, owner)
	}
}

type holder struct{ handle *C.tx_lock }

func (h holder) Token() uint64 { return uint64(C.tx_lock_token(h.handle)) }

func (h holder) Check() error {
	var e C.struct_tx_error
	if C.tx_lock_watch(h.handle, 0, &e) != 0 {
		return convertError(&e)
	}
	return nil
}

func (h holder) Release() error {
	var e C.struct_tx_error
	if C.tx_lock_release(h.handle, &e) != 0 {
		found := explainAlone(&e)
		found.Retryable = false // Forbid a retry, because the work under the lock may be committed.
		return fault.New(found)
	}
	return nil
}
