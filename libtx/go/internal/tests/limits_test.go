package tests

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"assent"
)

func TestEndedContextFreesRowsAtOnce(t *testing.T) {
	withClients(t, func(t *testing.T, s scene) {
		short, cancel := context.WithCancel(ctx)
		is(t, s.transfer(short, func(_ *assent.Tx, conn *assent.Conn) error {
			statement, rows := must(conn.PrepareContext(ctx, debit)), must(conn.QueryContext(ctx, selected))
			cancel()
			s.expectTransfers(0)
			equal(t, rows.Next(), false)
			for _, err := range []error{rows.Err(), second(statement.Exec()), second(conn.ExecContext(ctx, debit))} {
				is(t, err, context.Canceled)
			}
			return nil
		}), assent.ErrRolledBack, context.Canceled)
		s.expectTransfers(0)
	})
}

// On a slow machine the time can be up before any of the calls.
func TestTimeoutFreesRowsAtOnce(t *testing.T) {
	client := must(assent.NewClient(assent.Options{ConnectTimeout: patience, TransactionTimeout: time.Second}))
	defer client.Close()
	withDrivers(t, func(t *testing.T, s scene) {
		blocked, _ := s.bank.block(t)
		for _, last := range []string{"SELECT 1", blocked} {
			err := client.Transact(ctx, func(tx *assent.Tx) error {
				conn, err := tx.Conn(ctx, s.bank.resource, s.bank.db)
				if err == nil {
					_, _ = conn.ExecContext(ctx, debit)
					_, err = conn.ExecContext(ctx, last)
				}
				s.expectTransfers(0)
				return err
			})
			is(t, err, assent.ErrRolledBack)
			equal(t, strings.Contains(err.Error(), "Options.TransactionTimeout"), true)
		}
	})
}

