package tests

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"assent"
	"assent/assenttest"
)

// A callScene has a caller that credits the other bank, and a service with a client of its own for the first bank.
type callScene struct {
	handleScene
	service *assent.Client
}

func newCallScene(t *testing.T, name string) callScene {
	s := callScene{handleScene: newHandleScene(newScene(t, strings.TrimSuffix(name, "_testing")))}
	if strings.HasSuffix(name, "_testing") {
		s.client, s.service = assenttest.New(t).Client, assenttest.New(t).Client
	} else {
		s.service = newClient(t, assent.Options{})
	}
	return s
}

func withCalls(t *testing.T, test func(t *testing.T, s callScene), names ...string) {
	for _, name := range append([]string{"pgx", "pgx_testing"}, names...) {
		name := name
		t.Run(name, func(t *testing.T) { test(t, newCallScene(t, name)) })
	}
}

// order credits the other bank, and then runs more work in the same transaction.
func (s callScene) order(ctx context.Context, more func(context.Context) error) error {
	return s.client.Do(ctx, func(ctx context.Context) error {
		must(s.otherDB.ExecContext(ctx, credit))
		return more(ctx)
	})
}

func (s callScene) call(ctx context.Context, work func(context.Context) error, options ...assent.TxOption) error {
	return assent.FromContext(ctx).Call("bank", func(callContext string) (string, error) {
		vote, _ := s.service.Join(context.Background(), callContext, work, options...)
		return vote, nil
	})
}

func (s callScene) debit(ctx context.Context) error { return second(s.db.ExecContext(ctx, debit)) }

// debitAnd returns a caller's function whose service debits, and then runs more work.
func (s callScene) debitAnd(more func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		return s.call(ctx, func(ctx context.Context) error {
			is(s.T, s.debit(ctx), nil)
			return more(ctx)
		})
	}
}

func TestCallFollowsTheCaller(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		for _, end := range []error{nil, errUser, nil} {
			is(t, s.order(ctx, func(ctx context.Context) error {
				before := s.bank.ask(balance)
				is(t, s.debitAnd(succeed)(ctx), nil)
				equal(t, s.bank.ask(balance), before)
				return end
			}), end)
		}
		s.expectTransfers(2)
	}, "pq", "mysql", "mysql_testing")
}

func TestMariaDBsConnectionEndsWithItsVote(t *testing.T) {
	s := newCallScene(t, "mysql")
	s.bank.db.SetMaxOpenConns(1)
	const ask = "SELECT CONNECTION_ID()"
	before := scan[int](s.bank.db.QueryRow(ask))
	is(t, s.order(ctx, func(ctx context.Context) error {
		is(t, s.call(ctx, func(ctx context.Context) error { return second(s.db.ExecContext(ctx, balance)) }), nil)
		equal(t, scan[int](s.bank.db.QueryRow(ask)), before)
		is(t, s.debitAnd(succeed)(ctx), nil)
		equal(t, scan[int](s.bank.db.QueryRow(ask)) != before, os.Getenv("STAGE_BANK_M_KIND") != "mysql")
		return nil
	}), nil)
	s.expectTransfers(1)
}

func TestRefusalHasItsCauseAndForbidsTheCommit(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		runs, err := retry(ctx, func(ctx context.Context, _ int) error {
			return s.order(ctx, func(ctx context.Context) error {
				e := as[*assent.Error](t, s.debitAnd(func(ctx context.Context) error { return second(s.db.ExecContext(ctx, failing)) })(ctx))
				is(t, e, assent.ErrRolledBack)
				equal(t, fmt.Sprintf("%s/%s/%d", e.Resource, e.SQLState, e.Number), s.bank.choose("bank_a/23505/0", "bank_m//1062"))
				return nil
			})
		})
		is(t, err, assent.ErrRolledBack)
		says(t, err, "uplicate")
		equal(t, runs, 1)
		says(t, s.order(ctx, s.debitAnd(func(context.Context) error { return errUser })), "bank", errUser.Error())
		s.expectTransfers(0)
	}, "mysql")
}

func TestCallerRetriesATemporaryRefusal(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		runs, err := retry(ctx, func(ctx context.Context, run int) error {
			return s.order(ctx, s.debitAnd(func(ctx context.Context) error {
				if run > 1 {
					return nil
				}
				_ = s.bank.failTemporarily(nil, s.bank.conn(assent.FromContext(ctx)))
				return errUser
			}))
		})
		is(t, err, nil)
		equal(t, runs, 2)
		s.expectTransfers(1)
	}, "mysql")
}

