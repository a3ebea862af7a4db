package tests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/lib/pq"

	"assent"
	"assent/assenttest"
)

// A handleScene has a handle for each of its banks.
type handleScene struct {
	scene
	db, otherDB *sql.DB
}

func newHandleScene(s scene) handleScene {
	h := handleScene{s, assent.Open(s.bank.resource, s.bank.db), assent.Open(s.other.resource, s.other.db)}
	s.Cleanup(func() {
		until(s.T, "all connections are back", func() bool { return s.bank.db.Stats().InUse+s.other.db.Stats().InUse == 0 })
		h.db.Close()
		h.otherDB.Close()
	})
	return h
}

func withHandles(t *testing.T, test func(t *testing.T, s handleScene)) {
	withDrivers(t, func(t *testing.T, s scene) { test(t, newHandleScene(s)) })
}

// do moves money through the handles, and then runs more work in the same transaction.
func (s handleScene) do(ctx context.Context, more func(context.Context) error, options ...assent.TxOption) error {
	return s.client.Do(ctx, func(ctx context.Context) error {
		must(s.db.ExecContext(ctx, debit))
		must(s.otherDB.ExecContext(ctx, credit))
		return more(ctx)
	}, options...)
}

func succeed(context.Context) error { return nil }

const (
	bonus   = "UPDATE accounts SET balance = balance + 1 WHERE id = 2"
	balance = "SELECT balance FROM accounts WHERE id = 1"
)

func (s handleScene) expectBonuses(n int) {
	s.Helper()
	equal(s.T, s.bank.ask("SELECT balance FROM accounts WHERE id = 2 FOR UPDATE"), 1000+n)
}

func scan[T any](row *sql.Row) (value T) {
	if err := row.Scan(&value); err != nil {
		panic(err)
	}
	return value
}

// same is equal for interfaces.
func same(t *testing.T, got, want any) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func says(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

func TestHandleCommitsAndRollsBack(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		s.bank.db.SetMaxOpenConns(1)
		for _, s.client = range []*assent.Client{s.client, assenttest.New(t).Client} {
			is(t, s.do(ctx, succeed), nil)
			same(t, s.do(ctx, func(ctx context.Context) error {
				is(t, s.db.PingContext(ctx), nil)
				tx := must(s.db.BeginTx(ctx, nil))
				must(tx.Exec(bonus))
				is(t, tx.Commit(), nil)
				return errUser
			}), errUser)
		}
		s.expectTransfers(2)
		s.expectBonuses(0)
	})
}

func TestHandleSharesTheBranchWithConn(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	equal(t, assent.FromContext(ctx), nil)
	is(t, s.do(ctx, func(ctx context.Context) error {
		conn := s.bank.conn(assent.FromContext(ctx))
		equal(t, must(assent.FromContext(ctx).Conn(ctx, s.bank.resource, s.db)), conn)
		equal(t, scan[int](conn.QueryRowContext(ctx, balance)), 990)
		return nil
	}), nil)
}

func TestHandleOutsideOfTransactions(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		s.bank.db.SetMaxOpenConns(1)
		same(t, s.db.Driver(), s.bank.db.Driver())
		equal(t, must(must(s.db.Exec(bonus)).RowsAffected()), 1)
		equal(t, fmt.Sprintf("%T", second(s.db.Exec(failing))), fmt.Sprintf("%T", second(s.bank.db.Exec(failing))))
		equal(t, second(s.db.Prepare("SELEKT")) != nil, true)

		stmt := must(s.db.Prepare(bonus))
		must(stmt.Exec())
		tx := must(s.db.Begin())
		must(tx.Stmt(stmt).Exec())
		is(t, tx.Rollback(), nil)
		tx = must(s.db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true}))
		equal(t, second(tx.Exec(bonus)) != nil, true)
		is(t, tx.Rollback(), nil)
		is(t, stmt.Close(), nil)
		s.expectBonuses(2)

		conn := must(s.db.Conn(ctx))
		must(conn.ExecContext(ctx, "CREATE TEMPORARY TABLE mine AS SELECT 7 AS n"))
		equal(t, s.bank.db.Stats().InUse, 1)
		equal(t, scan[int](must(conn.PrepareContext(ctx, "SELECT n FROM mine")).QueryRow()), 7)
		is(t, conn.Close(), nil)
		equal(t, s.bank.db.Stats().InUse, 0)

		is(t, s.db.Close(), nil)
		says(t, s.bank.db.Ping(), "closed")
	})
}

