package tests

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"assent"
)

func TestTransfer(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		for i := 0; i < 2; i++ {
			is(t, s.transfer(ctx, nothing), nil)
			is(t, s.client.Transact(ctx, func(tx *assent.Tx) error {
				return second(s.bank.conn(tx).ExecContext(ctx, "UPDATE accounts SET balance = balance + 1 WHERE id = 3"))
			}), nil)
		}
		s.expectTransfers(2)
		equal(t, s.bank.ask("SELECT balance FROM accounts WHERE id = 3"), 1002)
		equal(t, s.bank.db.Stats().OpenConnections, 1)
	}, "wrapped_pgx", "wrapped_pq", "wrapped_mysql")
}

func TestUsersErrorComesBackUnchanged(t *testing.T) {
	s := newScene(t, "mysql")
	equal(t, s.transfer(ctx, func(*assent.Tx, *assent.Conn) error { return errUser }) == errUser, true)
	s.expectTransfers(0)
}

func TestPanicAndGoexitRollBack(t *testing.T) {
	s := newScene(t, "mysql")
	for leave, want := range map[string]any{"panic": "boom", "nil panic": nil, "Goexit": nil} {
		leave, want, recovered := leave, want, make(chan any)
		go func() {
			defer func() { recovered <- recover() }()
			t.Error("Transact has returned", s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
				must(conn.QueryContext(ctx, selected))
				if leave == "Goexit" {
					runtime.Goexit()
				}
				panic(want)
			}))
		}()
		if got := <-recovered; want != nil && got != want {
			t.Errorf("recovered %v", got)
		}
		s.expectTransfers(0)
	}
}

type faultyValuer struct{}

func (faultyValuer) Value() (driver.Value, error) { panic(errUser) }

// Such a panic leaves the sql.Conn locked, so its Close would never return.
func TestPanicInsideDatabaseSQL(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		s.bank.db = sql.OpenDB(connect(path.Base(t.Name()), s.bank.resource, false))
		defer s.bank.db.Close()
		is(t, s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
			defer func() { equal(t, recover() == errUser, true) }()
			return second(conn.QueryContext(ctx, s.bank.choose("SELECT $1::text", "SELECT ?"), faultyValuer{}))
		}), assent.ErrRolledBack)
		is(t, s.transfer(ctx, nothing), nil)
		s.expectTransfers(1)
	})
}

func TestOverlookedErrorForbidsCommit(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		cancelled, cancel := context.WithCancel(ctx)
		cancel()
		for name, fail := range map[string]func(*assent.Tx, *assent.Conn) error{
			"duplicate": func(_ *assent.Tx, c *assent.Conn) error { return second(c.ExecContext(ctx, failing)) },
			"syntax":    func(_ *assent.Tx, c *assent.Conn) error { return second(c.ExecContext(ctx, "UPDTAE")) },
			"argument":  func(_ *assent.Tx, c *assent.Conn) error { return second(c.ExecContext(ctx, debit, 1)) },
			"query":     func(_ *assent.Tx, c *assent.Conn) error { return c.QueryRowContext(ctx, "SELECT nope").Err() },
			"context":   func(_ *assent.Tx, c *assent.Conn) error { return c.QueryRowContext(cancelled, selected).Err() },
			"statement": func(_ *assent.Tx, c *assent.Conn) error { return second(must(c.PrepareContext(ctx, failing)).Exec()) },
			"remote":    func(tx *assent.Tx, _ *assent.Conn) error { return second(tx.Exec(ctx, "jobs", "SET", struct{}{})) },
		} {
			var overlooked error
			err := s.transfer(ctx, func(tx *assent.Tx, conn *assent.Conn) error {
				overlooked = fail(tx, conn)
				return nil
			})
			if overlooked == nil || !errors.Is(err, assent.ErrRolledBack) || !errors.Is(err, overlooked) {
				t.Errorf("%s: got %v after %v", name, err, overlooked)
			}
			resource := s.bank.resource
			if name == "remote" {
				resource = "jobs"
			}
			want := "because the function ignored an error on " + resource + ": "
			if e := as[*assent.Error](t, err); !strings.Contains(e.Error(), want) || e.Resource != resource {
				t.Errorf("%s: got %v from %q, want %q", name, err, e.Resource, want)
			}
			s.expectTransfers(0)
		}
	})
}

func TestDriversErrorKeepsItsType(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		err := s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error { return second(conn.ExecContext(ctx, failing)) })
		if s.bank.isMySQL() {
			equal(t, err.(*mysql.MySQLError).Number, 1062)
		} else {
			equal(t, err.(interface{ SQLState() string }).SQLState(), "23505")
		}
	})
}

