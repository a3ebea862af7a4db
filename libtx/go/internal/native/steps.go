//go:build cgo && linux

package native

/*
#include <libtx_step.h>

// Builds the reply in C, because Go may lend a text as an argument, but not inside a struct.
static int reply_with(txn *t, uint64_t id, enum tx_reply_kind kind, int warned, const char *text, const char *sqlstate,
                      unsigned number)
{
    struct tx_reply reply = {.kind = kind, .warned = warned, .text = text, .sqlstate = sqlstate, .number = number};

    return txn_reply(t, id, &reply, NULL);
}
*/
import "C"

import (
	"context"
	"sync"
	"time"

	"assent/internal/fault"
	"assent/internal/rules"
	"assent/internal/seam"
)

// The steps run this often while nothing watches the transaction's descriptor: its goroutine is executing a request, or
// the kernel has refused to watch it. They also run this often while an interrupted rollback waits for seam.RollbackGrace.
const blindInterval = 10 * time.Millisecond

// A peer is an enlisted connection. During an operation its fields need the transaction's mu.
type peer struct {
	resource string
	session  session
	link     seam.Link
	ctx      context.Context    // for Link.Run; never ends with the program's context
	cancel   context.CancelFunc // nil if closing the socket is enough
	running  sync.WaitGroup     // the request in Link.Run
	request  C.uint64_t         // its id
	text     string
	isScript bool
	isBusy   bool // libtx has not got that request's reply
	isClosed bool
	err      error // the driver's first error in this operation
}

// newPeer gives the peer a context that can end only if closing the socket is not enough, because a driver watches such
// a context with another goroutine during each request.
func newPeer(resource string, s session, link seam.Link) *peer {
	p := &peer{resource: resource, session: s, link: link, ctx: context.Background()}
	if s.socket == nil || s.mustCancel {
		p.ctx, p.cancel = context.WithCancel(p.ctx)
	}
	return p
}

// close gives the connection up, and releases it in the background, because a driver may be stuck on a dead network.
func (p *peer) close() {
	if p.isClosed {
		return
	}
	p.isClosed = true
	if p.cancel != nil {
		p.cancel()
	}
	if p.isBusy && p.session.socket != nil {
		_ = p.session.socket.Close()
	}
	go func() {
		p.running.Wait()
		p.link.Release(true)
	}()
}

func (p *peer) execute() seam.Reply {
	defer p.running.Done()
	if wire := p.session.wire; wire != nil {
		return wire.Run(p.ctx, p.link, p.text, p.isScript)
	}
	return p.link.Run(p.ctx, p.text, p.isScript)
}

// run starts an operation, and runs its steps to the end. It then frees the arguments, which may be nil.
func (t *txn) run(ctx context.Context, arguments *arena, start func(*C.struct_tx_error) C.int) error {
	if arguments != nil {
		defer arguments.free()
		if arguments.err != nil {
			return arguments.err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if start(&t.request.result) != 0 {
		return fault.New(t.explain(&t.request.result))
	}
	for _, p := range t.peers {
		p.err = nil
	}
	for t.ctx, t.isDone = ctx, false; !t.isDone; {
		if p := t.step(); p != nil {
			if reply := t.executeHere(p); !p.isClosed {
				t.reply(p, reply)
			}
		} else if !t.isDone {
			t.wait()
		}
	}
	return t.takeResult(ctx)
}

// step runs the steps until libtx waits or is done. It may return one peer, whose request the transaction's goroutine
// must execute. That peer has a socket, so giving it up always frees the goroutine.
func (t *txn) step() (kept *peer) {
	for {
		switch C.txn_step(t.handle, t.request) {
		case C.TX_QUERY, C.TX_SCRIPT:
			p := t.findPeer()
			if p.request = t.request.id; p.isClosed {
				t.reply(p, seam.Reply{Err: context.DeadlineExceeded})
				continue
			}
			p.isBusy, p.text, p.isScript = true, C.GoString(t.request.sql), t.request.action == C.TX_SCRIPT
			p.running.Add(1)
			if kept == nil && !t.isExecuting && p.session.socket != nil {
				kept = p
			} else {
				go t.executeAside(p)
			}
		case C.TX_CLOSE:
			t.findPeer().close()
		case C.TX_WAIT:
			return kept
		case C.TX_DONE:
			t.isDone = true
			for _, p := range t.peers {
				if p.isBusy {
					p.close()
				}
			}
			return kept
		}
	}
}

func (t *txn) findPeer() *peer {
	for _, p := range t.peers {
		if p.session.handle == t.request.conn {
			return p
		}
	}
	panic("assent: libtx has named a connection that is not enlisted")
}

// executeHere runs the request on the transaction's goroutine, which saves two hand-overs. It releases mu meanwhile,
// and executeAside and tick run the steps, so that a silent server delays neither the other branches nor a timeout.
func (t *txn) executeHere(p *peer) seam.Reply {
	t.tickWithin(blindInterval)
	t.isExecuting = true
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		t.isExecuting = false
	}()
	return p.execute()
}

func (t *txn) executeAside(p *peer) {
	reply := p.execute()
	t.mu.Lock()
	defer t.mu.Unlock()
	if p.isClosed {
		return
	}
	if t.reply(p, reply); t.isExecuting {
		t.step()
	} else {
		wake(t.wakeup)
	}
}

// tickWithin makes the timer fire within the limit. It keeps an earlier tick, because an early step is harmless, and
// setting a timer can wake another thread.
func (t *txn) tickWithin(limit time.Duration) {
	switch at := time.Now().Add(limit); {
	case t.timer == nil:
		t.nextTick, t.timer = at, time.AfterFunc(limit, t.tick)
	case t.nextTick.IsZero() || at.Before(t.nextTick):
		t.nextTick = at
		t.timer.Reset(limit)
	}
}

func (t *txn) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nextTick = time.Time{}
	if t.isExecuting && !t.isDone {
		t.checkLimits()
		t.step()
		t.tickWithin(blindInterval)
	} else {
		wake(t.wakeup)
	}
}