func TestHandleGetsPastStaleConnections(t *testing.T) {
	s := newHandleScene(newScene(t, "mysql"))
	s.bank.db.SetMaxIdleConns(8)
	var conns []*sql.Conn
	for len(conns) < 8 {
		conns = append(conns, must(s.bank.db.Conn(ctx)))
	}
	for _, conn := range conns {
		id := scan[string](conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()"))
		conn.Close()
		must(s.bank.observer.Exec("KILL " + id))
		until(t, "the session ends", func() bool {
			return s.bank.ask("SELECT count(*) FROM information_schema.processlist WHERE id = "+id) == 0
		})
	}
	is(t, second(s.db.Exec(bonus)), nil)
	s.expectBonuses(1)
}

func TestHandleRepeatsNothingOnALostBranch(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		err := s.do(ctx, func(ctx context.Context) error {
			_, _ = s.db.ExecContext(ctx, s.bank.choose("SELECT pg_terminate_backend(pg_backend_pid())", "KILL CONNECTION_ID()"))
			return fmt.Errorf("%v", second(s.db.ExecContext(ctx, bonus)))
		})
		equal(t, as[*assent.Error](t, err).Retryable, true)
		s.expectTransfers(0)
		s.expectBonuses(0)
	})
}

func TestHandleStatementFollowsEachContext(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		add := must(s.db.Prepare("UPDATE accounts SET balance = balance + " + s.bank.choose("$1", "?") + " WHERE id = 2"))
		var read *sql.Stmt
		for _, result := range []error{errUser, nil} {
			same(t, s.do(ctx, func(ctx context.Context) error {
				if read == nil {
					read = must(s.db.Prepare(balance))
				}
				equal(t, scan[int](read.QueryRowContext(ctx)), 990)
				must(add.ExecContext(ctx, 1))
				tx := must(s.db.BeginTx(ctx, nil))
				must(tx.Stmt(add).Exec(10))
				is(t, tx.Commit(), nil)
				return result
			}), result)
			must(add.Exec(100))
		}
		equal(t, scan[int](read.QueryRow()), 990)
		s.expectBonuses(211)
	})
}

func TestHandlePreparesOnceInATransaction(t *testing.T) {
	s := newHandleScene(newScene(t, "pq"))
	is(t, s.do(ctx, func(ctx context.Context) error {
		stmt := must(s.db.PrepareContext(ctx, bonus))
		const names = "SELECT string_agg(name, ' ') FROM pg_prepared_statements"
		before := scan[string](s.db.QueryRowContext(ctx, names))
		must(stmt.ExecContext(ctx))
		must(stmt.ExecContext(ctx))
		equal(t, scan[string](s.db.QueryRowContext(ctx, names)), before)

		for _, id := range []int{5001, 5002} {
			tx := must(s.db.BeginTx(ctx, nil))
			//lint:ignore SA1019 Programs still build their COPY with it.
			load := must(tx.Prepare(pq.CopyIn("accounts", "id", "balance")))
			must(load.Exec(id, 0))
			must(load.Exec())
			is(t, tx.Rollback(), nil)
		}
		return nil
	}), nil)
	s.expectBonuses(2)
}

// inAndOutside runs a check on the pool's own connection and on a branch.
func (s handleScene) inAndOutside(check func(context.Context)) {
	check(ctx)
	is(s.T, s.do(ctx, func(ctx context.Context) error { check(ctx); return nil }), nil)
}

