package tests

import (
	"context"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"assent"
	"assent/assenttest"
)

func countWaiters(name string) int { return strings.Count(txadmin("locks", name), " waiting ") }

func TestLockInTransaction(t *testing.T) {
	s := newScene(t, "pgx")
	shared := must(s.client.Lock(ctx, "report", assent.Shared()))
	is(t, s.transfer(ctx, func(tx *assent.Tx, _ *assent.Conn) error {
		is(t, tx.Lock(ctx, "report", assent.MaxWait(time.Microsecond)), assent.ErrLocked)
		is(t, tx.Lock(ctx, "report", assent.Shared()), nil)
		is(t, shared.Release(), nil)
		is(t, second(s.client.Lock(ctx, "report", assent.MaxWait(0))), assent.ErrLocked)
		return nil
	}), nil)
	s.expectTransfers(1)
	is(t, must(s.client.Lock(ctx, "report")).Release(), nil)
}

func TestLostLock(t *testing.T) {
	s := newScene(t, "pgx")
	lock := must(s.client.Lock(ctx, "job"))
	watch := inBackground(func() error { return lock.Watch(ctx) })
	is(t, s.transfer(ctx, func(tx *assent.Tx, _ *assent.Conn) error {
		is(t, tx.RequireLock(ctx, lock), nil)
		txadmin("unlock", "job", "--yes")
		is(t, <-watch, assent.ErrLockLost)
		return nil
	}), assent.ErrRolledBack)
	s.expectTransfers(0)
	require := func(tx *assent.Tx) error { return tx.RequireLock(ctx, lock) }
	is(t, s.client.Transact(ctx, require), assent.ErrLockLost)
	is(t, newClient(t, assent.Options{}).Transact(ctx, require), assent.ErrInvalid)
	is(t, lock.Release(), nil)
	is(t, lock.Release(), nil)
	is(t, lock.Err(), assent.ErrInvalid)
	is(t, s.client.Transact(ctx, require), assent.ErrInvalid)

	next := must(s.client.Lock(ctx, "job"))
	defer next.Release()
	equal(t, next.Token() > lock.Token(), true)
}

func TestContextWithdrawsLockRequest(t *testing.T) {
	client := newClient(t, assent.Options{})
	defer must(client.Lock(ctx, "busy")).Release()
	ctx, cancel := context.WithCancel(ctx)
	handle := inBackground(func() error { return second(client.Lock(ctx, "busy")) })
	transaction := inBackground(func() error {
		return client.Transact(ctx, func(tx *assent.Tx) error { return tx.Lock(ctx, "busy") })
	})
	until(t, "both wait", func() bool { return countWaiters("busy") == 2 })
	cancel()
	is(t, <-handle, context.Canceled)
	is(t, <-transaction, context.Canceled, assent.ErrRolledBack)
	until(t, "nobody waits", func() bool { return countWaiters("busy") == 0 })
}

// The limit is generous: on a busy machine, Go adds threads for calls of C that are merely slow.
func TestWaitingTransactionsOccupyNoThreads(t *testing.T) {
	const n = 300
	client := newClient(t, assent.Options{})
	lock := must(client.Lock(ctx, "crowd"))
	before := count("task")
	var results []<-chan error
	for i := 0; i < n; i++ {
		hasBegun := make(chan struct{})
		results = append(results, inBackground(func() error {
			return client.Transact(ctx, func(tx *assent.Tx) error {
				close(hasBegun)
				return tx.Lock(ctx, "crowd", assent.Shared())
			})
		}))
		<-hasBegun
	}
	until(t, "all wait", func() bool { return countWaiters("crowd") == n })
	if added := count("task") - before; added > n/2 {
		t.Errorf("%d waiting transactions have added %d threads", n, added)
	}
	is(t, lock.Release(), nil)
	for _, result := range results {
		is(t, <-result, nil)
	}
}

func TestZeroClientIsRefused(t *testing.T) {
	var client assent.Client
	is(t, client.Transact(ctx, func(*assent.Tx) error { return nil }), assent.ErrInvalid)
	is(t, second(client.Lock(ctx, "a")), assent.ErrInvalid)
	is(t, client.Close(), nil)
}

