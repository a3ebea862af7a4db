package tests

import (
	"context"
	"database/sql"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"assent"
	"assent/assenttest"
	"assent/internal/seam"
)

// play runs steps such as "a:begin a:write db:read a:rollback", in which each letter is an sql.Tx. It ignores their errors.
func (s handleScene) play(ctx context.Context, steps string) {
	texts := map[string]string{"write": bonus, "read": balance, "lock": balance + " FOR UPDATE", "fail": failing,
		"skip": balance + " FOR UPDATE SKIP LOCKED", "save": "SAVEPOINT p", "undo": "ROLLBACK TO SAVEPOINT p"}
	txs := map[string]*sql.Tx{}
	for _, step := range strings.Fields(steps) {
		switch who, what, _ := strings.Cut(step, ":"); {
		case what == "begin":
			txs[who] = must(s.db.BeginTx(ctx, nil))
		case what == "commit":
			_ = txs[who].Commit()
		case what == "rollback":
			_ = txs[who].Rollback()
		case who == "db":
			_, _ = s.db.ExecContext(ctx, texts[what])
		case who == "conn":
			_, _ = s.bank.conn(assent.FromContext(ctx)).ExecContext(ctx, texts[what])
		case who == "redis":
			must(assent.FromContext(ctx).Exec(ctx, "jobs", "LPUSH", "nested", 1))
		default:
			_, _ = txs[who].Exec(texts[what])
		}
	}
}

func TestNestedTransactions(t *testing.T) {
	const refused = -1
	withHandles(t, func(t *testing.T, s handleScene) {
		transfers, total := 0, 0
		for steps, want := range map[string]int{
			"a:begin a:write a:commit":                                       1,
			"a:begin a:write a:rollback db:write":                            1,
			"a:begin a:write a:fail a:rollback db:write":                     1,
			"a:begin a:write a:save a:write a:fail a:undo a:commit":          1,
			"a:begin a:write db:read a:rollback":                             0,
			"a:begin b:begin a:write b:write a:commit b:commit db:write":     3,
			"a:begin a:write b:begin a:commit b:write b:rollback":            1,
			"a:begin a:write b:begin a:rollback b:write b:commit":            1,
			"a:begin b:begin a:read b:write a:rollback b:commit":             1,
			"a:begin a:read db:write a:rollback":                             1,
			"a:begin a:write b:begin a:rollback b:write b:rollback":          0,
			"a:begin b:begin a:write a:commit b:write b:rollback":            1,
			"a:begin a:lock db:write a:write a:commit":                       2,
			"a:begin a:skip b:begin b:skip b:commit a:write a:commit":        refused,
			"db:save a:begin a:write a:commit db:undo":                       0,
			"a:begin a:write b:begin b:write b:commit a:rollback":            refused,
			"a:begin b:begin b:write a:write a:commit b:rollback":            refused,
			"a:begin a:write db:write a:rollback":                            refused,
			"a:begin a:write conn:write a:rollback":                          refused,
			"a:begin a:write db:lock a:rollback":                             refused,
			"a:begin b:begin a:save b:write a:undo a:commit b:commit":        refused,
			"a:begin b:begin a:save a:write b:save a:undo a:commit b:commit": refused,
			"db:save a:begin a:write db:undo a:commit":                       refused,
			"a:begin redis:write a:rollback":                                 refused,
			"a:begin a:write a:fail a:commit":                                refused,
			"a:begin a:write":                                                refused,
		} {
			err := s.do(ctx, func(ctx context.Context) error { s.play(ctx, steps); return nil })
			if (err != nil) != (want == refused) {
				t.Fatalf("%s: got the error %v", steps, err)
			} else if err != nil {
				is(t, err, assent.ErrRolledBack)
			} else {
				transfers, total = transfers+1, total+want
			}
			s.expectTransfers(transfers)
			s.expectBonuses(total)
		}
	})
}

func TestNestedTransactionsOfManyGoroutines(t *testing.T) {
	withHandles(t, func(t *testing.T, s handleScene) {
		is(t, s.do(ctx, func(ctx context.Context) error {
			return inParallel(16, func() error {
				s.play(ctx, "a:begin a:write a:read a:commit b:begin b:read b:rollback")
				return nil
			})
		}), nil)
		s.expectBonuses(16)
	})
}

func setIdleHolderLimit(t *testing.T, limit time.Duration) {
	before := seam.IdleHolderLimit
	t.Cleanup(func() { seam.IdleHolderLimit = before })
	seam.IdleHolderLimit = limit
}

// withdraw writes what it has computed from the query's value, as a helper does that relies on its own transaction.
func (s handleScene) withdraw(ctx context.Context, level sql.IsolationLevel, query string, between func() error) error {
	tx, err := s.db.BeginTx(ctx, &sql.TxOptions{Isolation: level})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var n int
	if err = tx.QueryRow(query).Scan(&n); err == nil {
		err = between()
	}
	if err == nil {
		_, err = tx.Exec(fmt.Sprintf("UPDATE accounts SET balance = %d WHERE id = 2", n-1))
	}
	if err != nil {
		return err
	}
	return tx.Commit()
}

const bonuses = "SELECT balance FROM accounts WHERE id = 2"

func TestNestedTransactionsKeepTheirRowLocks(t *testing.T) {
	setIdleHolderLimit(t, patience)
	withHandles(t, func(t *testing.T, s handleScene) {
		want := 0
		for query, level := range map[string]sql.IsolationLevel{bonuses + " FOR UPDATE": sql.LevelDefault, bonuses: sql.LevelSerializable} {
			var turns atomic.Int32
			is(t, s.do(ctx, func(ctx context.Context) error {
				return inParallel(15, func() error {
					err := s.withdraw(ctx, level, query, func() error {
						if runtime.Gosched(); turns.Add(1)%3 == 0 {
							return errUser
						}
						return nil
					})
					if err == errUser {
						return nil
					}
					return err
				})
			}, assent.Isolation(level)), nil)
			want -= 10
			s.expectBonuses(want)
		}
	})
}