func TestTemporaryErrorIsRetryable(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		statement := s.bank.choose("DO $$BEGIN RAISE serialization_failure; END$$",
			"SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213")
		for _, isOverlooked := range []bool{false, true} {
			var cause error
			err := s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
				if _, cause = conn.ExecContext(ctx, statement); isOverlooked {
					return nil
				}
				return fmt.Errorf("debit: %w", cause)
			})
			is(t, err, assent.ErrRolledBack, cause)
			e := as[*assent.Error](t, err)
			want := map[bool]string{false: "true bank_a 400010", true: "false bank_a 25P020"}[isOverlooked]
			equal(t, fmt.Sprint(e.Retryable, " ", e.Resource, " ", e.SQLState, e.Number),
				s.bank.choose(want, "true bank_m 1213"))
		}
	})
}

func TestRefusedPrepareWrapsDriversError(t *testing.T) {
	s := newScene(t, "pq")
	must(s.bank.db.Exec("CREATE TABLE go_checked (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)"))
	defer s.bank.observer.Exec("DROP TABLE go_checked")
	err := s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
		return second(conn.ExecContext(ctx, "INSERT INTO go_checked VALUES (1), (1)"))
	})
	is(t, err, assent.ErrRolledBack)
	equal(t, as[*assent.Error](t, err).SQLState, "23505")
	equal(t, as[postgreSQLError](t, err).SQLState(), "23505")
	s.expectTransfers(0)
}

type postgreSQLError interface {
	error
	SQLState() string
}

func TestHeuristicOutcomeOverrulesEarlierErrors(t *testing.T) {
	s := newScene(t, "pgx")
	execute := s.bank.bypass()
	err := s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
		mark(conn)
		execute("COMMIT")
		return &assent.Error{Code: assent.ErrDeadlock, Retryable: true, Err: errUser}
	})
	is(t, err, assent.ErrHeuristic)
	is(t, as[*assent.Error](t, err).Err, errUser)
	equal(t, errors.Is(err, assent.ErrRolledBack) || as[*assent.Error](t, err).Retryable, false)
}

// Programs take a context's error, or a driver's, to mean that nothing has happened.
func TestPossibleCommitMatchesNoCause(t *testing.T) {
	s := newScene(t, "pq")
	execute := s.bank.bypass()
	err := s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
		mark(conn)
		execute("COMMIT")
		return context.Canceled
	})
	is(t, err, assent.ErrHeuristic)
	equal(t, errors.Is(err, context.Canceled), false)
	for _, code := range []assent.Code{assent.ErrInDoubt, assent.ErrHazard} {
		equal(t, errors.Is(&assent.Error{Code: code, Err: driver.ErrBadConn}, driver.ErrBadConn), false)
	}
}

// After a ROLLBACK that Assent has not seen, statements commit by themselves.
func TestUnseenEndIsNotRetried(t *testing.T) {
	real := newScene(t, "pq")
	execute, fake := real.bank.bypass(), real
	fake.useFake()
	for _, s := range []scene{real, fake} {
		for end, want := range map[string]error{"ROLLBACK": assent.ErrHazard, "COMMIT": assent.ErrHeuristic} {
			runs, err := retry(ctx, func(ctx context.Context, _ int) error {
				return s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
					mark(conn)
					execute(end)
					return stateError{"40001"}
				})
			})
			is(t, err, want)
			equal(t, runs, 1)
		}
	}
}

func TestUnseenEndOfAnUnmarkedBranch(t *testing.T) {
	for _, name := range []string{"pgx", "pq"} {
		s := newScene(t, name)
		execute := s.bank.bypass()
		for _, result := range []error{nil, stateError{"40001"}} {
			result := result
			runs, err := retry(ctx, func(ctx context.Context, _ int) error {
				return s.transfer(ctx, func(*assent.Tx, *assent.Conn) error { execute("COMMIT"); return result })
			})
			is(t, err, assent.ErrHazard)
			equal(t, runs, 1)
		}
	}
}

func TestDeadlockVictim(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		isLocked := [2]chan struct{}{make(chan struct{}), make(chan struct{})}
		cross := func(i int, first, last bank) <-chan error {
			return inBackground(func() error {
				return s.client.Transact(ctx, func(tx *assent.Tx) error {
					must(first.conn(tx).ExecContext(ctx, debit))
					close(isLocked[i])
					<-isLocked[1-i]
					return last.conn(tx).QueryRowContext(ctx, "SELECT id FROM accounts WHERE id = 1 FOR UPDATE").Scan(new(int))
				})
			})
		}
		one, two := cross(0, s.bank, s.other), cross(1, s.other, s.bank)
		victim, winner := <-one, <-two
		if victim == nil {
			victim, winner = winner, victim
		}
		is(t, winner, nil)
		is(t, victim, assent.ErrDeadlock, assent.ErrRolledBack)
		equal(t, as[*assent.Error](t, victim).Retryable, true)
	})
}

