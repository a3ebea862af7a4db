package tests

import (
	"context"
	"testing"
)

// lib/pq finds a COPY behind a comment, which a tracer may add.
func TestHandleRepeatsACopyBehindAComment(t *testing.T) {
	s := newHandleScene(newScene(t, "pq"))
	defer s.bank.observer.Exec("DELETE FROM accounts WHERE id > 5000")
	is(t, s.do(ctx, func(ctx context.Context) error {
		for _, id := range []int{5001, 5002} {
			tx := must(s.db.BeginTx(ctx, nil))
			load := must(tx.Prepare("-- import\ncopy accounts (id, balance) from stdin"))
			must(load.Exec(id, 0))
			must(load.Exec())
			is(t, tx.Commit(), nil)
		}
		return nil
	}), nil)
	equal(t, s.bank.ask("SELECT count(*) FROM accounts WHERE id > 5000"), 2)
}