func TestHandleKeepsTheDriversTypes(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		describe := func(rows *sql.Rows) (text string) {
			defer rows.Close()
			for _, column := range must(rows.ColumnTypes()) {
				text += fmt.Sprint(column.Name(), column.DatabaseTypeName(), column.ScanType()) +
					fmt.Sprint(column.DecimalSize()) + fmt.Sprint(column.Nullable()) + fmt.Sprint(column.Length())
			}
			return text
		}
		const query = "SELECT id, CAST(1 AS DECIMAL(5, 2)), CAST('a' AS CHAR(3)) FROM accounts"
		want := describe(must(s.bank.db.Query(query)))
		s.inAndOutside(func(ctx context.Context) {
			equal(t, describe(must(s.db.QueryContext(ctx, query))), want)
			switch s.db.Driver().(type) {
			case *mysql.MySQLDriver:
				equal(t, scan[uint64](s.db.QueryRowContext(ctx, "SELECT CAST(? AS UNSIGNED)", uint64(1<<63))), 1<<63)
			case *pq.Driver:
				equal(t, scan[int](s.db.QueryRowContext(ctx, "SELECT cardinality($1::int[])", pq.Array([]int64{1, 2}))), 2)
			default:
				equal(t, scan[int](s.db.QueryRowContext(ctx, "SELECT cardinality($1::int[])", []int32{1, 2})), 2)
			}
		})
	})
}

func TestHandleResultSets(t *testing.T) {
	s := newHandleScene(newScene(t, "pq"))
	for interruptAt := 0; interruptAt < 6; interruptAt++ {
		s.inAndOutside(func(ctx context.Context) {
			var got []string
			note := func(text string) {
				if got = append(got, text); len(got) == interruptAt {
					equal(t, scan[int](s.db.QueryRowContext(ctx, "SELECT 9")), 9)
				}
			}
			rows := must(s.db.QueryContext(ctx, "SELECT generate_series(1, 2) AS a; SELECT 3 AS b"))
			for hasSet := true; hasSet; hasSet = rows.NextResultSet() {
				for note(must(rows.Columns())[0]); rows.Next(); {
					var value string
					is(t, rows.Scan(&value), nil)
					note(value)
				}
			}
			is(t, rows.Err(), nil)
			equal(t, strings.Join(got, " "), "a 1 2 b 3")
		})
	}
}

func TestHandleQueriesWhileRowsAreOpen(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		const workers, query = 8, "SELECT id FROM accounts WHERE id <= 5 ORDER BY id"
		is(t, s.do(ctx, func(ctx context.Context) error {
			return inParallel(workers, func() error {
				rows, want := must(s.db.QueryContext(ctx, query)), 1
				for id := 0; rows.Next(); want++ {
					is(t, rows.Scan(&id), nil)
					equal(t, id, want)
					must(s.db.ExecContext(ctx, bonus))
				}
				return rows.Err()
			})
		}), nil)
		s.expectBonuses(workers * 5)
	})
}

func inParallel(n int, work func() error) (last error) {
	var results []<-chan error
	for len(results) < n {
		results = append(results, inBackground(work))
	}
	for _, result := range results {
		if err := <-result; err != nil {
			last = err
		}
	}
	return last
}

// startRival runs a transaction that debits, and returns once that waits for the row. It needs PostgreSQL.
func (s handleScene) startRival() <-chan error {
	result := inBackground(func() error {
		return s.client.Do(assent.Outside(ctx), func(ctx context.Context) error { return second(s.db.ExecContext(ctx, debit)) })
	})
	until(s.T, "the rival waits", func() bool { return s.bank.ask("SELECT count(*) FROM pg_locks WHERE NOT granted") == 1 })
	return result
}

func TestHandleResultDoesNotWaitForARival(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	var rival <-chan error
	is(t, s.client.Do(ctx, func(ctx context.Context) error {
		stmt := must(s.db.PrepareContext(ctx, debit))
		result := must(stmt.ExecContext(ctx))
		rival = s.startRival()
		equal(t, must(result.RowsAffected()), 1)
		return stmt.Close()
	}), nil)
	is(t, <-rival, nil)
}

func TestPlainResultDoesNotWaitForTheNextBorrower(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	s.bank.db.SetMaxOpenConns(1)
	results := []sql.Result{must(s.db.Exec(debit)), must(must(s.db.Prepare(debit)).Exec())}
	statement, await := s.bank.block(t)
	go func() { _, _ = s.bank.db.Exec(statement) }()
	await()
	for _, result := range results {
		result := result
		done := inBackground(func() error { return second(result.RowsAffected()) })
		until(t, "the result answers", func() bool { return len(done) > 0 })
		is(t, <-done, nil)
	}
}

