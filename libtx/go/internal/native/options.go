//go:build cgo && linux

package native

// #include "owner.h"
import "C"

import (
	"time"

	"assent/internal/fault"
	"assent/internal/seam"
)

// convertOptions returns the options for libtx. An invalid one sets a.err.
func (a *arena) convertOptions(o Options) (c C.struct_tx_client_options) {
	// make generate: go_assignments, from libtx/client/options.toml
	c.coordinators = a.textOption(o.Coordinators)
	c.application_name = a.textOption(o.ApplicationName)
	c.connect_timeout_ms = a.timeoutOption("ConnectTimeout", o.ConnectTimeout)
	c.session_timeout_ms = a.timeoutOption("SessionTimeout", o.SessionTimeout)
	c.transaction_timeout_ms = a.timeoutOption("TransactionTimeout", o.TransactionTimeout)
	c.commit_timeout_ms = a.timeoutOption("CommitTimeout", o.CommitTimeout)
	c.identity = a.textOption(o.Identity)
	c.keys = a.textOption(o.Keys)
	c.insecure = a.flagOption(o.Insecure)
	c.parallel_commit = a.switchOption(o.ParallelCommit)
	c.outage = a.textOption(o.Outage)
	c.read_only_selects = a.switchOption(o.ReadOnlySelects)
	c.tls = a.textOption(o.TLS)
	c.tls_ca = a.textOption(o.TLSCA)
	c.tls_cert = a.textOption(o.TLSCert)
	c.tls_key = a.textOption(o.TLSKey)
	// end
	return c
}

func (a *arena) textOption(text string) *C.char {
	if text == "" {
		return nil
	}
	return a.text(text)
}

func (a *arena) timeoutOption(name string, d time.Duration) C.uint {
	if d < 0 {
		a.err = fault.Newf(fault.Invalid, "%s is %v; pass a positive time, or 0 for the default", name, d)
	}
	return C.uint(seam.ToMilliseconds(d))
}

func (*arena) flagOption(isOn bool) C.int {
	if isOn {
		return 1
	}
	return 0
}

func (*arena) switchOption(isOn *bool) C.int {
	switch {
	case isOn == nil:
		return 0
	case *isOn:
		return 1
	}
	return -1
}
