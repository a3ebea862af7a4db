package assent

// #include <libtx_step.h>
import "C"

import (
	"context"
	"sync"
	"time"

	"assent/internal/seam"
)

// If the kernel refuses to watch a transaction's descriptor, the steps run this often.
const blindInterval = 5 * time.Millisecond

// A peer is an enlisted connection. Only the goroutine that runs the steps changes its fields.
type peer struct {
	resource string
	session  session
	link     seam.Link
	ctx      context.Context // ends when the connection is given up, never with the program's context
	cancel   context.CancelFunc
	running  sync.WaitGroup // the request in Link.Run
	request  C.uint64_t     // its id
	isBusy   bool           // libtx has not got that request's reply
	isClosed bool
	err      error // the driver's first error in this operation
}

type answer struct {
	peer  *peer
	id    C.uint64_t
	reply seam.Reply
}

// close does not wait, because a driver may be stuck on a dead network.
func (p *peer) close() {
	if p.isClosed {
		return
	}
	p.isClosed = true
	p.cancel()
	go func() {
		p.running.Wait()
		p.link.Release(true)
	}()
}

// run starts an operation, and runs its steps to the end. It then frees the arguments, which may be nil.
func (t *libtxTxn) run(ctx context.Context, arguments *arena, start func(*C.struct_tx_error) C.int) error {
	if arguments != nil {
		defer arguments.free()
		if arguments.err != nil {
			return arguments.err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if start(&t.request.result) != 0 {
		return t.explain(&t.request.result)
	}
	for _, p := range t.peers {
		p.err = nil
	}
	for cancelled := ctx.Done(); ; {
		switch C.txn_step(t.handle, &t.request) {
		case C.TX_QUERY, C.TX_SCRIPT:
			t.send(t.findPeer())
		case C.TX_CLOSE:
			t.findPeer().close()
		case C.TX_WAIT:
			if t.wait(cancelled) {
				cancelled = nil
				C.txn_interrupt(t.handle)
				if t.isRollingBack {
					t.grace = time.After(rollbackGrace)
				}
			}
		case C.TX_DONE:
			return t.takeResult(ctx)
		}
	}
}

func (t *libtxTxn) findPeer() *peer {
	for _, p := range t.peers {
		if p.session.handle == t.request.conn {
			return p
		}
	}
	panic("assent: libtx has named a connection that is not enlisted")
}

func (t *libtxTxn) send(p *peer) {
	id, text, isScript := t.request.id, C.GoString(t.request.sql), t.request.action == C.TX_SCRIPT
	if p.isClosed {
		t.reply(answer{p, id, seam.Reply{Err: context.DeadlineExceeded}})
		return
	}
	p.isBusy, p.request = true, id
	p.running.Add(1)
	go func() {
		reply := p.link.Run(p.ctx, text, isScript)
		p.running.Done()
		select {
		case t.answers <- answer{p, id, reply}:
		case <-p.ctx.Done():
		}
	}()
}

// wait returns when another step is due. It releases mu meanwhile.
func (t *libtxTxn) wait(cancelled <-chan struct{}) (isCancelled bool) {
	limit := time.Duration(t.request.wait_ms) * time.Millisecond
	if !t.isWatched {
		t.isWatched = t.client.poller.watch(int(C.txn_fd(t.handle)), t.wakeup) == nil
		if !t.isWatched && limit > blindInterval {
			limit = blindInterval
		}
	}
	if t.timer == nil {
		t.timer = time.NewTimer(limit)
	} else {
		t.timer.Reset(limit) // A stale tick only causes an early step, which is harmless.
	}
	defer t.timer.Stop()
	var a answer
	isGraceOver := false
	t.mu.Unlock()
	select {
	case a = <-t.answers:
	case <-t.wakeup:
	case <-t.timer.C:
	case <-t.grace:
		isGraceOver = true
	case <-cancelled:
		isCancelled = true
	}
	t.mu.Lock()
	if a.peer != nil && !a.peer.isClosed {
		t.reply(a)
	}
	if isGraceOver {
		t.giveUpBusyPeers()
	}
	return isCancelled
}

func (t *libtxTxn) giveUpBusyPeers() {
	for _, p := range t.peers {
		if p.isBusy && !p.isClosed {
			t.reply(answer{p, p.request, seam.Reply{Err: context.DeadlineExceeded}})
			p.close()
		}
	}
}

func (t *libtxTxn) reply(a answer) {
	var texts arena
	defer texts.free()
	reply := C.struct_tx_reply{kind: C.TX_REPLY_LOST}
	if a.reply.Err == nil {
		reply.kind = C.TX_REPLY_OK
		if a.reply.Value.Valid {
			reply.text = texts.bytes(a.reply.Value.String)
		}
	} else if found, ok := findServerError(a.reply.Err); ok {
		reply = C.struct_tx_reply{kind: C.TX_REPLY_ERROR, text: texts.bytes(found.message),
			sqlstate: texts.option(found.sqlstate), number: C.uint(found.number)}
	} else {
		reply.text = texts.bytes(a.reply.Err.Error())
	}
	if isReadOnly(a.reply.Err) {
		a.peer.link.Discard()
	}
	if a.peer.isBusy = false; a.peer.err == nil {
		a.peer.err = a.reply.Err
	}
	C.txn_reply(t.handle, a.id, &reply, nil) // If it fails, the operation's result says so.
}

func (t *libtxTxn) takeResult(ctx context.Context) error {
	if t.request.result.code == 0 {
		return nil
	}
	err := t.explain(&t.request.result)
	for _, p := range t.peers {
		if p.resource == err.Resource && p.err != nil {
			err.Err = p.err
		}
	}
	if ctx.Err() != nil && err.Code != ErrLocked {
		err.Err, err.Retryable = ctx.Err(), false
	}
	return err
}