func TestHandlePassesItsLimitToThePool(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	s.db.SetMaxOpenConns(2)
	var rival <-chan error
	is(t, s.client.Do(ctx, func(ctx context.Context) error {
		must(s.db.ExecContext(ctx, debit))
		rival = s.startRival()
		tx := must(s.db.BeginTx(ctx, nil))
		if _, err := s.db.ExecContext(ctx, bonus); err != nil {
			return err
		}
		return tx.Commit()
	}), nil)
	is(t, <-rival, nil)
	equal(t, s.bank.db.Stats().MaxOpenConnections, 2)
}

func TestHandleReportsRowsThatItCannotBuffer(t *testing.T) {
	s := newHandleScene(newScene(t, "pq"))
	for query, text := range map[string]string{
		"SELECT repeat('x', 1 << 20) FROM generate_series(1, 70)": "exceed 64 MiB",
		"SELECT 1 / (3 - n) FROM generate_series(1, 3) n":         "division by zero",
	} {
		is(t, s.do(ctx, func(ctx context.Context) error {
			rows := must(s.db.QueryContext(ctx, query))
			says(t, second(s.db.ExecContext(ctx, bonus)), text)
			for rows.Next() {
			}
			says(t, rows.Err(), text)
			return nil
		}), assent.ErrRolledBack)
	}
	s.expectTransfers(0)
}

func TestHandleRefusesACallWithoutTheContext(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	stmt := must(s.db.Prepare(bonus))
	exec := func() error { return second(s.db.Exec(bonus)) }
	for name, call := range map[string]func() error{
		"Exec":      exec,
		"Query":     func() error { return s.db.QueryRow(balance).Err() },
		"Begin":     func() error { return second(s.db.Begin()) },
		"Stmt":      func() error { return second(stmt.Exec()) },
		"goroutine": func() error { return <-inBackground(func() error { return <-inBackground(exec) }) },
		"Do":        func() error { return s.client.Do(ctx, succeed) },
	} {
		t.Run(name, func(t *testing.T) {
			is(t, s.do(ctx, func(context.Context) error { is(t, call(), assent.ErrInvalid); return nil }),
				assent.ErrRolledBack, assent.ErrInvalid)
		})
	}
	is(t, s.transfer(ctx, func(*assent.Tx, *assent.Conn) error { return exec() }), assent.ErrInvalid)
	is(t, s.do(ctx, func(context.Context) (err error) {
		pprof.Do(ctx, pprof.Labels("span", "1"), func(context.Context) { err = exec() })
		return err
	}), assent.ErrInvalid)
	s.expectTransfers(0)
	s.expectBonuses(0)
}

func TestStrictHandleFindsLocksInMySQLsDialect(t *testing.T) {
	s := newHandleScene(newScene(t, "mysql"))
	strict := assent.Open(s.bank.resource, s.db, assent.Strict())
	for _, query := range []string{`SELECT 'it\'s for update'`, "SELECT 1 # for update", "SELECT 1 AS `for share`"} {
		is(t, strict.QueryRow(query).Scan(new(string)), nil)
	}
	is(t, strict.QueryRow(balance+" /*! FOR UPDATE */").Scan(new(string)), nil)
	is(t, strict.QueryRow(balance+" FOR UPDATE").Scan(new(string)), assent.ErrInvalid)
}

func TestStrictHandleFindsLocksWithoutBackslashEscapes(t *testing.T) {
	s := newScene(t, "mysql")
	s.bank.db.SetMaxOpenConns(1)
	must(s.bank.db.Exec("SET sql_mode = 'NO_BACKSLASH_ESCAPES'"))
	strict := assent.Open(s.bank.resource, s.bank.db, assent.Strict())
	is(t, strict.QueryRow(`SELECT 'C:\' = 'due for update'`).Scan(new(string)), nil)
	is(t, strict.QueryRow(`SELECT 'C:\' FROM accounts FOR UPDATE`).Scan(new(string)), assent.ErrInvalid)
}

func TestHandleServesOthersBesideATransaction(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	strict := assent.Open(s.bank.resource, s.db, assent.Strict())
	begun := make(chan bool)
	older := inBackground(func() error {
		<-begun
		is(t, second(strict.Exec(bonus)), assent.ErrInvalid)
		is(t, second(strict.Begin()), assent.ErrInvalid)
		is(t, strict.QueryRow(balance+" FOR UPDATE").Err(), assent.ErrInvalid)
		is(t, strict.Ping(), nil)
		scan[string](strict.QueryRow("SELECT VERSION()"))
		equal(t, scan[int](strict.QueryRow(balance)), 1000)
		must(strict.ExecContext(assent.Outside(ctx), bonus))
		return second(s.db.Exec(bonus))
	})
	is(t, s.do(ctx, func(ctx context.Context) error {
		close(begun)
		is(t, <-older, nil)
		return second(strict.ExecContext(ctx, bonus))
	}), nil)
	s.expectTransfers(1)
	s.expectBonuses(3)
}

