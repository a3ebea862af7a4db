package orms

import (
	"context"
	"fmt"
	"log"
	"strings"
	"testing"

	"assent"
	"assent/libraries/internal/stage"
	"assent/libraries/orms/ent"
)

// The hooks are those of ent's manual, which check the commit's error.
func TestEntCommitHooks(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	s := newScene(t, library{"ent", openEnt}, "bank_a")
	plain := func(next ent.Committer) ent.Committer {
		return ent.CommitFunc(func(ctx context.Context, tx *ent.Tx) error {
			if err := next.Commit(ctx, tx); err != nil {
				return fmt.Errorf("cannot save: %w", err)
			}
			return nil
		})
	}
	deferring := func(next ent.Committer) ent.Committer {
		return ent.CommitFunc(func(ctx context.Context, tx *ent.Tx) error {
			defer t.Log("saved")
			return next.Commit(ctx, tx)
		})
	}
	insert := func(id int, hooks ...ent.CommitHook) func(context.Context) error {
		return func(ctx context.Context) error {
			tx := must(s.db.(entStore).db.Tx(ctx))
			for _, hook := range hooks {
				tx.OnCommit(hook)
			}
			return finish(tx, func() error { return tx.Account.Create().SetID(id).SetBalance(0).Exec(ctx) })
		}
	}
	expectWarnings := func(n int, remedy string) {
		s.Helper()
		s.equal([2]int{strings.Count(logged.String(), "ent_test.go:"), strings.Count(logged.String(), remedy)}, [2]int{n, n})
		logged.Reset()
	}
	s.is(insert(101, plain)(background), nil)
	s.is(s.do(insert(102)), nil)
	expectWarnings(0, "\n")

	s.is(s.do(insert(103, plain)), nil)
	s.is(s.do(insert(104, plain)), nil)
	expectWarnings(1, "AfterCommit")

	service := stage.NewClient(t)
	s.is(s.do(func(ctx context.Context) error {
		return assent.FromContext(ctx).Call("bank", func(callContext string) (string, error) {
			return service.Join(background, callContext, insert(105, deferring, plain))
		})
	}), nil)
	expectWarnings(1, "as a job")
	s.expect(4, 101, 102, 103, 104, 105)
}
