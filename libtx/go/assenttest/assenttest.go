// Package assenttest has a client for your own tests. It needs no daemon or key, and builds without cgo.
//
// It takes connections to PostgreSQL, MariaDB and MySQL, and commits one after the other, so its commits are not
// atomic. There are no agents: Tx.Exec records a statement of one word as a Redis command, and refuses SQL.
// It refuses most of what PREPARE TRANSACTION would, such as NOTIFY beside a write to another resource.
//
// The testing clients of one process can call and join each other. They have no keys, so they ignore assent.Callers.
package assenttest

import (
	"sync"
	"testing"

	"assent"
	"assent/internal/seam"
)

// A Fake controls its Client, which is what the code under test gets.
type Fake struct {
	Client *assent.Client

	tb       testing.TB
	mu       sync.Mutex
	failures []Failure
	commands []Command
	voters   sync.Map // the services whose last answer had a vote
}

// A Failure is a way in which a commit can fail.
type Failure int

const (
	RolledBack       Failure = iota + 1 // assent.ErrRolledBack
	Retryable                           // assent.ErrRolledBack, after which assent.Retry runs the function again
	Deadlock                            // assent.ErrDeadlock, which is retryable too
	InDoubtAborted                      // assent.ErrInDoubt; the data is rolled back
	InDoubtCommitted                    // assent.ErrInDoubt; the data is committed
)

// A Command is a command for Redis.
type Command struct {
	Resource string
	Name     string
	Args     []string
}

// New makes a client, and closes it at the end of the test.
func New(tb testing.TB) *Fake {
	tb.Helper()
	f := &Fake{tb: tb}
	f.Client = seam.NewClient(backend{f}).(*assent.Client)
	tb.Cleanup(func() {
		tb.Helper()
		_ = f.Client.Close()
		if f.takeFailure() != 0 {
			tb.Error("assenttest: no commit has used a failure from FailNextCommit")
		}
	})
	return f
}

// FailNextCommit makes one commit fail. Further calls queue up. The test fails if it ends with an unused failure.
func (f *Fake) FailNextCommit(failure Failure) {
	f.tb.Helper()
	if failure < RolledBack || failure > InDoubtCommitted {
		f.tb.Fatalf("assenttest: %d is not a Failure; pass a constant such as assenttest.RolledBack", failure)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failures = append(f.failures, failure)
}

// RedisCommands returns the commands of the committed transactions. They are not checked or executed.
func (f *Fake) RedisCommands() []Command {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]Command(nil), f.commands...)
}

func (f *Fake) takeFailure() (next Failure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.failures) > 0 {
		next, f.failures = f.failures[0], f.failures[1:]
	}
	return next
}

func (f *Fake) record(command Command) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.commands = append(f.commands, command)
}
