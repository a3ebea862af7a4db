// Package assent commits a transaction in several databases, or in none.
//
//	orders := assent.Open("orders", ordersPool) // an *sql.DB for any ORM
//	billing := assent.Open("billing", billingPool)
//
//	err := client.Do(ctx, func(ctx context.Context) error {
//		if err := placeOrder(ctx, orders); err != nil {
//			return err
//		}
//		return bill(ctx, billing)
//	})
//
// It needs Linux, cgo and the installed library libtx-core. All types are safe for use by several goroutines.
package assent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"assent/internal/native"
	"assent/internal/seam"
)

// make generate: go_struct, from libtx/client/options.toml

// Options are in docs/reference/configuration.md. A zero field means the default.
type Options struct {
	// The coordinators, as "tcp://host:port,…". Default: $ASSENT_COORDINATORS, else tcp://127.0.0.1:7401.
	Coordinators string
	// The name that txadmin shows: one line of UTF-8, at most 63 bytes. Default: the program's name.
	ApplicationName string
	// The file with this program's key, from txadmin keygen. Default: $ASSENT_IDENTITY.
	Identity string
	// The file with the public keys of the trusted coordinators. Default: $ASSENT_KEYS, else /etc/assent/keys.
	Keys string
	// No key and no encryption, for coordinators on this machine only. Default: $ASSENT_INSECURE.
	Insecure bool
	// With NoWait(), a commit returns one round trip earlier; the C guide has the risks. Default:
	// $ASSENT_PARALLEL_COMMIT, else off.
	ParallelCommit *bool
	// After a connect timeout without an answer, calls that need a coordinator "wait", or "fail" at once. Default:
	// $ASSENT_OUTAGE, else wait.
	Outage string
	// Declares that plain SELECTs write nothing in MariaDB or MySQL, not even through a view. Default:
	// $ASSENT_READ_ONLY_SELECTS, else off.
	ReadOnlySelects *bool
	// With an authority: "require" its certificates, or "prefer" them. Default: $ASSENT_TLS, else require.
	TLS string
	// The PEM file with the authorities that must vouch for the servers. Default: $ASSENT_TLS_CA.
	TLSCA string
	// The PEM file with this program's certificate from such an authority. Default: $ASSENT_TLS_CERT.
	TLSCert string
	// The PEM file with the private key of that certificate. Default: $ASSENT_TLS_KEY.
	TLSKey string
	// The wait for a coordinator, before ErrUnreachable. Default: 5s.
	ConnectTimeout time.Duration
	// How long a silent program keeps its session. The coordinators' silence_timeout may roll back its
	// transactions sooner. Default: 30s.
	SessionTimeout time.Duration
	// The age at which an undecided transaction is rolled back. Default: 60s.
	TransactionTimeout time.Duration
	// The wait for a commit's outcome, before ErrInDoubt. Default: 30s.
	CommitTimeout time.Duration
}

// end

// A Client is a session with the coordinators. Make one for the whole program.
type Client struct {
	backend seam.Backend
	timeout time.Duration // of a transaction
	tracer  atomic.Pointer[seam.Tracer]

	mu       sync.Mutex
	users    int // transactions, locks and calls that need the backend
	isClosed bool
}

func init() {
	seam.NewClient = func(backend seam.Backend) any { return &Client{backend: backend, timeout: seam.TransactionTimeout} }
}

// NewClient checks the options and reads the keys. The client connects at its first use.
func NewClient(options Options) (*Client, error) {
	if options.TransactionTimeout == 0 {
		options.TransactionTimeout = seam.TransactionTimeout
	}
	backend, err := native.NewClient(options)
	if err != nil {
		return nil, err
	}
	return &Client{backend: backend, timeout: options.TransactionTimeout}, nil
}

// Close refuses new work. It ends the session now, or as soon as the open transactions are over and all locks are
// released. It always returns nil.
func (c *Client) Close() error {
	if c.acquire() == nil {
		c.mu.Lock()
		c.isClosed = true
		c.mu.Unlock()
		c.release()
	}
	return nil
}

func (c *Client) acquire() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.backend == nil {
		return invalid("the client is not initialized; make it with NewClient")
	}
	if c.isClosed {
		return invalid("the client is closed")
	}
	c.users++
	return nil
}

func (c *Client) release() {
	c.mu.Lock()
	c.users--
	isLast := c.isClosed && c.users == 0
	c.mu.Unlock()
	if isLast {
		c.backend.Close()
	}
}

// An Outcome is what the coordinators know about a transaction.
type Outcome int

// The outcomes start at 1, so that the zero value after an overlooked error is not taken for one.
const (
	Committed Outcome = iota + 1
	Aborted
	Pending   // it can still commit or roll back
	Forgotten // the coordinators have no record; this does not mean aborted
)

func (o Outcome) String() string {
	if o < Committed || o > Forgotten {
		return "unknown"
	}
	return [...]string{"committed", "aborted", "pending", "forgotten"}[o-Committed]
}

// Outcome looks up a transaction, typically after ErrInDoubt. Another process may have begun it.
func (c *Client) Outcome(ctx context.Context, id string) (Outcome, error) {
	return await(ctx, c, func(Outcome) {}, func() (Outcome, error) {
		defer c.release()
		outcome, err := c.backend.Outcome(id)
		return Outcome(outcome), err
	})
}

// await runs a blocking call, which must release the client. If ctx ends first, discard gets the call's value.
func await[T any](ctx context.Context, c *Client, discard func(T), call func() (T, error)) (T, error) {
	var none, value T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	if err := c.acquire(); err != nil {
		return none, err
	}
	done := make(chan error)
	go func() {
		var err error
		value, err = call()
		select {
		case done <- err:
		case <-ctx.Done():
			if err == nil {
				discard(value)
			}
		}
	}()
	select {
	case err := <-done:
		if err != nil && ctx.Err() != nil {
			return none, ctx.Err()
		}
		return value, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
