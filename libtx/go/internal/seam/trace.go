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
	// KeepTrace may be called at any time. If that is before the transaction's end, the end fills the result.
	KeepTrace() *Trace
}
