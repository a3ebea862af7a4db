//go:build cgo && linux

package native

// #include "owner.h"
import "C"

import (
	"context"
	"database/sql"
	"log"
	"strings"
	"sync"
	"time"
	"unsafe"

	"assent/internal/fault"
	"assent/internal/rules"
	"assent/internal/seam"
)

// txn implements seam.Txn.
type txn struct {
	client *client
	owner  C.uint64_t
	peers  []*peer
	id     string // after the end
	vote   string // likewise

	mu     sync.Mutex  // separates the calls of libtx; never held during a wait
	handle *C.txn      // nil after the end
	trace  *seam.Trace // nil unless a span needs it

	forbidsRetry bool // after the end; needs mu

	request       *C.struct_tx_request // allocated separately, because cgo checks the whole object for pointers
	ctx           context.Context      // the operation's context, until its end has interrupted the operation
	isDone        bool                 // the operation's result is in request
	isExecuting   bool                 // the transaction's goroutine is in executeHere
	wakeup        chan struct{}
	timer         *time.Timer
	nextTick      time.Time // zero if the timer has fired
	isWatched     bool
	graceEnd      time.Time // a rollback gives up its busy connections then
	isRollingBack bool
	isCommitting  bool
}

func (c *client) Begin(ctx context.Context, name string) (seam.Txn, error) {
	return c.newTxn().open(ctx, name, func(owner C.uint64_t, out **C.txn, e *C.struct_tx_error) C.int {
		return C.start_as(owner, c.handle, out, e)
	})
}

func (c *client) newTxn() *txn {
	return &txn{client: c, owner: C.uint64_t(lastOwner.Add(1)), request: new(C.struct_tx_request), wakeup: make(chan struct{}, 1)}
}

// open runs a begin or a join.
func (t *txn) open(ctx context.Context, name string,
	start func(C.uint64_t, **C.txn, *C.struct_tx_error) C.int) (seam.Txn, error) {
	var handle *C.txn
	if start(t.owner, &handle, &t.request.result) != 0 {
		return nil, convertError(&t.request.result)
	}
	t.handle = handle
	if err := t.run(ctx, nil, func(*C.struct_tx_error) C.int { return 0 }); err != nil {
		_ = t.Rollback(ctx)
		return nil, err
	}
	if t.request.result.msg[0] != 0 {
		log.Printf("assent: %s", reword(t.request.result.code, &t.request.result.msg[0]))
	}
	if name != "" {
		var a arena
		defer a.free()
		C.txn_set_name(handle, a.bytes(strings.ReplaceAll(name, "\x00", "?"))) // libtx truncates a long name.
	}
	return t, nil
}

// explain describes the error that libtx has just returned. The caller holds mu.
func (t *txn) explain(e *C.struct_tx_error) fault.Fields {
	var cause C.struct_tx_cause
	C.txn_cause(t.handle, &cause, C.sizeof_struct_tx_cause)
	return t.explainCause(e, &cause)
}

func (t *txn) explainCause(e *C.struct_tx_error, cause *C.struct_tx_cause) fault.Fields {
	err := fault.Fields{Code: int(e.code), Message: reword(e.code, C.txn_message(t.handle, e)),
		Resource: C.GoString(&cause.resource[0]), SQLState: C.GoString(&cause.sqlstate[0]),
		Number: int(cause.number), Retryable: cause.is_temporary != 0}
	// Leave the id out of ErrLocked: the transaction may go on, and reading its id changes how it commits.
	if err.Code != fault.Locked {
		err.TransactionID = C.GoString(C.txn_id(t.handle))
	}
	if err.Code == fault.InDoubt && err.TransactionID != "" {
		err.Message += "; pass the error's TransactionID to Client.Outcome before you run it again"
	}
	return err
}

// describe calls link.Describe, and closes the link if that fails. It returns when ctx ends, even if the driver does
// not.
func describe(ctx context.Context, link seam.Link) (seam.Session, error) {
	var facts seam.Session
	done := make(chan error, 1)
	go func() {
		var err error
		facts, err = link.Describe(ctx)
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			link.Release(true)
		}
		return facts, err
	case <-ctx.Done():
		go func() { <-done; link.Release(true) }()
		return seam.Session{}, ctx.Err()
	}
}