func TestContextEndsBeforeCommit(t *testing.T) {
	s := newScene(t, "mysql")
	ctx, cancel := context.WithCancel(ctx)
	err := s.transfer(ctx, func(*assent.Tx, *assent.Conn) error { cancel(); return nil })
	is(t, err, context.Canceled, assent.ErrRolledBack)
	equal(t, as[*assent.Error](t, err).Message, "rolled back")
	is(t, s.transfer(ctx, nothing), context.Canceled)
	s.expectTransfers(0)
}

func TestContextCancelsStatement(t *testing.T) {
	for _, isRemote := range []bool{false, true} {
		isRemote := isRemote
		withDrivers(t, func(t *testing.T, s scene) {
			statement, await := s.bank.block(t)
			ctx, cancel := context.WithCancel(ctx)
			result := inBackground(func() error {
				return s.client.Transact(ctx, func(tx *assent.Tx) error {
					must(s.other.conn(tx).ExecContext(ctx, credit))
					if isRemote {
						return second(tx.Exec(ctx, s.bank.resource, statement))
					}
					return second(s.bank.conn(tx).ExecContext(ctx, statement))
				})
			})
			await()
			cancel()
			is(t, <-result, context.Canceled)
			s.expectTransfers(0)
		})
	}
}

func TestContextDoesNotStopCommit(t *testing.T) {
	s := newScene(t, "mysql")
	ctx, cancel := context.WithCancel(ctx)
	var resume func()
	isPaused := make(chan struct{})
	result := inBackground(func() error {
		return s.transfer(ctx, func(*assent.Tx, *assent.Conn) error {
			resume = pause(t, "COORDINATOR")
			close(isPaused)
			return nil
		})
	})
	<-isPaused
	until(t, "a branch is prepared", func() bool { return s.other.ask("SELECT count(*) FROM pg_prepared_xacts") > 0 })
	cancel()
	resume()
	is(t, <-result, nil)
	s.expectTransfers(1)
}

func TestContextEndsWaitForSessionAndPool(t *testing.T) {
	s := newScene(t, "pq")
	resume := pause(t, "COORDINATOR")
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	is(t, s.transfer(short, nothing), context.DeadlineExceeded)
	resume()

	s.bank.db.SetMaxOpenConns(1)
	defer must(s.bank.db.Conn(ctx)).Close()
	is(t, s.client.Transact(ctx, func(tx *assent.Tx) error {
		short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		return second(tx.Conn(short, s.bank.resource, s.bank.db))
	}), context.DeadlineExceeded)
}

// A stalledConnector reports the end of its context as a socket does.
type stalledConnector struct{ driver.Connector }

func (stalledConnector) Connect(ctx context.Context) (driver.Conn, error) {
	<-ctx.Done()
	return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
}

func TestContextEndsDial(t *testing.T) {
	db := sql.OpenDB(stalledConnector{})
	defer db.Close()
	err := newClient(t, assent.Options{}).Transact(ctx, func(tx *assent.Tx) error {
		short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		return second(tx.Conn(short, "bank_a", db))
	})
	is(t, err, context.DeadlineExceeded)
	equal(t, as[*assent.Error](t, err).Retryable, false)
}

// On a slow machine the time can run out before the decision, so the outcome may also be unknown or a rollback.
func TestCommitThatAnAgentMustFinishIsNoError(t *testing.T) {
	s := newScene(t, "pgx")
	s.client = newClient(t, assent.Options{CommitTimeout: 2 * time.Second})
	resume := make(chan func(), 2)
	var pid int
	result := inBackground(func() error {
		return s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
			defer func() { resume <- pause(t, "COORDINATOR") }()
			return conn.QueryRowContext(ctx, "SELECT pg_backend_pid()").Scan(&pid)
		})
	})
	resumeCoordinator := <-resume
	const prepared = "SELECT count(*) FROM pg_prepared_xacts"
	until(t, "both are prepared", func() bool { return len(result) > 0 || s.bank.ask(prepared)+s.other.ask(prepared) == 2 })
	resumeAgent := pause(t, "AGENT")
	must(s.bank.observer.Exec("SELECT pg_terminate_backend($1)", pid))
	resumeCoordinator()
	err := <-result
	resumeAgent()
	if err == nil {
		s.expectTransfers(1)
	} else if !errors.Is(err, assent.ErrInDoubt) {
		is(t, err, assent.ErrRolledBack)
	}
}

