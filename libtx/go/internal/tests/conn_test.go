package tests

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"reflect"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/lib/pq"

	"assent"
)

// dbtx is what sqlc generates.
type dbtx interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

func TestConnOffersOnlyStatements(t *testing.T) {
	equal(t, reflect.TypeOf(dbtx(&assent.Conn{})).NumMethod(), 4)
}

// describe returns all that a program can learn from a query.
func describe(rows *sql.Rows) (text string) {
	defer rows.Close()
	columns := must(rows.ColumnTypes())
	targets := make([]any, len(columns))
	for i, column := range columns {
		text += fmt.Sprintln(column.Name(), column.DatabaseTypeName(), column.ScanType()) +
			fmt.Sprintln(column.Length()) + fmt.Sprintln(column.Nullable()) + fmt.Sprintln(column.DecimalSize())
		targets[i] = new(any)
	}
	for rows.Next() {
		text += fmt.Sprintln(rows.Scan(targets...))
		for _, target := range targets {
			text += fmt.Sprintf("%#v\n", *target.(*any))
		}
	}
	return text + fmt.Sprint(rows.NextResultSet(), rows.Err())
}

func TestQueriesAreThoseOfTheDriver(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		query := "SELECT id, 'a' AS t, '' AS e, 1.50 AS n, NULL AS z, DATE '2026-01-02' AS d FROM accounts WHERE id > " +
			s.bank.choose("$1", "?") + " ORDER BY id LIMIT 3"
		want := describe(must(s.bank.observer.Query(query, 7)))
		is(t, s.transfer(ctx, func(tx *assent.Tx, conn *assent.Conn) error {
			equal(t, describe(must(conn.QueryContext(ctx, query, sql.NullInt64{Int64: 7, Valid: true}))), want)
			for i := 0; i < 2; i++ {
				statement := must(conn.PrepareContext(ctx, query))
				equal(t, describe(must(statement.Query(7))), want)
				is(t, statement.Close(), nil)
			}
			var balance int
			is(t, conn.QueryRowContext(ctx, "SELECT balance FROM accounts WHERE id = 1").Scan(&balance), nil)
			equal(t, balance, 990)
			is(t, conn.QueryRowContext(ctx, "SELECT 1 FROM accounts WHERE id < 0").Scan(&balance), sql.ErrNoRows)
			equal(t, s.bank.conn(tx), conn)
			return nil
		}), nil)
		s.expectTransfers(1)
	})
}

func TestResultSetsAndCopy(t *testing.T) {
	s := newScene(t, "pq")
	defer s.bank.observer.Exec("DELETE FROM accounts WHERE id = 7001")
	is(t, s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
		var seen []int
		rows := must(conn.QueryContext(ctx, "SELECT 1; SELECT 2 UNION ALL SELECT 3"))
		for hasSet := true; hasSet; hasSet = rows.NextResultSet() {
			for rows.Next() {
				seen = append(seen, 0)
				is(t, rows.Scan(&seen[len(seen)-1]), nil)
			}
			seen = append(seen, 0)
		}
		equal(t, fmt.Sprint(seen, rows.Err()), "[1 0 2 3 0] <nil>")
		//lint:ignore SA1019 Programs still build their COPY with it.
		return second(must(conn.PrepareContext(ctx, pq.CopyIn("accounts", "id", "balance"))).Exec(7001, 5))
	}), nil)
	equal(t, s.bank.ask("SELECT balance FROM accounts WHERE id = 7001"), 5)
}

func TestEverythingIsDeadAfterTheTransaction(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		for _, isPrepared := range []bool{false, true} {
			var conn *assent.Conn
			var statement *sql.Stmt
			var rows *sql.Rows
			is(t, s.transfer(ctx, func(_ *assent.Tx, c *assent.Conn) error {
				conn, statement = c, must(c.PrepareContext(ctx, debit))
				if isPrepared {
					rows = must(must(c.PrepareContext(ctx, selected)).Query())
				} else {
					rows = must(c.QueryContext(ctx, selected))
				}
				equal(t, rows.Next(), true)
				return nil
			}), nil)
			// The next transaction has the same connection.
			is(t, s.transfer(ctx, func(*assent.Tx, *assent.Conn) error {
				is(t, second(conn.ExecContext(ctx, debit)), assent.ErrInvalid)
				is(t, second(conn.PrepareContext(ctx, debit)), assent.ErrInvalid)
				is(t, conn.QueryRowContext(ctx, debit).Err(), assent.ErrInvalid)
				equal(t, second(statement.Exec()) != nil, true)
				equal(t, rows.Next(), false)
				is(t, rows.Err(), assent.ErrInvalid)
				return statement.Close()
			}), nil)
		}
		s.expectTransfers(4)
		equal(t, s.bank.db.Stats().OpenConnections, 1)
	})
}

func TestErrorInUnreadRowsForbidsCommit(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		query := s.bank.choose("SELECT 1 / (3 - n) FROM generate_series(1, 3) n",
			"SELECT (SELECT id FROM accounts b WHERE b.id = 1 OR a.id = 90) FROM accounts a ORDER BY a.id")
		is(t, s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
			return second(conn.QueryContext(ctx, query))
		}), assent.ErrRolledBack)
		s.expectTransfers(0)
	})
}

func TestStatementWhileRowsAreOpen(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		is(t, s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
			defer must(conn.QueryContext(ctx, selected)).Close()
			is(t, second(conn.ExecContext(ctx, debit)), assent.ErrInvalid)
			return nil
		}), assent.ErrRolledBack)
		s.expectTransfers(0)
	})
}