func (t *txn) Enlist(ctx context.Context, resource string, link seam.Link, modes seam.Modes) (seam.Kind, seam.Wire, error) {
	s, isKnown := t.client.sessions.take(link.Key())
	if !isKnown {
		facts, err := describe(ctx, link)
		if err != nil {
			return 0, nil, rules.ExplainConnect(ctx, resource, err)
		}
		if s, err = newSession(link.Key(), facts); err != nil {
			link.Release(false)
			return 0, nil, err
		}
		if l, ok := link.(seam.Killable); ok && facts.Kind == seam.MySQL && s.key != nil {
			s.tag = l.TagSession(ctx)
		}
	}
	p := newPeer(resource, s, link)
	t.mu.Lock()
	t.peers = append(t.peers, p)
	t.mu.Unlock()
	var flags C.uint
	var wire seam.Wire
	if s.wire != nil && s.wire.Status() == 'I' {
		flags, wire = C.TXN_ANNOUNCED, s.wire
	} else if s.kind == seam.MySQL {
		flags = C.TXN_ANNOUNCED // libtx ignores it without TX_ANNOUNCES.
	} else if link.WasIdle() {
		flags = C.TXN_IDLE
	}
	if modes.IsReadOnly {
		flags |= C.TXN_READ_ONLY
	}
	var a arena
	name := a.text(resource)
	err := t.run(ctx, &a, func(e *C.struct_tx_error) C.int { return C.txn_enlist(t.handle, name, s.handle, flags, e) })
	// Discard the connection, because it would fail again, for example if it was left in a transaction.
	if fault.Is(err, fault.Statement) && !p.isClosed {
		link.Discard()
	}
	return s.kind, wire, err
}

func (t *txn) Exec(ctx context.Context, resource, text string, values []seam.Value) (seam.Result, error) {
	var a, output arena
	defer output.free()
	rows := allocate[*C.txn_rows](&output, 1)
	statement := allocate[C.struct_txn_typed_statement](&a, 1)
	*statement = C.struct_txn_typed_statement{resource: a.text(resource), text: a.text(text), rows: rows,
		n_values: C.int(len(values)), values: allocate[C.struct_txn_value](&a, len(values))}
	slots := unsafe.Slice(statement.values, len(values))
	for i, v := range values {
		if !v.IsNull {
			slots[i] = C.struct_txn_value{C.enum_txn_type(v.Type), a.bytes(v.Data), C.size_t(len(v.Data))}
		}
	}
	err := t.run(ctx, &a, func(e *C.struct_tx_error) C.int { return C.exec_as(t.owner, t.handle, statement, e) })
	defer C.txn_rows_free(*rows)
	if err != nil {
		return seam.Result{}, err
	}
	return readRows(*rows), nil
}

func (t *txn) WatchWrites(isOn bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	C.txn_watch_writes(t.handle, new(arena).flagOption(isOn))
}

func readRows(rows *C.txn_rows) seam.Result {
	result := seam.Result{Columns: make([]string, C.txn_rows_columns(rows)),
		Rows: make([][]sql.NullString, C.txn_rows_count(rows)), Affected: int64(C.txn_rows_affected(rows)),
		Wrote: rules.Wrote(C.txn_rows_wrote(rows))}
	for column := range result.Columns {
		result.Columns[column] = C.GoString(C.txn_rows_name(rows, C.int(column)))
	}
	for row := range result.Rows {
		result.Rows[row] = make([]sql.NullString, len(result.Columns))
		for column := range result.Columns {
			if value := C.txn_rows_value(rows, C.int(row), C.int(column)); value != nil {
				length := C.int(C.txn_rows_length(rows, C.int(row), C.int(column)))
				result.Rows[row][column] = sql.NullString{String: C.GoStringN(value, length), Valid: true}
			}
		}
	}
	return result
}

func (t *txn) Lock(ctx context.Context, request seam.LockRequest) error {
	var a arena
	name := a.text(request.Name)
	return t.run(ctx, &a, func(e *C.struct_tx_error) C.int {
		return C.lock_as(t.owner, t.handle, name, lockMode(request), C.int(request.WaitMs), e)
	})
}

func (t *txn) RequireLock(ctx context.Context, h seam.Holder) error {
	lock := h.(holder).handle
	return t.run(ctx, nil, func(e *C.struct_tx_error) C.int { return C.require_as(t.owner, t.handle, lock, e) })
}

// call runs a function of libtx that takes a resource and has no steps.
func (t *txn) call(resource string, function func(*C.char, *C.struct_tx_error) C.int) error {
	var a arena
	defer a.free()
	t.mu.Lock()
	defer t.mu.Unlock()
	var e C.struct_tx_error
	if name := a.text(resource); a.err == nil && function(name, &e) != 0 {
		return fault.New(t.explain(&e))
	}
	return a.err
}

func (t *txn) Export(resource string) (string, error) {
	var text [C.TXN_CONTEXT_SIZE]C.char
	err := t.call(resource, func(name *C.char, e *C.struct_tx_error) C.int { return C.txn_export(t.handle, name, &text[0], e) })
	return C.GoString(&text[0]), err
}

func (t *txn) CommitLast(resource string) error {
	return t.call(resource, func(name *C.char, e *C.struct_tx_error) C.int { return C.txn_commit_last(t.handle, name, e) })
}

