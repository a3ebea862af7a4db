//go:build cgo && linux

package native

// #include "owner.h"
import "C"

import (
	"strings"

	"assent/internal/seam"
)

func init() { seam.Version = C.TX_VERSION }

func (t *txn) KeepTrace() *seam.Trace {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.trace == nil {
		t.trace = &seam.Trace{Outcome: "in_doubt"} // This outcome stays if libtx cannot describe the end.
	}
	return t.trace
}

// readTrace copies libtx's trace for the span. Call it before txn_free(), with mu held.
func (t *txn) readTrace() {
	if t.trace == nil {
		return
	}
	t.trace.ID = t.id
	var c C.struct_tx_trace
	if C.txn_trace(t.handle, &c, C.sizeof_struct_tx_trace) == 0 {
		*t.trace = seam.Trace{ID: C.GoString(c.id), Outcome: C.GoString(c.outcome),
			Resources: strings.FieldsFunc(C.GoString(c.resources), func(r rune) bool { return r == ',' }),
			PrepareUs: int64(c.prepare_us), DecideUs: int64(c.decide_us), FinishUs: int64(c.finish_us)}
	}
}