func TestStatementInFlightAtTheEnd(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		statement, await := s.bank.block(t)
		var late <-chan error
		is(t, s.client.Transact(ctx, func(tx *assent.Tx) error {
			must(s.other.conn(tx).ExecContext(ctx, credit))
			conn := s.bank.conn(tx)
			late = inBackground(func() error { return second(conn.ExecContext(ctx, statement)) })
			await()
			return nil
		}), assent.ErrRolledBack)
		equal(t, <-late != nil, true)
		s.expectTransfers(0)
	})
}

func TestGoroutinesShareATransaction(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		is(t, s.client.Transact(ctx, func(tx *assent.Tx) error {
			var results []<-chan error
			for i := 0; i < 8; i++ {
				results = append(results, inBackground(func() error {
					must(s.bank.conn(tx).ExecContext(ctx, debit))
					must(tx.Exec(ctx, s.other.resource, credit))
					return tx.Lock(ctx, tx.ID())
				}))
			}
			for _, result := range results {
				is(t, <-result, nil)
			}
			return nil
		}), nil)
		s.expectTransfers(8)
	})
}

// Whatever the end interrupts, the program's successful statements are exactly those that commit.
func TestStatementsRaceWithTheEnd(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		committed := 0
		for i := 0; i < 20; i++ {
			var late <-chan error
			err := s.client.Transact(ctx, func(tx *assent.Tx) error {
				conn := s.bank.conn(tx)
				late = inBackground(func() error { return second(conn.ExecContext(ctx, debit)) })
				for j := 0; j < i*i; j++ {
					runtime.Gosched()
				}
				return nil
			})
			if <-late == nil && err == nil {
				committed++
			}
		}
		equal(t, s.bank.ask("SELECT balance FROM accounts WHERE id = 1 FOR UPDATE"), 1000-10*committed)
	})
}

func TestLostConnectionIsNeitherRetriedNorPooled(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		err := s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error {
			var id int
			is(t, conn.QueryRowContext(ctx, s.bank.choose("SELECT pg_backend_pid()", "SELECT connection_id()")).Scan(&id), nil)
			statement := must(conn.PrepareContext(ctx, debit))
			must(s.bank.observer.Exec(fmt.Sprintf(s.bank.choose("SELECT pg_terminate_backend(%d)", "KILL %d"), id)))
			sessions := s.bank.choose("pg_stat_activity WHERE pid", "information_schema.processlist WHERE id")
			until(t, "the session ends", func() bool { return s.bank.ask(fmt.Sprint("SELECT count(*) FROM ", sessions, " = ", id)) == 0 })
			err := second(statement.Exec())
			equal(t, second(statement.Exec()) != nil && second(conn.ExecContext(ctx, debit)) != nil, true)
			return err
		})
		equal(t, as[*assent.Error](t, err).Retryable, true)
		s.expectTransfers(0)
		until(t, "the connection is closed", func() bool {
			stats := s.bank.db.Stats() // On MariaDB and MySQL a new one looks for the lost session.
			return stats.InUse == 0 && (stats.Idle == 0 || s.bank.isMySQL())
		})
		is(t, s.transfer(ctx, nothing), nil)
	})
}

func TestWrongPool(t *testing.T) {
	s := newScene(t, "pq")
	is(t, s.transfer(ctx, func(tx *assent.Tx, _ *assent.Conn) error {
		return second(tx.Conn(ctx, s.bank.resource, s.other.db))
	}), assent.ErrInvalid)
	for resource, db := range map[string]*sql.DB{"no name": s.bank.db, "zero\x00": s.bank.db, "bank_a": nil} {
		resource, db := resource, db
		is(t, s.client.Transact(ctx, func(tx *assent.Tx) error { return second(tx.Conn(ctx, resource, db)) }), assent.ErrInvalid)
	}
}

func TestNoStatementStaysPrepared(t *testing.T) {
	s := newScene(t, "pgx")
	for i := 0; i < 3; i++ {
		is(t, s.transfer(ctx, func(_ *assent.Tx, conn *assent.Conn) error { return second(conn.PrepareContext(ctx, debit)) }), nil)
	}
	var n int
	is(t, s.bank.db.QueryRow("SELECT count(*) FROM pg_prepared_statements WHERE NOT from_sql").Scan(&n), nil)
	equal(t, n, 1) // this query; libtx keeps those of its own PREPARE
}

// With lib/pq, this fails if the binding cannot read the session's pid.
func TestIsolationLevel(t *testing.T) {
	for _, name := range []string{"pgx", "pq"} {
		s := newScene(t, name)
		is(t, s.client.Transact(ctx, func(tx *assent.Tx) error {
			return second(s.bank.conn(tx).ExecContext(ctx, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"))
		}), nil)
	}
}

// A recycler gives each use of one real connection a new identity, and counts the identities that are collected.
type recycler struct {
	driver.Connector
	real      fullConn
	collected *atomic.Int32
}

type recycled struct{ fullConn }

func (recycled) Close() error { return nil }

func (r recycler) Connect(context.Context) (driver.Conn, error) {
	conn := &recycled{r.real}
	runtime.SetFinalizer(conn, func(*recycled) { r.collected.Add(1) })
	return conn, nil
}

func TestClosedConnectionsAreForgotten(t *testing.T) {
	client, connector := newClient(t, assent.Options{}), connect("pq", "bank_a", false)
	r := recycler{connector, must(connector.Connect(ctx)).(fullConn), new(atomic.Int32)}
	defer r.real.Close()
	db := sql.OpenDB(r)
	defer db.Close()
	db.SetMaxIdleConns(0)
	for i := 0; i < 300; i++ {
		is(t, client.Transact(ctx, func(tx *assent.Tx) error { return second(tx.Conn(ctx, "bank_a", db)) }), nil)
	}
	until(t, "some are collected", func() bool {
		runtime.GC()
		return r.collected.Load() >= 40
	})
}
