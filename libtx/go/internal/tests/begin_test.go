package tests

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"assent"
)

// listFirstCalls returns the calls that reach a new branch by different paths.
func (b bank) listFirstCalls(db *sql.DB) map[string]func(context.Context) error {
	exec := func(text string, args ...any) func(context.Context) error {
		return func(ctx context.Context) error { return second(db.ExecContext(ctx, text, args...)) }
	}
	return map[string]func(context.Context) error{
		"write":     exec(bonus),
		"arguments": exec(bonus+b.choose(" * $1", " * ?"), 1),
		"setting":   exec(b.choose("SET LOCAL lock_timeout = 0", "SET @n = 1")),
		"backslash": exec(b.choose(`SELECT '\'; SAVEPOINT s --'`, `SELECT '\''`)),
		"query":     func(ctx context.Context) error { return db.QueryRowContext(ctx, selected).Scan(new(int)) },
		"ping":      db.PingContext,
		"prepare": func(ctx context.Context) error {
			conn, err := assent.FromContext(ctx).Conn(ctx, b.resource, db)
			if err != nil {
				return err
			}
			return second(conn.PrepareContext(ctx, selected))
		},
		"sql.Tx": func(ctx context.Context) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			return tx.Commit()
		},
	}
}

// The proxy spoils BEGIN, or the marker that precedes the savepoint. The program ignores every error.
func TestRefusedBeginIsAPlainRollback(t *testing.T) {
	withPostgreSQL(t, func(t *testing.T, s scene, proxy *muteProxy, db *sql.DB) {
		calls := s.bank.listFirstCalls(db)
		for _, spoiled := range []string{"BEGIN", "LOCAL assent"} {
			for name, first := range calls {
				t.Log(spoiled, name)
				is(t, s.client.Do(ctx, calls["query"]), nil)
				proxy.replacer.Store(strings.NewReplacer(spoiled, ","+spoiled[1:]))
				err := s.client.Do(ctx, func(ctx context.Context) error {
					_, _ = first(ctx), calls["sql.Tx"](ctx)
					proxy.replacer.Store(nil)
					_ = calls["write"](ctx)
					return nil
				})
				is(t, err, assent.ErrRolledBack)
				says(t, err, "syntax error")
			}
		}
		handleScene{scene: s}.expectBonuses(0)
	})
}

func TestDeadConnectionIsRetriedWhateverComesFirst(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		s.bank.db.SetMaxOpenConns(1)
		db := assent.Open(s.bank.resource, s.bank.db)
		calls := s.bank.listFirstCalls(db)
		sessions := s.bank.choose("pg_stat_activity WHERE pid", "information_schema.processlist WHERE id")
		for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelRepeatableRead} {
			for name, first := range calls {
				t.Log(level, name)
				id := scan[string](db.QueryRow(s.bank.choose("SELECT pg_backend_pid()", "SELECT connection_id()")))
				must(s.bank.observer.Exec(fmt.Sprintf(s.bank.choose("SELECT pg_terminate_backend(%s)", "KILL %s"), id)))
				until(t, "the session ends", func() bool { return s.bank.ask("SELECT count(*) FROM "+sessions+" = "+id) == 0 })
				is(t, assent.Retry(ctx, func(ctx context.Context) error {
					return s.client.Do(ctx, first, assent.Isolation(level))
				}, assent.Attempts(2)), nil)
			}
		}
		handleScene{scene: s}.expectBonuses(4)
	}, "wrapped_pgx", "wrapped_pq", "wrapped_mysql")
}

// The level holds, and the snapshot is that of the program's first query.
func TestIsolationBeginsWithTheFirstQuery(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		for _, want := range []int{1010, 1030} {
			is(t, s.client.Transact(ctx, func(tx *assent.Tx) error {
				conn := s.bank.conn(tx)
				for i := 0; i < 2; i++ {
					must(s.bank.observer.Exec(credit))
					equal(t, scan[int](conn.QueryRowContext(ctx, balance)), want)
				}
				return nil
			}, assent.Isolation(sql.LevelRepeatableRead)), nil)
		}
	}, "wrapped_pgx", "wrapped_pq", "wrapped_mysql")
}

func TestOptionsLeaveNoSettingInTheSession(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		s.bank.db.SetMaxOpenConns(1)
		h := newHandleScene(s)
		settings := s.bank.choose("SELECT concat(pg_backend_pid(), string_agg(name, ' ')) FROM pg_settings "+
			"WHERE source = 'session' AND name NOT LIKE 'transaction%'",
			"SELECT concat_ws(' ', connection_id(), @@tx_isolation, @@tx_read_only, @@autocommit, @@wait_timeout)")
		before, nest := scan[string](h.db.QueryRow(settings)), s.bank.listFirstCalls(h.db)["sql.Tx"]
		is(t, s.client.Do(ctx, nest, assent.ReadOnly()), nil)
		is(t, h.do(ctx, nest, assent.Isolation(sql.LevelSerializable)), nil)
		equal(t, scan[string](h.db.QueryRow(settings)), before)
	})
}