func withLockClients(t *testing.T, test func(t *testing.T, client *assent.Client)) {
	t.Run("real", func(t *testing.T) { test(t, newClient(t, assent.Options{})) })
	t.Run("fake", func(t *testing.T) { test(t, assenttest.New(t).Client) })
}

// passLock takes a lock without waiting, and releases it.
func passLock(ctx context.Context, client *assent.Client, name string, options ...assent.LockOption) error {
	lock, err := client.Lock(ctx, name, append(options, assent.MaxWait(0))...)
	if err != nil {
		return err
	}
	return lock.Release()
}

// tryLock asks as a stranger.
func tryLock(client *assent.Client, name string, options ...assent.LockOption) error {
	return <-inBackground(func() error { return passLock(assent.Outside(ctx), client, name, options...) })
}

func TestKeptLock(t *testing.T) {
	withLockClients(t, func(t *testing.T, client *assent.Client) {
		var lasting *assent.Lock
		is(t, client.Transact(ctx, func(tx *assent.Tx) error {
			first := must(client.Lock(ctx, "kept"))
			is(t, second(client.Lock(ctx, "kept", assent.MaxWait(time.Millisecond))), assent.ErrLocked)
			is(t, first.Release(), nil)
			is(t, first.Err(), assent.ErrInvalid)
			is(t, tryLock(client, "kept", assent.Shared()), assent.ErrLocked)
			lasting = must(client.Lock(ctx, "kept", assent.Shared()))
			equal(t, lasting.Token(), first.Token())
			return tx.Lock(ctx, "kept")
		}), nil)
		is(t, lasting.Err(), nil)
		is(t, tryLock(client, "kept"), assent.ErrLocked)
		is(t, lasting.Release(), nil)
		is(t, must(client.Lock(ctx, "kept")).Release(), nil)
	})
}

func TestKeptSharedLock(t *testing.T) {
	withLockClients(t, func(t *testing.T, client *assent.Client) {
		is(t, client.Transact(ctx, func(tx *assent.Tx) error {
			reader := must(client.Lock(ctx, "read", assent.Shared()))
			is(t, passLock(ctx, client, "read"), assent.ErrLocked)
			is(t, reader.Release(), nil)
			is(t, passLock(ctx, client, "read"), nil)
			is(t, tryLock(client, "read", assent.Shared()), assent.ErrLocked)

			is(t, passLock(ctx, client, "upgraded", assent.Shared()), nil)
			is(t, tryLock(client, "upgraded", assent.Shared()), nil)
			is(t, tx.Lock(ctx, "upgraded"), nil)
			is(t, tryLock(client, "upgraded", assent.Shared()), assent.ErrLocked)
			is(t, second(client.Lock(ctx, "upgraded")), assent.ErrLocked)
			return nil
		}), nil)
	})
}

func TestKeptLockServesTheCodeThatItsTransactionAwaits(t *testing.T) {
	withLockClients(t, func(t *testing.T, client *assent.Client) {
		is(t, client.Do(ctx, func(ctx context.Context) error {
			is(t, passLock(ctx, client, "lent"), nil)
			is(t, passLock(assent.Outside(ctx), client, "lent"), nil)
			is(t, client.Do(assent.Outside(ctx), func(ctx context.Context) error {
				is(t, passLock(ctx, client, "lent"), nil)
				return assent.FromContext(ctx).Lock(ctx, "lent", assent.MaxWait(0))
			}), nil)
			is(t, tryLock(client, "lent"), assent.ErrLocked)
			return nil
		}), nil)
		is(t, must(client.Lock(ctx, "lent")).Release(), nil)
	})
}

