package tests

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"assent"
	"assent/assenttest"
)

func (s *scene) useFake() *assenttest.Fake {
	fake := assenttest.New(s.T)
	s.client = fake.Client
	return fake
}

func TestFakeFailsCommitsAsPlanned(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		fake, commits := s.useFake(), 0
		for _, c := range []struct {
			failure     assenttest.Failure
			code        error
			isRetryable bool
			outcome     assent.Outcome
		}{
			{assenttest.RolledBack, assent.ErrRolledBack, false, assent.Aborted},
			{assenttest.Retryable, assent.ErrRolledBack, true, assent.Aborted},
			{assenttest.Deadlock, assent.ErrDeadlock, true, assent.Aborted},
			{assenttest.InDoubtAborted, assent.ErrInDoubt, false, assent.Aborted},
			{assenttest.InDoubtCommitted, assent.ErrInDoubt, false, assent.Committed},
		} {
			fake.FailNextCommit(c.failure)
			is(t, s.transfer(ctx, func(*assent.Tx, *assent.Conn) error { return errUser }), errUser) // is no commit
			err := s.transfer(ctx, func(tx *assent.Tx, _ *assent.Conn) error {
				equal(t, must(s.client.Outcome(ctx, tx.ID())), assent.Pending)
				return second(tx.Exec(ctx, "jobs", "LPUSH", "mail", 4711))
			})
			is(t, err, c.code)
			e := as[*assent.Error](t, err)
			equal(t, e.Retryable, c.isRetryable)
			equal(t, must(s.client.Outcome(ctx, e.TransactionID)), c.outcome)
			if c.outcome == assent.Committed {
				commits++
			}
			s.expectTransfers(commits)
		}
		is(t, s.transfer(ctx, nothing), nil)
		s.expectTransfers(2)
		equal(t, fmt.Sprint(fake.RedisCommands()), "[{jobs LPUSH [mail 4711]}]")
		is(t, second(s.client.Outcome(ctx, "other")), assent.ErrNotFound)
	})
}

func TestFakeAnswersLikeTheRealClient(t *testing.T) {
	run := func(statements ...string) func(*assent.Tx, *assent.Conn) error {
		return func(_ *assent.Tx, conn *assent.Conn) error {
			for _, statement := range statements {
				_, _ = conn.ExecContext(ctx, statement)
			}
			return nil
		}
	}
	describe := func(err error) string {
		if e := new(assent.Error); errors.As(err, &e) {
			return fmt.Sprintln(int(e.Code), e.SQLState, e.Number, e.Retryable)
		}
		return fmt.Sprint(err)
	}
	withDrivers(t, func(t *testing.T, s scene) {
		fake := s
		fake.useFake()
		cases := []func(*assent.Tx, *assent.Conn) error{
			run(failing), run("COMMIT"), run("SAVEPOINT s", failing, "ROLLBACK TO SAVEPOINT s"), s.bank.failTemporarily,
			func(tx *assent.Tx, _ *assent.Conn) error { return second(tx.Conn(ctx, "no name", s.bank.db)) },
			func(tx *assent.Tx, _ *assent.Conn) error { return second(tx.Exec(ctx, s.bank.resource, "PING")) },
			func(tx *assent.Tx, _ *assent.Conn) error { return second(tx.Export("no name")) },
			func(tx *assent.Tx, _ *assent.Conn) error { return tx.Lock(ctx, "") },
		}
		if !s.bank.isMySQL() {
			must(s.bank.db.Exec("CREATE TABLE late (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)"))
			defer func() { must(s.bank.db.Exec("DROP TABLE late")) }()
			cases = append(cases, run("INSERT INTO late VALUES (1), (1)"))
		}
		for i, work := range cases {
			if got, want := fake.transfer(ctx, work), s.transfer(ctx, work); describe(got) != describe(want) {
				t.Errorf("case %d: got %s(%v), want %s(%v)", i, describe(got), got, describe(want), want)
			}
		}
	})
}