// wait returns when another step is due. It releases mu meanwhile.
func (t *txn) wait() {
	limit := time.Duration(t.request.wait_ms) * time.Millisecond
	if !t.isWatched {
		t.isWatched = t.client.poller.watch(int(C.txn_fd(t.handle)), t.wakeup) == nil
	}
	if (!t.isWatched || !t.graceEnd.IsZero()) && limit > blindInterval {
		limit = blindInterval
	}
	t.tickWithin(limit)
	cancelled := t.ctx.Done()
	t.mu.Unlock()
	select {
	case <-t.wakeup:
	case <-cancelled:
	}
	t.mu.Lock()
	t.checkLimits()
}

// checkLimits interrupts the operation if its context has ended. An interrupted rollback may go on for
// seam.RollbackGrace. After that, checkLimits closes the connections that have not answered.
func (t *txn) checkLimits() {
	if t.ctx.Err() != nil {
		t.ctx = context.Background()
		C.txn_interrupt(t.handle)
		if t.isRollingBack {
			t.graceEnd = time.Now().Add(seam.RollbackGrace)
		}
	}
	if t.graceEnd.IsZero() || time.Now().Before(t.graceEnd) {
		return
	}
	t.graceEnd = time.Time{}
	for _, p := range t.peers {
		if p.isBusy && !p.isClosed {
			p.close()
			t.reply(p, seam.Reply{Err: context.DeadlineExceeded})
		}
	}
}

func (t *txn) reply(p *peer, answer seam.Reply) {
	reply := C.struct_tx_reply{kind: C.TX_REPLY_LOST}
	if answer.Err == nil {
		reply.kind = C.TX_REPLY_OK
		if answer.Value.Valid {
			reply.text = lend(answer.Value.String)
		}
	} else if found, ok := rules.FindServerError(answer.Err); ok {
		reply = C.struct_tx_reply{kind: C.TX_REPLY_ERROR, text: lend(found.Message), number: C.uint(found.Number)}
		if found.SQLState != "" {
			reply.sqlstate = lend(found.SQLState)
		}
	} else {
		reply.text = lend(answer.Err.Error())
	}
	if answer.HasWarned {
		reply.warned = 1
	}
	if rules.IsReadOnly(answer.Err) {
		p.link.Discard()
	}
	if p.isBusy = false; p.err == nil {
		p.err = answer.Err
	}
	// Ignore the code: the operation's result reports a failure.
	C.reply_with(t.handle, p.request, reply.kind, reply.warned, reply.text, reply.sqlstate, reply.number)
}

func (t *txn) takeResult(ctx context.Context) error {
	if t.request.result.code == 0 {
		return nil
	}
	err := t.explain(&t.request.result)
	for _, p := range t.peers {
		if p.resource == err.Resource && p.err != nil {
			err.Err = p.err
		}
	}
	if ctx.Err() != nil && err.Code != fault.Locked && !t.isCommitting {
		err.Err, err.Retryable = ctx.Err(), false
	}
	return fault.New(err)
}
