package seam

import "context"

// The package assent sets these when it is initialized.
var (
	// Version is that of the libtx which the program was compiled with, if any.
	Version string

	// SetTracer replaces the tracer of an *assent.Client.
	SetTracer func(client any, tracer Tracer)
)

// A Tracer starts a span. It returns nil if the span does not record.
type Tracer func(ctx context.Context, name string) (end func(Trace))

// A Trace has the fields of struct tx_trace.
type Trace struct {
	ID, Outcome                   string
	Resources                     []string
	PrepareUs, DecideUs, FinishUs int64
}

// A TracedTxn is a Txn that can describe its end.
type TracedTxn interface {
	// KeepTrace returns the trace that the transaction's end fills. It may be called at any time, but a first call
	// after the end gets an unfilled one.
	KeepTrace() *Trace
}
