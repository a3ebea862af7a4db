package orms

import (
	"context"
	"strings"
	"testing"

	"assent"
	"assent/libraries/internal/stage"
	"assent/libraries/orms/ent"
)

// A commitHook is the body of an ent.CommitHook. notify stands for an effect that no rollback takes back.
type commitHook func(ctx context.Context, tx *ent.Tx, next ent.Committer, notify func()) error

func notifyAfter(ctx context.Context, tx *ent.Tx, next ent.Committer, notify func()) error {
	if err := next.Commit(ctx, tx); err != nil {
		return err
	}
	notify()
	return nil
}

func writeBefore(ctx context.Context, tx *ent.Tx, next ent.Committer, _ func()) error {
	if err := tx.Account.UpdateOneID(1).AddBalance(1).Exec(ctx); err != nil {
		return err
	}
	return next.Commit(ctx, tx)
}

func notifyThroughAssent(ctx context.Context, tx *ent.Tx, next ent.Committer, notify func()) error {
	if err := assent.FromContext(ctx).AfterCommit(func(context.Context) { notify() }); err != nil {
		return err
	}
	return next.Commit(ctx, tx)
}

func TestEntCommitHooks(t *testing.T) {
	for name, resource := range map[string]string{"postgresql": "bank_a", "mysql": "bank_m"} {
		t.Run(name, func(t *testing.T) {
			s, notices := newScene(t, library{"ent", openEnt}, resource), 0
			insert := func(id int, hooks ...commitHook) func(context.Context) error {
				return func(ctx context.Context) error {
					tx := must(s.db.(entStore).db.Tx(ctx))
					for _, hook := range hooks {
						tx.OnCommit(func(next ent.Committer) ent.Committer {
							return ent.CommitFunc(func(ctx context.Context, tx *ent.Tx) error {
								return hook(ctx, tx, next, func() { notices++ })
							})
						})
					}
					return finish(tx, func() error { return tx.Account.Create().SetID(id).SetBalance(0).Exec(ctx) })
				}
			}
			isRefused := func(err error, remedy string) {
				s.Helper()
				s.is(err, assent.ErrRefused)
				s.equal(err != nil && strings.Contains(err.Error(), "ent_test.go:") && strings.Contains(err.Error(), remedy), true)
			}
			for _, hooks := range [][]commitHook{{notifyAfter}, {writeBefore, notifyAfter}, {notifyAfter, writeBefore}} {
				isRefused(s.do(func(ctx context.Context) error { _ = insert(101, hooks...)(ctx); return nil }), "AfterCommit")
			}
			service := stage.NewClient(t)
			s.is(s.do(func(ctx context.Context) error {
				return assent.FromContext(ctx).Call("bank", func(callContext string) (string, error) {
					vote, err := service.Join(background, callContext, insert(102, notifyAfter))
					isRefused(err, "job")
					return vote, nil
				})
			}), assent.ErrRolledBack)
			s.equal(notices, 0)

			s.is(s.do(insert(103, writeBefore, notifyThroughAssent)), nil)
			s.is(insert(104, notifyAfter)(background), nil)
			s.equal(notices, 2)
			s.expect(1, 103, 104)
		})
	}
}