func TestCallWithoutAVoteForbidsTheCommit(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		for _, c := range []struct {
			vote        string
			err, want   error
			isRetryable bool
		}{
			{"", nil, assent.ErrProtocol, false},
			{"yes\x00", nil, assent.ErrProtocol, false},
			{"", io.EOF, assent.ErrIO, true},
			{"", context.Canceled, assent.ErrIO, false},
		} {
			err := s.order(ctx, func(ctx context.Context) error {
				is(t, assent.FromContext(ctx).Call("bank", func(string) (string, error) { return c.vote, c.err }), c.want)
				return nil
			})
			is(t, err, assent.ErrRolledBack, c.want)
			equal(t, as[*assent.Error](t, err).Retryable, c.isRetryable)
		}
		s.expectTransfers(0)
	})
}

func TestMissingVoteForbidsARetry(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		runs, err := retry(ctx, func(ctx context.Context, _ int) error {
			return s.order(ctx, func(ctx context.Context) error {
				var lost error
				_ = assent.FromContext(ctx).Call("plain", func(string) (string, error) {
					lost = assent.FromContext(ctx).Call("far", func(string) (string, error) { return "", io.EOF })
					return "", nil
				})
				return lost
			})
		})
		is(t, err, assent.ErrRolledBack)
		says(t, err, "plain")
		equal(t, runs, 1)
	})
}

func TestFailedTransactionSendsNoCall(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		expectRefusal := func(isRetryable bool, fail func(context.Context) error) {
			t.Helper()
			err := s.order(ctx, func(ctx context.Context) error {
				equal(t, fail(ctx) != nil, true)
				return s.call(ctx, func(context.Context) error { t.Error("the request was sent"); return nil })
			})
			says(t, err, "is not sent")
			equal(t, as[*assent.Error](t, err).Retryable, isRetryable)
		}
		expectRefusal(false, func(ctx context.Context) error { return second(s.db.ExecContext(ctx, failing)) })
		expectRefusal(true, func(ctx context.Context) error {
			return s.bank.failTemporarily(nil, s.bank.conn(assent.FromContext(ctx)))
		})
		expectRefusal(false, s.debitAnd(func(context.Context) error { return errUser }))
		expectRefusal(true, func(ctx context.Context) error {
			return assent.FromContext(ctx).Call("far", func(string) (string, error) { return "", io.EOF })
		})
		is(t, s.order(ctx, func(ctx context.Context) error {
			tx := must(s.db.BeginTx(ctx, nil))
			equal(t, second(tx.Exec("SELECT missing FROM accounts")) != nil, true)
			is(t, tx.Rollback(), nil)
			return s.debitAnd(succeed)(ctx)
		}), nil)
		s.expectTransfers(1)
	}, "mysql")
}

func TestJoinRefusesDuplicateLateAndDamagedContexts(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		var again, late string
		is(t, s.order(ctx, func(ctx context.Context) error {
			return assent.FromContext(ctx).Call("bank", func(callContext string) (string, error) {
				again = callContext
				vote := must(s.service.Join(ctx, callContext, s.debit))
				is(t, second(s.service.Join(ctx, callContext, s.debit)), assent.ErrRefused)
				return vote, nil
			})
		}), nil)
		is(t, s.order(ctx, func(ctx context.Context) error {
			return assent.FromContext(ctx).Call("bank", func(callContext string) (string, error) { late = callContext; return "", io.EOF })
		}), io.EOF)
		is(t, second(s.service.Join(ctx, again, s.debit)), assent.ErrRefused)
		if _, err := s.service.Join(ctx, late, s.debit); err != nil { // It may overtake the rollback's message.
			is(t, err, assent.ErrRefused)
		}
		is(t, second(s.service.Join(ctx, "nonsense", s.debit)), assent.ErrProtocol)
		s.expectTransfers(1)
	})
}

func TestCallsNestAndOverlap(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		for _, end := range []error{errUser, nil} {
			is(t, s.order(ctx, func(ctx context.Context) error {
				meet := make(chan struct{})
				first := inBackground(func() error {
					return s.debitAnd(func(context.Context) error { meet <- struct{}{}; return nil })(ctx)
				})
				is(t, s.call(ctx, func(ctx context.Context) error {
					return s.call(ctx, func(ctx context.Context) error { <-meet; return second(s.db.ExecContext(ctx, bonus)) })
				}), nil)
				is(t, <-first, nil)
				return end
			}), end)
		}
		s.expectTransfers(1)
		s.expectBonuses(1)
	}, "mysql")
}