func TestKeptLocksInOppositeOrder(t *testing.T) {
	withLockClients(t, func(t *testing.T, client *assent.Client) {
		holds := map[string]chan bool{"x": make(chan bool), "y": make(chan bool)}
		var repeats atomic.Int32
		cross := func(mine, theirs string) <-chan error {
			return inBackground(func() error {
				return second(retry(ctx, func(ctx context.Context, run int) error {
					return client.Do(ctx, func(ctx context.Context) error {
						if is(t, must(client.Lock(ctx, mine)).Release(), nil); run > 1 {
							repeats.Add(1)
							return nil
						}
						close(holds[mine])
						<-holds[theirs]
						lock, err := client.Lock(ctx, theirs)
						if err != nil {
							is(t, err, assent.ErrDeadlock)
							return err
						}
						return lock.Release()
					})
				}))
			})
		}
		a, b := cross("x", "y"), cross("y", "x")
		is(t, <-a, nil)
		is(t, <-b, nil)
		equal(t, repeats.Load(), 1)
	})
}

func TestLostKeptLockForbidsTheCommit(t *testing.T) {
	s := newScene(t, "pgx")
	err := s.transfer(ctx, func(*assent.Tx, *assent.Conn) error {
		lock := must(s.client.Lock(ctx, "broken"))
		txadmin("unlock", "broken", "--yes")
		is(t, lock.Watch(ctx), assent.ErrLockLost)
		return lock.Release()
	})
	is(t, err, assent.ErrRolledBack, assent.ErrLockLost)
	equal(t, as[*assent.Error](t, err).Retryable, true)
	s.expectTransfers(0)
}

func TestWaitForAKeptLock(t *testing.T) {
	client := newClient(t, assent.Options{})
	first, other := must(client.Lock(ctx, "first")), must(client.Lock(ctx, "other"))
	defer first.Release()
	is(t, client.Do(ctx, func(ctx context.Context) error {
		short, cancel := context.WithCancel(ctx)
		cancelled := inBackground(func() error { return second(client.Lock(short, "first")) })
		spared := inBackground(func() error { return must(client.Lock(ctx, "other")).Release() })
		until(t, "both wait", func() bool { return countWaiters("first")+countWaiters("other") == 2 })
		cancel()
		is(t, <-cancelled, context.Canceled)
		until(t, "the request is withdrawn", func() bool { return countWaiters("first") == 0 })
		is(t, other.Release(), nil)
		return <-spared
	}), nil)

	hasty := must(assent.NewClient(assent.Options{ConnectTimeout: patience, TransactionTimeout: 200 * time.Millisecond}))
	defer hasty.Close()
	runs, err := retry(ctx, func(ctx context.Context, _ int) error {
		return hasty.Do(ctx, func(ctx context.Context) error { return second(hasty.Lock(ctx, "first")) })
	}, assent.Attempts(2))
	is(t, err, assent.ErrLocked)
	equal(t, runs, 2)
}

func TestRequestForTheTransactionsOwnLock(t *testing.T) {
	withLockClients(t, func(t *testing.T, client *assent.Client) {
		var background <-chan error
		is(t, client.Do(ctx, func(inner context.Context) error {
			is(t, assent.FromContext(inner).Lock(inner, "own"), nil)
			is(t, <-inBackground(func() error {
				return second(client.Lock(inner, "own", assent.MaxWait(50*time.Millisecond)))
			}), assent.ErrLocked)
			background = inBackground(func() error { return must(client.Lock(ctx, "own")).Release() })
			return nil
		}), nil)
		is(t, <-background, nil)

		runs, err := retry(ctx, func(ctx context.Context, _ int) error {
			return client.Do(ctx, func(ctx context.Context) error {
				is(t, assent.FromContext(ctx).Lock(ctx, "own"), nil)
				return second(client.Lock(ctx, "own"))
			})
		}, assent.Attempts(2))
		is(t, err, assent.ErrLocked)
		equal(t, strings.Contains(err.Error(), "Tx.Lock"), true)
		equal(t, runs, 1)
	})
}

func TestLockAfterATracerHasReplacedTheLabels(t *testing.T) {
	withLockClients(t, func(t *testing.T, client *assent.Client) {
		is(t, client.Transact(ctx, func(*assent.Tx) (err error) {
			pprof.Do(ctx, pprof.Labels("span", "1"), func(ctx context.Context) { err = passLock(ctx, client, "traced") })
			return err
		}), nil)
	})
}
