package tests

import (
	"context"
	"errors"
	"testing"

	"assent"
)

func TestRetryLooksIntoJoinedErrors(t *testing.T) {
	s := newScene(t, "pgx")
	runs, err := retry(ctx, func(ctx context.Context, _ int) error {
		return s.transfer(ctx, func(tx *assent.Tx, conn *assent.Conn) error {
			cause := s.bank.failTemporarily(tx, conn)
			return errors.Join(errUser, second(conn.ExecContext(ctx, debit)), errors.Join(cause))
		})
	}, assent.Attempts(2))
	equal(t, as[*assent.Error](t, err).SQLState, "40001")
	equal(t, runs, 2)
}