func TestOutsideLeavesTheTransaction(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	same(t, s.do(ctx, func(ctx context.Context) error {
		outside := assent.Outside(ctx)
		equal(t, assent.FromContext(outside), nil)
		must(s.db.ExecContext(outside, bonus))
		tx := must(s.db.BeginTx(outside, nil))
		must(tx.Exec(bonus))
		is(t, tx.Commit(), nil)
		is(t, s.client.Do(outside, func(ctx context.Context) error { return second(s.db.ExecContext(ctx, bonus)) }), nil)
		return errUser
	}), errUser)
	s.expectTransfers(0)
	s.expectBonuses(3)
}

func TestDoDoesNotNest(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	is(t, s.do(ctx, func(ctx context.Context) error {
		is(t, s.client.Do(ctx, succeed), assent.ErrInvalid)
		is(t, s.client.Transact(ctx, func(*assent.Tx) error { return nil }), assent.ErrInvalid)
		return nil
	}), assent.ErrRolledBack)
	is(t, s.transfer(ctx, func(*assent.Tx, *assent.Conn) error { return s.client.Do(ctx, succeed) }), assent.ErrInvalid)
	s.expectTransfers(0)
}

func TestTransactDoesNotNest(t *testing.T) {
	withClients(t, func(t *testing.T, s scene) {
		addBonus := func(ctx context.Context) error {
			return s.client.Transact(ctx, func(tx *assent.Tx) error { return second(s.bank.conn(tx).ExecContext(ctx, bonus)) })
		}
		is(t, s.transfer(ctx, func(*assent.Tx, *assent.Conn) error {
			says(t, addBonus(ctx), "a transaction is open already", "assent.Outside(ctx)")
			return nil
		}), assent.ErrRolledBack, assent.ErrInvalid)
		is(t, s.transfer(ctx, func(*assent.Tx, *assent.Conn) (err error) {
			pprof.Do(ctx, pprof.Labels("step", "bonus"), func(context.Context) { err = addBonus(ctx) })
			return err
		}), assent.ErrInvalid)
		s.expectTransfers(0)
		handleScene{scene: s}.expectBonuses(0)

		is(t, s.transfer(ctx, func(tx *assent.Tx, _ *assent.Conn) error {
			is(t, addBonus(assent.Outside(ctx)), nil)
			is(t, <-inBackground(func() error { return addBonus(ctx) }), nil)
			return tx.AfterCommit(func(context.Context) { is(t, addBonus(ctx), nil) })
		}), nil)
		s.expectTransfers(1)
		handleScene{scene: s}.expectBonuses(3)
	})
}

func TestHandleRefusesLateCalls(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	var late context.Context
	var conn *sql.Conn
	is(t, s.do(ctx, func(ctx context.Context) error {
		late, conn = ctx, must(s.db.Conn(ctx))
		return second(conn.ExecContext(ctx, bonus))
	}), nil)
	defer conn.Close()
	is(t, second(s.db.ExecContext(late, bonus)), assent.ErrInvalid)
	is(t, second(s.db.BeginTx(late, nil)), assent.ErrInvalid)
	is(t, second(conn.ExecContext(ctx, bonus)), assent.ErrInvalid)
	is(t, s.do(late, succeed), nil)
	s.expectBonuses(1)
}

func TestWorkerBelongsToItsTransactionUntilTheEnd(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	strict := assent.Open(s.bank.resource, s.db, assent.Strict())
	tasks, results := make(chan func() error), make(chan error)
	defer close(tasks)
	onWorker := func(task func() error) error { tasks <- task; return <-results }
	write, transact := func() error { return second(s.db.Exec(bonus)) }, func() error { return s.do(ctx, succeed) }
	is(t, s.do(ctx, func(context.Context) error {
		go func() {
			for task := range tasks {
				results <- task()
			}
		}()
		for _, task := range []func() error{write, transact} {
			says(t, onWorker(task), "it was started there", "start the workers before the transaction")
		}
		return nil
	}), assent.ErrRolledBack, assent.ErrInvalid)
	is(t, onWorker(write), nil)
	is(t, onWorker(transact), nil)
	is(t, s.do(ctx, func(context.Context) error { return onWorker(write) }), nil)
	is(t, onWorker(func() error { return second(strict.Exec(bonus)) }), assent.ErrInvalid)
	s.expectTransfers(2)
	s.expectBonuses(2)
}