func TestFakeRefusesWhatPrepareWould(t *testing.T) {
	s := newScene(t, "pq")
	fake := s
	fake.useFake()
	must(s.bank.db.Exec(`CREATE TABLE woken (n int); INSERT INTO woken VALUES (1);
		CREATE FUNCTION wake() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NOTIFY jobs; RETURN NULL; END';
		CREATE TRIGGER wake AFTER DELETE ON woken EXECUTE FUNCTION wake()`))
	defer func() { must(s.bank.db.Exec("DROP TABLE woken; DROP FUNCTION wake")) }()
	s.bank.db.SetMaxIdleConns(0)
	for script, sqlstate := range map[string]string{
		"debit|SELECT pg_notify('jobs', '')|credit":                            "0A000",
		"debit|LISTEN jobs|credit":                                             "0A000",
		"debit|DELETE FROM woken|credit":                                       "0A000",
		"debit|CREATE TEMP TABLE mine (n int) ON COMMIT DROP|credit":           "0A000",
		"debit|DECLARE c CURSOR WITH HOLD FOR SELECT 1|credit":                 "0A000",
		"debit|NOTIFY jobs|job":                                                "0A000",
		"lock|debit|NOTIFY jobs":                                               "0A000",
		"id|debit|NOTIFY jobs":                                                 "0A000",
		"debit|NOTIFY jobs|call":                                               "",
		"SELECT FROM woken FOR UPDATE|NOTIFY jobs|credit":                      "0A000",
		"NOTIFY jobs|credit":                                                   "",
		"debit|CREATE TEMP TABLE mine (n int)":                                 "",
		"INSERT INTO woken VALUES (1)|credit":                                  "",
		"debit|SAVEPOINT s|NOTIFY jobs|DELETE FROM woken|ROLLBACK TO s|credit": "",
	} {
		for _, client := range []*assent.Client{s.client, fake.client} {
			err := client.Transact(ctx, func(tx *assent.Tx) error {
				for _, step := range strings.Split(script, "|") {
					switch step {
					case "debit":
						must(s.bank.conn(tx).ExecContext(ctx, debit))
					case "credit":
						must(s.other.conn(tx).ExecContext(ctx, credit))
					case "job":
						must(tx.Exec(ctx, "jobs", "INCR", "go-never"))
					case "lock":
						is(t, tx.Lock(ctx, "prepared"), nil)
					case "call":
						is(t, tx.Call("idle", func(text string) (string, error) { return client.Join(ctx, text, succeed) }), nil)
					case "id":
						tx.ID()
					default:
						must(s.bank.conn(tx).ExecContext(ctx, step))
					}
				}
				return nil
			})
			if (err == nil) != (sqlstate == "") || err != nil && as[*assent.Error](t, err).SQLState != sqlstate {
				t.Errorf("%s: got the error %v; the client is real: %v", script, err, client == s.client)
			}
		}
	}
}

func TestFakeNeedsNoRareCatalog(t *testing.T) {
	s := newScene(t, "pq")
	s.useFake()
	must(s.bank.observer.Exec("REVOKE SELECT ON pg_transform FROM PUBLIC"))
	defer func() { must(s.bank.observer.Exec("GRANT SELECT ON pg_transform TO PUBLIC")) }()
	is(t, s.transfer(ctx, nothing), nil)
	s.expectTransfers(1)
}

func TestFakeTakesPgxPool(t *testing.T) {
	s := newPgxScene(t)
	s.useFake()
	is(t, s.transfer(func(pgxDBTX) error { return errUser }), errUser)
	is(t, s.transfer(func(db pgxDBTX) error { return second(db.Exec(ctx, "RESET ALL")) }), nil)
	s.expectTransfers(1)
}

type stateError struct{ code string }

func (e stateError) Error() string    { return e.code }
func (e stateError) SQLState() string { return e.code }

func TestFakeRefusesRemoteSQL(t *testing.T) {
	is(t, assenttest.New(t).Client.Transact(ctx, func(tx *assent.Tx) error {
		return second(tx.Exec(ctx, "bank_a", debit))
	}), assent.ErrRefused)
}

func TestFakeLocks(t *testing.T) {
	one, other := assenttest.New(t).Client, assenttest.New(t).Client
	try := func(options ...assent.LockOption) error {
		return other.Transact(assent.Outside(ctx), func(tx *assent.Tx) error {
			return tx.Lock(ctx, "l", append(options, assent.MaxWait(0))...)
		})
	}
	first := must(one.Lock(ctx, "l", assent.Shared()))
	is(t, try(assent.Shared()), nil)
	is(t, try(), assent.ErrLocked)
	short, cancel := context.WithCancel(ctx)
	is(t, other.Transact(ctx, func(tx *assent.Tx) error { go cancel(); return tx.Lock(short, "l") }), context.Canceled)
	is(t, one.Transact(ctx, func(tx *assent.Tx) error {
		is(t, tx.RequireLock(ctx, first), nil)
		is(t, first.Release(), nil)
		is(t, try(), assent.ErrLocked)
		return nil
	}), nil)
	next := must(other.Lock(ctx, "l"))
	equal(t, next.Token() > first.Token(), true)
	is(t, try(assent.Shared()), assent.ErrLocked)
	is(t, next.Release(), nil)
}

func TestFakeEndsADeadlockOfLocks(t *testing.T) {
	client := assenttest.New(t).Client
	holds := map[string]chan bool{"x": make(chan bool), "y": make(chan bool)}
	cross := func(mine, theirs string) <-chan error {
		return inBackground(func() error {
			return client.Transact(ctx, func(tx *assent.Tx) error {
				is(t, tx.Lock(ctx, mine), nil)
				close(holds[mine])
				<-holds[theirs]
				return tx.Lock(ctx, theirs)
			})
		})
	}
	a, b := cross("x", "y"), cross("y", "x")
	winner, victim := <-a, <-b
	if winner != nil {
		winner, victim = victim, winner
	}
	is(t, winner, nil)
	is(t, victim, assent.ErrDeadlock)
}

type watchedTest struct {
	testing.TB
	errors int
}

func (w *watchedTest) Error(...any) { w.errors++ }

func TestFakeReportsAnUnusedFailure(t *testing.T) {
	var w watchedTest
	t.Run("user", func(t *testing.T) {
		w.TB = t
		assenttest.New(&w).FailNextCommit(assenttest.RolledBack)
	})
	equal(t, w.errors, 1)
}

func TestFakeBuildsWithoutCgo(t *testing.T) {
	t.Setenv("CGO_ENABLED", "0")
	equal(t, runGo(t, "vet", "assent/assenttest"), "")
}
