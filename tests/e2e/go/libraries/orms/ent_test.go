package orms

import (
	"context"
	"strings"
	"testing"

	"assent"
	"assent/libraries/internal/stage"
	"assent/libraries/orms/ent"
)

func TestEntCommitHooks(t *testing.T) {
	s, announced := newScene(t, library{"ent", openEnt}, "bank_a"), 0
	announce := func(next ent.Committer) ent.Committer { // as in ent's manual
		return ent.CommitFunc(func(ctx context.Context, tx *ent.Tx) error {
			err := next.Commit(ctx, tx)
			if err == nil {
				announced++
			}
			return err
		})
	}
	insert := func(ctx context.Context, id int, hooks ...ent.CommitHook) error {
		tx := must(s.db.(entStore).db.Tx(ctx))
		for _, hook := range hooks {
			tx.OnCommit(hook)
		}
		return finish(tx, func() error { return tx.Account.Create().SetID(id).SetBalance(0).Exec(ctx) })
	}
	ignoreRefusal := func(remedy string) func(context.Context) error {
		return func(ctx context.Context) error {
			err := insert(ctx, 104, announce, announce)
			s.is(err, assent.ErrRefused)
			s.equal(err != nil && strings.Contains(err.Error(), "ent_test.go:") && strings.Contains(err.Error(), remedy), true)
			return nil
		}
	}
	s.is(insert(background, 101, announce), nil)
	s.is(s.do(func(ctx context.Context) error {
		s.is(insert(assent.Outside(ctx), 102, announce), nil)
		return insert(ctx, 103)
	}), nil)

	s.is(s.do(ignoreRefusal("AfterCommit")), assent.ErrRolledBack)
	service := stage.NewClient(t)
	s.is(s.do(func(ctx context.Context) error {
		return assent.FromContext(ctx).Call("bank", func(callContext string) (string, error) {
			return service.Join(background, callContext, ignoreRefusal("as a job"))
		})
	}), assent.ErrRolledBack)
	s.equal(announced, 2)
	s.expect(1, 101, 102, 103)
}