func TestHandleRefusesAForeignTxOrConn(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	type executor interface {
		ExecContext(context.Context, string, ...any) (sql.Result, error)
	}
	refuse := func(outer context.Context, foreign executor) {
		is(t, s.client.Do(outer, func(ctx context.Context) error {
			is(t, second(foreign.ExecContext(ctx, bonus)), assent.ErrInvalid)
			return nil
		}), assent.ErrRolledBack)
	}
	tx, conn := must(s.db.Begin()), must(s.db.Conn(ctx))
	must(conn.ExecContext(ctx, "SELECT 1"))
	refuse(ctx, tx)
	refuse(ctx, conn)
	is(t, s.do(ctx, func(context.Context) error { return second(tx.Exec(bonus)) }), assent.ErrInvalid)
	is(t, tx.Commit(), nil)
	is(t, conn.Close(), nil)
	is(t, s.do(ctx, func(ctx context.Context) error {
		tx := must(s.db.BeginTx(ctx, nil))
		refuse(assent.Outside(ctx), tx)
		return tx.Commit()
	}), assent.ErrRolledBack)
	s.expectBonuses(0)
}

func TestRetrySeesACauseThatWasDropped(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		conflict := s.bank.choose("DO $$ BEGIN RAISE deadlock_detected; END $$", "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213")
		runs, err := retry(ctx, func(ctx context.Context, run int) error {
			return s.do(ctx, func(ctx context.Context) error {
				tx := must(s.db.BeginTx(ctx, nil))
				flat := errors.New(second(tx.Exec(conflict)).Error())
				if is(t, tx.Rollback(), nil); run < 3 {
					return flat
				}
				must(s.db.ExecContext(ctx, bonus)) // The function has got over the conflict.
				return errUser
			})
		})
		same(t, err, errUser)
		equal(t, runs, 3)
	})
}

func TestRetryRepeatsTheVictimOfADeadlock(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		holds := [2]chan bool{make(chan bool), make(chan bool)}
		cross := func(me int, first, next string) <-chan error {
			return inBackground(func() error {
				return second(retry(ctx, func(ctx context.Context, run int) error {
					return s.client.Do(ctx, func(ctx context.Context) error {
						tx := must(s.db.BeginTx(ctx, nil))
						_, err := tx.Exec(first)
						if run == 1 {
							close(holds[me])
							<-holds[1-me]
						}
						if err != nil || second(tx.Exec(next)) != nil {
							_ = tx.Rollback()
							return errUser
						}
						return tx.Commit()
					})
				}))
			})
		}
		one, two := cross(0, debit, bonus), cross(1, bonus, debit)
		is(t, <-one, nil)
		is(t, <-two, nil)
		s.expectBonuses(2)
	})
}

func TestIsolation(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		s.bank.db.SetMaxOpenConns(1)
		seesCommits := func(level sql.IsolationLevel) (sees bool) {
			is(t, s.client.Do(ctx, func(ctx context.Context) error {
				tx := must(s.db.BeginTx(ctx, &sql.TxOptions{Isolation: level}))
				before := scan[int](tx.QueryRow(balance))
				must(s.bank.observer.Exec(credit))
				sees = scan[int](tx.QueryRow(balance)) != before
				return tx.Commit()
			}, assent.Isolation(level)), nil)
			return sees
		}
		for _, s.client = range []*assent.Client{s.client, assenttest.New(t).Client} {
			for _, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead} {
				equal(t, seesCommits(level), level == sql.LevelReadCommitted)
				equal(t, seesCommits(sql.LevelDefault), !s.bank.isMySQL())
			}
		}
		equal(t, s.bank.db.Stats().OpenConnections, 1)
		is(t, s.do(ctx, succeed, assent.Isolation(sql.LevelSnapshot)), assent.ErrInvalid)
	})
}