func TestTimeoutBlamesSilentCoordinators(t *testing.T) {
	// Accept libtx's own error too, because its wait for an agent's address can end just before Go's timer fires.
	blame := regexp.MustCompile("the coordinators do not answer|no coordinator answered")
	for name, wait := range map[string]func(context.Context, *assent.Client) error{
		"lock": func(ctx context.Context, _ *assent.Client) error {
			return assent.FromContext(ctx).Lock(ctx, "free")
		},
		"kept lock": func(ctx context.Context, client *assent.Client) error {
			return second(client.Lock(ctx, "free"))
		},
		"statement": func(ctx context.Context, _ *assent.Client) error {
			return second(assent.FromContext(ctx).Exec(ctx, "bank_a", "SELECT 1"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			client := must(assent.NewClient(assent.Options{ConnectTimeout: patience, SessionTimeout: patience,
				TransactionTimeout: time.Second}))
			defer client.Close()
			is(t, must(client.Lock(ctx, "opens the session")).Release(), nil)
			defer pause(t, "COORDINATOR")()
			err := as[*assent.Error](t, client.Do(ctx, func(ctx context.Context) error { return wait(ctx, client) }))
			if text := err.Error(); !blame.MatchString(text) || strings.Contains(text, "shorten") ||
				strings.Contains(text, "is taken") {
				t.Errorf("got the error %v, want one that blames only the coordinators", err)
			}
		})
	}
}

func TestEndedContextDoesNotWaitForSilentDatabase(t *testing.T) {
	s := newScene(t, "pq")
	s.client = newClient(t, assent.Options{CommitTimeout: 2 * patience})
	short, cancel := context.WithCancel(ctx)
	var pid int
	result := inBackground(func() error {
		return s.transfer(short, func(_ *assent.Tx, conn *assent.Conn) error {
			defer cancel()
			if err := conn.QueryRowContext(ctx, "SELECT pg_backend_pid()").Scan(&pid); err != nil {
				return err
			}
			t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
			return syscall.Kill(pid, syscall.SIGSTOP)
		})
	})
	until(t, "Transact returns", func() bool { return len(result) > 0 })
	is(t, <-result, assent.ErrRolledBack, context.Canceled)
}

func TestUselessConnectionLeavesItsPool(t *testing.T) {
	withClients(t, func(t *testing.T, s scene) {
		s.bank.db.SetMaxOpenConns(1)
		readOnly := s.bank.choose("SET default_transaction_read_only = on", "SET SESSION TRANSACTION READ ONLY")
		for _, statements := range [][]string{{"BEGIN", credit}, {"BEGIN", failing}, {readOnly}} {
			spoiled := must(s.bank.db.Conn(ctx))
			for _, statement := range statements {
				_, _ = spoiled.ExecContext(ctx, statement)
			}
			spoiled.Close()
			_ = s.client.Transact(ctx, func(tx *assent.Tx) error { // Some drivers drop the connection themselves.
				conn, err := tx.Conn(ctx, s.bank.resource, s.bank.db)
				if err == nil {
					_, err = conn.ExecContext(ctx, "UPDATE accounts SET balance = 0 WHERE id = 3")
				}
				return err
			})
			is(t, s.transfer(ctx, nothing), nil)
		}
		s.expectTransfers(3)
	})
}

// lib/pq goes on waiting for a silent server after its context has ended.
func TestSilentServerKeepsNoOtherRows(t *testing.T) {
	for name, work := range map[string]func(s scene, conn *assent.Conn, silence func()){
		"idle": func(_ scene, _ *assent.Conn, silence func()) { silence() },
		"running": func(s scene, conn *assent.Conn, silence func()) {
			statement, await := s.bank.block(s.T)
			go func() { await(); silence() }()
			_, _ = conn.ExecContext(ctx, statement)
		},
		"prepared": func(_ scene, conn *assent.Conn, silence func()) { must(conn.PrepareContext(ctx, debit)); silence() },
		"unread": func(_ scene, conn *assent.Conn, silence func()) {
			must(conn.QueryContext(ctx, "SELECT repeat('x', 1000), generate_series(1, 1000000)"))
			silence()
		},
	} {
		for _, client := range []string{"real", "fake"} {
			t.Run(name+"/"+client, func(t *testing.T) {
				s, pid := newScene(t, "pq"), 0
				if client == "fake" {
					s.useFake()
				}
				short, cancel := context.WithCancel(ctx)
				result := inBackground(func() error {
					defer cancel()
					return s.client.Transact(short, func(tx *assent.Tx) error {
						must(s.other.conn(tx).ExecContext(ctx, credit))
						conn := s.bank.conn(tx)
						must(0, conn.QueryRowContext(ctx, debit+" RETURNING pg_backend_pid()").Scan(&pid))
						work(s, conn, func() { _ = syscall.Kill(pid, syscall.SIGSTOP); cancel() })
						return nil
					})
				})
				func() {
					<-short.Done()
					defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
					s.other.awaitFreeRow(t)
				}()
				is(t, <-result, assent.ErrRolledBack, context.Canceled)
				s.expectTransfers(0)
			})
		}
	}
}

func (b bank) awaitFreeRow(t *testing.T) {
	until(t, "the row is free", func() bool {
		return second(b.observer.Exec("SELECT FROM accounts WHERE id = 1 FOR UPDATE NOWAIT")) == nil
	})
}

func TestSilentLoginKeepsNoRows(t *testing.T) {
	s, listener := newScene(t, "pq"), must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	silent := must(sql.Open("postgres", fmt.Sprintf("postgres://app@%v/bank?sslmode=disable", listener.Addr())))
	defer silent.Close()
	short, cancel := context.WithCancel(ctx)
	result := inBackground(func() error {
		return s.transfer(short, func(tx *assent.Tx, _ *assent.Conn) error { return second(tx.Conn(ctx, "silent", silent)) })
	})
	func() {
		login := must(listener.Accept())
		defer login.Close()
		must(login.Read(make([]byte, 1)))
		cancel()
		s.other.awaitFreeRow(t)
	}()
	is(t, <-result, context.Canceled)
	s.expectTransfers(0)
}

func TestConnectionToAnotherServerLeavesItsPool(t *testing.T) {
	s := newScene(t, "mysql")
	s.other.resource = "bank_a"
	is(t, s.transfer(ctx, nothing), assent.ErrRolledBack)
	until(t, "it is closed", func() bool { return s.other.db.Stats().OpenConnections == 0 })
}

// The profile of coverage has the number of times that each piece of the rules has run.
func TestUnreleasedSavepointsTakeLinearTime(t *testing.T) {
	countSteps := func(rounds string) (steps int) {
		profile := t.TempDir() + "/profile"
		t.Setenv("SAVEPOINT_ROUNDS", rounds)
		runGo(t, "test", "-run=UnreleasedSavepoints", "-covermode=count", "-coverprofile="+profile, "assent/internal/rules")
		for _, line := range strings.Split(strings.TrimSpace(string(must(os.ReadFile(profile)))), "\n")[1:] {
			steps += must(strconv.Atoi(strings.Fields(line)[2]))
		}
		return steps
	}
	if few, many := countSteps("250"), countSteps("25000"); many > 101*few {
		t.Errorf("500 savepoints take %d steps, and 50,000 take %d", few, many)
	}
}
