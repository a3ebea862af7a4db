package tests

import (
	"context"
	"fmt"
	"testing"

	"assent"
	"assent/assenttest"
)

// retry returns the number of runs too. work gets the number of this one.
func retry(ctx context.Context, work func(ctx context.Context, run int) error, options ...assent.RetryOption) (runs int, err error) {
	err = assent.Retry(ctx, func(ctx context.Context) error { runs++; return work(ctx, runs) }, options...)
	return runs, err
}

func (b bank) failTemporarily(_ *assent.Tx, conn *assent.Conn) error {
	return second(conn.ExecContext(ctx, b.choose("DO $$ BEGIN RAISE serialization_failure; END $$",
		"SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213")))
}

func TestRetryRepeatsADriversTemporaryError(t *testing.T) {
	withDrivers(t, func(t *testing.T, s scene) {
		runs, err := retry(ctx, func(ctx context.Context, run int) error {
			if run < 3 {
				return fmt.Errorf("wrapped: %w", s.transfer(ctx, s.bank.failTemporarily))
			}
			return s.transfer(ctx, nothing)
		})
		is(t, err, nil)
		equal(t, runs, 3)
		s.expectTransfers(1)
	})
}

func TestRetryCountsRuns(t *testing.T) {
	s := newScene(t, "pgx")
	fail := func(ctx context.Context) error { return s.transfer(ctx, s.bank.failTemporarily) }
	for name, c := range map[string]struct {
		work func(ctx context.Context) error
		runs int
	}{
		"temporary": {fail, 2},
		"permanent": {func(ctx context.Context) error {
			return s.transfer(ctx, func(_ *assent.Tx, c *assent.Conn) error { return second(c.ExecContext(ctx, failing)) })
		}, 1},
		"outside of a transaction": {func(context.Context) error {
			return second(s.bank.db.Exec("DO $$ BEGIN RAISE serialization_failure; END $$"))
		}, 1},
		"another error is returned": {func(ctx context.Context) error { _ = fail(ctx); return errUser }, 1},
		"another context":           {func(context.Context) error { return fail(ctx) }, 1},
		"after a commit": {func(ctx context.Context) error {
			is(t, s.transfer(ctx, nothing), nil)
			return fail(ctx)
		}, 1},
		"after a commit in an inner Retry": {func(ctx context.Context) error {
			is(t, assent.Retry(ctx, func(ctx context.Context) error { return s.transfer(ctx, nothing) }), nil)
			return fail(ctx)
		}, 1},
		"after an unknown outcome": {func(ctx context.Context) error {
			fake := assenttest.New(t)
			fake.FailNextCommit(assenttest.InDoubtAborted)
			is(t, fake.Client.Transact(ctx, func(*assent.Tx) error { return nil }), assent.ErrInDoubt)
			return fail(ctx)
		}, 1},
		"an inner Retry has given up": {func(ctx context.Context) error { return assent.Retry(ctx, fail, assent.Attempts(2)) }, 1},
		"a lock is taken": {func(ctx context.Context) error {
			defer must(s.client.Lock(ctx, "retried")).Release()
			return second(s.client.Lock(ctx, "retried", assent.MaxWait(0)))
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			runs, err := retry(ctx, func(ctx context.Context, _ int) error { return c.work(ctx) }, assent.Attempts(2))
			equal(t, err != nil, true)
			equal(t, runs, c.runs)
		})
	}
	s.expectTransfers(2)
	is(t, assent.Retry(ctx, fail, assent.Attempts(0)), assent.ErrInvalid)
}

func TestRetryEndsWithItsContext(t *testing.T) {
	s := newScene(t, "pgx")
	short, cancel := context.WithCancel(ctx)
	runs, err := retry(short, func(ctx context.Context, _ int) error {
		defer cancel()
		return s.transfer(ctx, s.bank.failTemporarily)
	})
	is(t, err, context.Canceled, assent.ErrRolledBack)
	equal(t, runs, 1)
}

func TestRetryDoesNotRepeatBesideAnOpenTransaction(t *testing.T) {
	s := newScene(t, "pgx")
	begun, finish := make(chan bool), make(chan bool)
	var open <-chan error
	runs, err := retry(ctx, func(ctx context.Context, _ int) error {
		open = inBackground(func() error {
			return s.client.Transact(ctx, func(*assent.Tx) error { begun <- true; <-finish; return nil })
		})
		<-begun
		return s.transfer(ctx, s.bank.failTemporarily)
	})
	close(finish)
	is(t, <-open, nil)
	is(t, err, assent.ErrRolledBack)
	equal(t, runs, 1)
}

func TestRetryRefusesALateTransactionOfAnEarlierRun(t *testing.T) {
	s := newScene(t, "pgx")
	var first context.Context
	is(t, second(retry(ctx, func(ctx context.Context, run int) error {
		if run == 1 {
			first = ctx
			return s.transfer(ctx, s.bank.failTemporarily)
		}
		return s.transfer(ctx, nothing)
	})), nil)
	is(t, s.transfer(first, nothing), assent.ErrInvalid)
	s.expectTransfers(1)
}