func TestRunningCallForbidsTheCommit(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		var result <-chan error
		meet := make(chan struct{})
		says(t, s.order(ctx, func(ctx context.Context) error {
			result = inBackground(func() error {
				return assent.FromContext(ctx).Call("bank", func(string) (string, error) { <-meet; <-meet; return "", nil })
			})
			meet <- struct{}{}
			return nil
		}), "still using")
		meet <- struct{}{}
		is(t, <-result, assent.ErrInvalid)
		s.expectTransfers(0)
	})
}

func TestSavepointCannotUndoACall(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		err := s.order(ctx, func(ctx context.Context) error {
			tx := must(s.otherDB.BeginTx(ctx, nil))
			is(t, s.debitAnd(succeed)(ctx), nil)
			return tx.Rollback()
		})
		is(t, err, assent.ErrRolledBack)
		says(t, err, "cannot undo the call to bank")
		s.expectTransfers(0)
	})
}

func TestJoinedTransactionRefusesHooksAndLocks(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		says(t, s.order(ctx, s.debitAnd(func(ctx context.Context) error {
			is(t, assent.FromContext(ctx).AfterCommit(func(context.Context) { t.Error("the hook has run") }), assent.ErrRefused)
			return nil
		})), "queue a Redis job")
		is(t, s.order(ctx, s.debitAnd(func(ctx context.Context) error {
			is(t, assent.FromContext(ctx).Lock(ctx, "account 1"), assent.ErrRefused)
			return nil
		})), assent.ErrRolledBack)
		says(t, s.order(ctx, s.debitAnd(func(ctx context.Context) error {
			is(t, must(s.service.Lock(assent.Outside(ctx), "account 1")).Release(), nil)
			is(t, second(s.service.Lock(ctx, "account 1")), assent.ErrRefused)
			is(t, second(s.service.Lock(context.Background(), "account 1")), assent.ErrRefused)
			return nil
		})), "before the caller commits")
		s.expectTransfers(0)
	})
}

func TestServicesOwnTransactionTakesPart(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		var left context.Context
		own := func(inner, outer error, options ...assent.TxOption) error {
			return s.order(ctx, func(ctx context.Context) error {
				return firstError(s.call(ctx, func(ctx context.Context) error {
					left = ctx
					_ = s.service.Do(ctx, func(ctx context.Context) error { return firstError(s.debit(ctx), inner) }, options...)
					return nil
				}), outer)
			})
		}
		is(t, own(nil, errUser), errUser)
		says(t, own(errUser, nil), errUser.Error())
		says(t, own(nil, nil, assent.Isolation(sql.LevelSerializable)), "pass assent.Isolation")
		is(t, own(nil, nil), nil)
		is(t, s.service.Do(left, s.debit), assent.ErrInvalid)
		s.expectTransfers(1)
	})
}

func firstError(first, second error) error {
	if first != nil {
		return first
	}
	return second
}

func TestCallersIsOnlyForServices(t *testing.T) {
	is(t, assenttest.New(t).Client.Do(ctx, succeed, assent.Callers("orders")), assent.ErrInvalid)
}

func pushJob(ctx context.Context, job string) error {
	return second(assent.FromContext(ctx).Exec(ctx, "jobs", "RPUSH", "go-calls", job))
}

func TestServiceQueuesJobsInOrder(t *testing.T) {
	fake := assenttest.New(t)
	withCalls(t, func(t *testing.T, s callScene) {
		if strings.HasSuffix(t.Name(), "_testing") {
			s.service = fake.Client
		}
		for _, end := range []error{errUser, nil} {
			is(t, s.order(ctx, func(ctx context.Context) error {
				is(t, s.debitAnd(func(ctx context.Context) error { return firstError(pushJob(ctx, "a"), pushJob(ctx, "b")) })(ctx), nil)
				return end
			}), end)
		}
		s.expectTransfers(1)
	})
	equal(t, fmt.Sprint(fake.RedisCommands()), "[{jobs RPUSH [go-calls a]} {jobs RPUSH [go-calls b]}]")
	redis := must(net.Dial("tcp", "127.0.0.1:"+os.Getenv("STAGE_JOBS_PORT")))
	defer redis.Close()
	fmt.Fprint(redis, "LRANGE go-calls 0 -1\r\nDEL go-calls\r\n")
	equal(t, must(bufio.NewReader(redis).ReadString(':')), "*2\r\n$1\r\na\r\n$1\r\nb\r\n:")
}