func TestNestedTransactionsFailAlone(t *testing.T) {
	setIdleHolderLimit(t, patience)
	withHandles(t, func(t *testing.T, s handleScene) {
		defer s.bank.observer.Exec("DELETE FROM accounts WHERE id > 5000")
		var turns atomic.Int32
		is(t, s.do(ctx, func(ctx context.Context) error {
			return inParallel(16, func() error {
				scan[int](s.db.QueryRowContext(ctx, balance))
				tx := must(s.db.BeginTx(ctx, nil))
				if _, err := tx.Exec(fmt.Sprintf("INSERT INTO accounts VALUES (%d, 0)", 5001+turns.Add(1)%4)); err != nil {
					return tx.Rollback()
				}
				return tx.Commit()
			})
		}), nil)
		equal(t, s.bank.ask("SELECT count(*) FROM accounts WHERE id > 5000"), 4)
	})
}

func TestNestedTransactionThatAwaitsAnotherGoroutine(t *testing.T) {
	setIdleHolderLimit(t, time.Millisecond)
	withHandles(t, func(t *testing.T, s handleScene) {
		await := func(text string) error {
			return s.do(ctx, func(ctx context.Context) error {
				return s.withdraw(ctx, sql.LevelDefault, bonuses+" FOR UPDATE", func() error {
					return <-inBackground(func() error { return second(s.db.ExecContext(ctx, text)) })
				})
			})
		}
		is(t, await("INSERT INTO accounts SELECT * FROM accounts WHERE id < 0"), nil)
		says(t, await(bonus), "has passed the row locks")
		s.expectBonuses(-1)
		s.expectTransfers(1)
	})
}

func TestNestedTransactionWhoseContextEnds(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	is(t, s.do(ctx, func(ctx context.Context) error {
		short, cancel := context.WithCancel(ctx)
		s.play(short, "a:begin a:write")
		cancel()
		until(t, "database/sql rolls back", func() bool { return s.db.Stats().InUse == 0 })
		return nil
	}), assent.ErrRolledBack, context.Canceled)
	s.expectTransfers(0)
}

func TestNestedTransactionHasNoOptions(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	for _, options := range []sql.TxOptions{{ReadOnly: true}, {Isolation: sql.LevelSerializable}} {
		options := options
		is(t, s.do(ctx, func(ctx context.Context) error {
			is(t, second(s.db.BeginTx(ctx, &options)), assent.ErrInvalid)
			return nil
		}, assent.Isolation(sql.LevelRepeatableRead)), assent.ErrRolledBack)
	}
}

func TestAfterCommit(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	calls := ""
	add := func(ctx context.Context, name string) error {
		return assent.FromContext(ctx).AfterCommit(func(ctx context.Context) {
			calls += name + scan[string](s.db.QueryRowContext(ctx, balance)) + " "
		})
	}
	var late context.Context
	is(t, s.do(ctx, func(ctx context.Context) error {
		late = ctx
		is(t, add(ctx, "first"), nil)
		tx := must(s.db.BeginTx(ctx, nil))
		is(t, add(ctx, "dropped"), nil)
		is(t, tx.Rollback(), nil)
		tx = must(s.db.BeginTx(ctx, nil))
		is(t, add(ctx, "second"), nil)
		must(tx.Exec("SAVEPOINT p"))
		is(t, add(ctx, "dropped"), nil)
		must(tx.Exec("ROLLBACK TO SAVEPOINT p"))
		return tx.Commit()
	}), nil)
	is(t, add(late, "late"), assent.ErrInvalid)

	says(t, s.do(ctx, func(ctx context.Context) error {
		tx := must(s.db.BeginTx(ctx, nil))
		is(t, <-inBackground(func() error { return add(ctx, "unclear") }), nil)
		_ = tx.Rollback()
		return nil
	}), "AfterCommit")

	fake := assenttest.New(t)
	s.client = fake.Client
	for _, failure := range []assenttest.Failure{assenttest.RolledBack, assenttest.InDoubtCommitted} {
		fake.FailNextCommit(failure)
		says(t, s.do(ctx, func(ctx context.Context) error { return add(ctx, "failed") }), "the test has asked")
	}
	equal(t, calls, "first990 second990 ")
}

func TestAfterCommitBehindAHiddenReturn(t *testing.T) {
	s := newHandleScene(newScene(t, "mysql"))
	for query, want := range map[string]error{"DO 0": nil, "ROLLBACK TO s": assent.ErrRolledBack} {
		is(t, s.do(ctx, func(ctx context.Context) error {
			must(s.db.ExecContext(ctx, "SAVEPOINT s"))
			is(t, assent.FromContext(ctx).AfterCommit(func(context.Context) {}), nil)
			return second(s.db.ExecContext(ctx, "EXECUTE IMMEDIATE '"+query+"'"))
		}), want)
	}
	s.expectTransfers(1)
}

func TestAfterCommitOfAWriteThatARollbackSpares(t *testing.T) {
	s := newHandleScene(newScene(t, "pgx"))
	says(t, s.do(ctx, func(ctx context.Context) error {
		defer must(s.db.BeginTx(ctx, nil)).Rollback()
		must(s.db.ExecContext(ctx, bonus))
		return assent.FromContext(ctx).AfterCommit(func(context.Context) {})
	}), "AfterCommit")
	s.expectBonuses(0)
}