func TestInDoubtAndOutcome(t *testing.T) {
	s := newScene(t, "pgx")
	s.client = newClient(t, assent.Options{CommitTimeout: 200 * time.Millisecond})
	var resume func()
	err := s.client.Transact(ctx, func(tx *assent.Tx) error {
		must(tx.Export("stock"))
		resume = pause(t, "COORDINATOR")
		return nil
	})
	is(t, err, assent.ErrInDoubt)
	e := as[*assent.Error](t, err)
	equal(t, e.Retryable || errors.Is(err, assent.ErrRolledBack), false)
	equal(t, strings.Contains(e.Message, "Client.Outcome"), true)
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	is(t, second(s.client.Outcome(short, e.TransactionID)), context.DeadlineExceeded)
	resume()
	until(t, "it has an outcome", func() bool {
		outcome, _ := s.client.Outcome(ctx, e.TransactionID)
		return outcome == assent.Aborted || outcome == assent.Forgotten
	})
	is(t, second(s.client.Outcome(ctx, "nonsense")), assent.ErrInvalid)
}

func TestOutcomeOfWrongIDNamesTheRemedy(t *testing.T) {
	for _, id := range []string{"", "nonsense"} {
		err := second(newClient(t, assent.Options{}).Outcome(ctx, id))
		is(t, err, assent.ErrInvalid)
		equal(t, err.Error(), fmt.Sprintf("assent: %q is not a transaction id; pass the result of Tx.ID, "+
			"or an error's TransactionID", id))
	}
}

func TestNameAndID(t *testing.T) {
	client, b := newClient(t, assent.Options{ApplicationName: "go-shop"}), openBank(t, "pgx", "bank_a")
	var kept *assent.Tx
	var id string
	is(t, client.Transact(ctx, func(tx *assent.Tx) error {
		kept, id = tx, tx.ID()
		equal(t, must(client.Outcome(ctx, id)).String(), "pending")
		must(b.conn(tx).ExecContext(ctx, debit))
		until(t, "txadmin shows the name", func() bool { return strings.Contains(txadmin("transactions"), "checkout 4711") })
		equal(t, strings.Contains(txadmin("sessions"), "go-shop"), true)
		return nil
	}, assent.Name("checkout 4711")), nil)
	equal(t, kept.ID(), id)
	is(t, kept.Lock(ctx, "late"), assent.ErrInvalid)
}

func TestWrongOptions(t *testing.T) {
	for _, options := range []assent.Options{{CommitTimeout: -1}, {Coordinators: "nonsense"}, {Keys: "a\x00b"}} {
		is(t, second(assent.NewClient(options)), assent.ErrInvalid)
	}
	err := second(assent.NewClient(assent.Options{ApplicationName: "\n"}))
	equal(t, strings.Contains(err.Error(), "Options.ApplicationName"), true)
}

func TestCloseLetsOpenWorkFinish(t *testing.T) {
	s := newScene(t, "mysql")
	s.client = newClient(t, assent.Options{ApplicationName: "go-closing"})
	lock := must(s.client.Lock(ctx, "closing"))
	is(t, s.transfer(ctx, func(tx *assent.Tx, _ *assent.Conn) error {
		is(t, <-inBackground(s.client.Close), nil)
		is(t, s.client.Close(), nil)
		is(t, s.transfer(assent.Outside(ctx), nothing), assent.ErrInvalid)
		return tx.RequireLock(ctx, lock)
	}), nil)
	s.expectTransfers(1)
	is(t, lock.Err(), nil)
	is(t, lock.Release(), nil)
	until(t, "the session ends", func() bool { return !strings.Contains(txadmin("sessions"), "go-closing") })
}

func count(folder string) int { return len(must(os.ReadDir("/proc/self/" + folder))) }

func TestNothingLeaks(t *testing.T) {
	goroutines, descriptors := runtime.NumGoroutine(), count("fd")
	withDrivers(t, func(t *testing.T, s scene) {
		for i := 0; i < 10; i++ {
			is(t, s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
				return second(must(conn.PrepareContext(ctx, selected)).Query())
			}), nil)
		}
	})
	until(t, "all is freed", func() bool { return runtime.NumGoroutine() <= goroutines && count("fd") <= descriptors })
}
