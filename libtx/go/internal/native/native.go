// Package native is the backend that calls libtx.
package native

import "time"

// make generate: go_fields, from libtx/client/options.toml

// Options has the fields of assent.Options.
type Options = struct {
	Coordinators       string
	ApplicationName    string
	Identity           string
	Keys               string
	Insecure           bool
	ParallelCommit     *bool
	Outage             string
	ReadOnlySelects    *bool
	TLS                string
	TLSCA              string
	TLSCert            string
	TLSKey             string
	ConnectTimeout     time.Duration
	SessionTimeout     time.Duration
	TransactionTimeout time.Duration
	CommitTimeout      time.Duration
}

// end
