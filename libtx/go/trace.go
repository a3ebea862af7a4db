package assent

import (
	"log"

	"assent/internal/seam"
)

func init() {
	seam.SetTracer = func(client any, tracer seam.Tracer) { client.(*Client).tracer.Store(&tracer) }
}

func (t *Tx) keepTrace() {
	if txn, ok := t.txn.(seam.TracedTxn); ok && t.client.tracer.Load() != nil {
		txn.KeepTrace()
	}
}

// startSpan starts the commit's span, and returns the function that ends it, or nil if no span records.
func (t *Tx) startSpan() (end func(result error)) {
	tracer := t.client.tracer.Load()
	txn, ok := t.txn.(seam.TracedTxn)
	if tracer == nil || !ok {
		return nil
	}
	defer containTracerPanic()
	name := "assent.commit"
	if t.join != nil {
		name = "assent.vote"
	}
	endSpan := (*tracer)(t.ctx, name)
	if endSpan == nil {
		return nil
	}
	trace := txn.KeepTrace()
	return func(result error) {
		defer containTracerPanic()
		// Override libtx's outcome, because this package also detects commits that libtx cannot see.
		if e, ok := result.(*Error); ok && e.Code == ErrHazard {
			trace.Outcome = "hazard"
		} else if ok && e.Code == ErrHeuristic {
			trace.Outcome = "heuristic"
		}
		endSpan(*trace)
	}
}

// containTracerPanic only logs a tracer's panic, because a committed transaction that looks failed would be repeated.
func containTracerPanic() {
	if cause := recover(); cause != nil {
		log.Printf("assent: the tracer has panicked; the transaction is not affected: %v", cause)
	}
}
