package tests

import (
	"context"
	"log"
	"strings"
	"testing"
	"time"

	"assent"
)

// newLonelyScene has a client that starts while no coordinator answers. The scenario "outage" has the cases of each
// driver.
func newLonelyScene(t *testing.T) scene {
	s := newScene(t, "pgx")
	s.client = must(assent.NewClient(assent.Options{Coordinators: "ipc:///nonexistent/assent", ConnectTimeout: 50 * time.Millisecond}))
	t.Cleanup(func() { s.client.Close() })
	return s
}

func TestOneDatabaseCommitsInAnOutageWithOneWarning(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	s := newLonelyScene(t)
	for b, statement := range map[bank]string{s.bank: debit, s.other: credit} {
		is(t, s.client.Transact(ctx, func(tx *assent.Tx) error { return second(b.conn(tx).ExecContext(ctx, statement)) }), nil)
	}
	s.expectTransfers(1)
	equal(t, strings.Count(logged.String(), "no coordinator answered"), 1)
}

func TestWhatNeedsASessionCommitsNothingAndIsRetried(t *testing.T) {
	s := newLonelyScene(t)
	for need, use := range map[string]func(*assent.Tx) error{
		"a write to a second database": func(tx *assent.Tx) error { return second(s.other.conn(tx).ExecContext(ctx, credit)) },
		"a remote branch":              func(tx *assent.Tx) error { return second(tx.Exec(ctx, "bank_b", credit)) },
		"a named lock":                 func(tx *assent.Tx) error { return tx.Lock(ctx, "a name") },
		"a call":                       func(tx *assent.Tx) error { return tx.Call("shop", func(string) (string, error) { return "", nil }) },
		"reading the transaction's id": func(tx *assent.Tx) error { equal(t, tx.ID(), ""); return nil },
	} {
		runs := 0
		err := assent.Retry(ctx, func(ctx context.Context) error {
			return s.client.Transact(ctx, func(tx *assent.Tx) error {
				runs++
				must(s.bank.conn(tx).ExecContext(ctx, debit))
				return use(tx)
			})
		}, assent.Attempts(2))
		if !strings.Contains(as[*assent.Error](t, err).Error()+err.Error(), need+" needs a session") || runs != 2 {
			t.Errorf("%s: got %v after %d runs", need, err, runs)
		}
		s.expectTransfers(0)
	}
}

func TestTheOptionOutageReachesTheLibrary(t *testing.T) {
	_, err := assent.NewClient(assent.Options{Outage: "never"})
	equal(t, strings.Contains(err.Error(), `"never"; write wait or fail`), true)
}