// withPeer calls use with the link's peer, unless the link is given up or the transaction is over.
func (t *txn) withPeer(link seam.Link, use func(*peer)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		if t.handle != nil && p.link == link && !p.isClosed {
			use(p)
		}
	}
}

func (t *txn) NoteWrite(link seam.Link) {
	t.withPeer(link, func(p *peer) { C.tx_conn_note_write(p.session.handle) })
}

func (t *txn) NoteTag(link seam.Link, tag string) {
	t.withPeer(link, func(p *peer) { C.tx_conn_note_result(p.session.handle, lend(tag), 0) })
}

func (t *txn) NoteStatus(link seam.Link, status byte) {
	t.withPeer(link, func(p *peer) { C.tx_conn_note_result(p.session.handle, nil, C.int(status)) })
}

func (t *txn) NoteNotify(_ context.Context, link seam.Link) error {
	t.NoteTag(link, "NOTIFY")
	return nil
}

func (t *txn) Announce(link seam.Link, text string) (first string) {
	var lent *C.char
	if text != "" {
		lent = lendWhole(text)
	}
	t.withPeer(link, func(p *peer) { first = C.GoString(C.tx_conn_announce(p.session.handle, lent)) })
	return first
}

func (t *txn) Abandon(link seam.Link) {
	t.withPeer(link, func(p *peer) {
		if p.isClosed = true; p.session.socket != nil {
			_ = p.session.socket.Close() // Close it, because nothing else ends lib/pq's wait for a silent server.
		}
	})
}

func (t *txn) ID() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.handle == nil {
		return t.id
	}
	return C.GoString(C.txn_id(t.handle))
}

func (t *txn) Check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	// Ask without the message first, because its buffer would be allocated for each call.
	if t.handle == nil || C.txn_check(t.handle, nil) == 0 {
		return nil
	}
	var e C.struct_tx_error
	if C.txn_check(t.handle, &e) != 0 {
		return convertError(&e)
	}
	return nil
}

func (t *txn) Commit(ctx context.Context, wait bool) error {
	var when C.enum_txn_return = C.TXN_DECISION_LOGGED
	if wait {
		when = C.TXN_COMPLETED
	}
	t.isCommitting = true
	err := t.end(ctx, func(e *C.struct_tx_error) C.int { return C.txn_start_commit(t.handle, when, e) })
	if e, ok := fault.Find(err); ok && C.tx_result_of(C.int(e.Code)) == C.TX_RESULT_COMMITTED {
		return nil // Report success, because an error would invite a second run.
	}
	return err
}

func (t *txn) Rollback(ctx context.Context) error {
	t.isRollingBack = true
	err := t.end(ctx, func(e *C.struct_tx_error) C.int { return C.txn_start_rollback(t.handle, e) })
	for _, p := range t.peers {
		// Kill the session to free its locks. That is safe, because no branch is prepared.
		if p.isClosed && p.session.tag != "" {
			go p.link.(seam.Killable).KillSession(p.session.tag)
		}
	}
	return err
}

// end runs a commit, vote or rollback, and frees the transaction.
func (t *txn) end(ctx context.Context, start func(*C.struct_tx_error) C.int) error {
	hasStarted := false
	defer func() { t.free(hasStarted && t.isDone) }()
	err := t.run(ctx, nil, func(e *C.struct_tx_error) C.int {
		code := start(e)
		hasStarted = code == 0
		return code
	})
	// Discard the blamed connection if the error has no code from the database, because it may lead to the wrong
	// server or a standby.
	if e, ok := fault.Find(err); ok && e.SQLState == "" && e.Number == 0 {
		for _, p := range t.peers {
			if p.resource == e.Resource && !p.isClosed {
				p.link.Discard()
			}
		}
	}
	return err
}

// free releases the connections. Unless libtx has ended their branches, they must not return to a pool.
func (t *txn) free(isOver bool) {
	t.id = t.ID()
	if t.isWatched {
		t.client.poller.forget(int(C.txn_fd(t.handle)))
	}
	t.mu.Lock()
	t.vote = C.GoString(C.txn_vote_text(t.handle))
	t.forbidsRetry = C.txn_is_retry_forbidden(t.handle) != 0
	t.readTrace()
	if t.vote == "" || !isOver || !t.handOverKept() {
		C.txn_free(t.handle)
	}
	t.handle = nil
	if t.timer != nil {
		t.timer.Stop()
	}
	for _, p := range t.peers {
		if !isOver {
			p.close()
		}
	}
	t.mu.Unlock()
	for _, p := range t.peers {
		if p.isClosed {
			p.session.free()
		} else {
			isInTransaction := p.session.wire != nil && p.session.wire.Status() != 'I'
			t.client.sessions.put(p.session)
			p.link.Release(isInTransaction)
		}
	}
}
