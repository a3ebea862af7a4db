package tests

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"testing"

	"assent"
)

const (
	readFirst = "SELECT balance FROM accounts WHERE id = 1"
	lockFirst = readFirst + " FOR UPDATE"
	rivals    = 12
)

// A runner runs statements on one branch, and returns a query's number.
type runner func(tx *assent.Tx, text string) int

func (b bank) direct(tx *assent.Tx, text string) (n int) {
	rows := must(b.conn(tx).QueryContext(ctx, text))
	defer rows.Close()
	if rows.Next() {
		must(0, rows.Scan(&n))
	}
	return n
}

func (b bank) remote(tx *assent.Tx, text string) int {
	if rows := must(tx.Exec(ctx, b.resource, text)).Rows; len(rows) > 0 {
		return must(strconv.Atoi(rows[0][0].String))
	}
	return 0
}

// raise reads the first account, and writes it back with 10 more.
func (counter runner) raise(tx *assent.Tx, query string) {
	counter(tx, fmt.Sprintf("UPDATE accounts SET balance = %d WHERE id = 1", counter(tx, query)+10))
}

// compete runs the work in concurrent transactions, each of which must move 10 from the first bank to the other one.
func (s scene) compete(work func(*assent.Tx) error) {
	s.Helper()
	var results []<-chan error
	for range rivals {
		results = append(results, inBackground(func() error { return s.client.Transact(ctx, work) }))
	}
	for _, result := range results {
		is(s.T, <-result, nil)
	}
	s.expectTransfers(rivals)
}

func TestRowLockGuardsACounterInAnotherDatabase(t *testing.T) {
	for name, work := range map[string]func(tx *assent.Tx, guard, counter runner){
		"lock": func(tx *assent.Tx, guard, counter runner) {
			guard(tx, lockFirst)
			counter.raise(tx, readFirst)
			guard(tx, debit)
		},
		"update": func(tx *assent.Tx, guard, counter runner) {
			guard(tx, debit)
			counter.raise(tx, readFirst)
		},
		"locks_on_both_sides": func(tx *assent.Tx, guard, counter runner) {
			guard(tx, debit)
			counter(tx, "SELECT balance FROM accounts WHERE id = 2 FOR UPDATE")
			counter.raise(tx, readFirst)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClients(t, func(t *testing.T, s scene) {
				s.compete(func(tx *assent.Tx) error { work(tx, s.bank.direct, s.other.direct); return nil })
			})
			t.Run("remote_guard", func(t *testing.T) {
				s := newScene(t, "mysql")
				s.compete(func(tx *assent.Tx) error { work(tx, s.bank.remote, s.other.direct); return nil })
			})
			t.Run("remote_counter", func(t *testing.T) {
				s := newScene(t, "pgx")
				s.compete(func(tx *assent.Tx) error { work(tx, s.bank.direct, s.other.remote); return nil })
			})
		})
	}
}

// Each client sees only one writer. Both have their connections first, so that the read follows the lock at once.
func TestRowLockGuardsACounterAcrossACall(t *testing.T) {
	for _, side := range []string{"caller", "service"} {
		t.Run(side+"_guards", func(t *testing.T) {
			withCalls(t, func(t *testing.T, s callScene) {
				s.compete(func(caller *assent.Tx) error {
					return caller.Call("bank", func(callContext string) (string, error) {
						return s.service.Join(ctx, callContext, func(ctx context.Context) error {
							guard, counter := caller, assent.FromContext(ctx)
							if side == "service" {
								guard, counter = counter, guard
							}
							s.other.direct(counter, readFirst)
							s.bank.direct(guard, lockFirst)
							runner(s.other.direct).raise(counter, readFirst)
							s.bank.direct(guard, debit)
							return nil
						})
					})
				})
			}, "mysql")
		})
	}
}

// The other bank seems to guard, because it writes first.
func TestCommitLastOverridesTheChosenOrder(t *testing.T) {
	s := newScene(t, "pgx")
	s.compete(func(tx *assent.Tx) error {
		s.other.direct(tx, "UPDATE accounts SET balance = 0 WHERE id = 0")
		s.bank.direct(tx, readFirst)
		s.bank.direct(tx, debit)
		runner(s.other.direct).raise(tx, readFirst)
		return tx.CommitLast(s.bank.resource)
	})
}

func TestJobFollowsOrderedDatabases(t *testing.T) {
	s := newScene(t, "mysql")
	redis := must(net.Dial("tcp", "127.0.0.1:"+os.Getenv("STAGE_JOBS_PORT")))
	defer redis.Close()
	worker := inBackground(func() error {
		replies := bufio.NewReader(redis)
		for n := 1; n <= rivals; n++ {
			fmt.Fprintf(redis, "BLPOP go-ordered %v\r\n", patience.Seconds())
			if _, err := replies.ReadString('!'); err != nil {
				return err
			}
			if from, to := s.bank.ask(readFirst), s.other.ask(readFirst); from > 1000-10*n || to < 1000+10*n {
				return fmt.Errorf("job %d sees the balances %d and %d", n, from, to)
			}
		}
		return nil
	})
	s.compete(func(tx *assent.Tx) error {
		s.bank.direct(tx, debit)
		runner(s.other.direct).raise(tx, lockFirst)
		return second(tx.Exec(ctx, "jobs", "RPUSH", "go-ordered", "!"))
	})
	is(t, <-worker, nil)
}
