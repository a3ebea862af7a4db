package assent

import (
	"context"
	"database/sql"
	"fmt"
	"runtime"

	"assent/internal/drivers/patches"
	"assent/internal/seam"
)

// A nestedTx is a handle's sql.Tx inside a transaction. The gate plans the statements for its savepoint.
type nestedTx struct {
	front frontConn // its owner is this one
	ctx   context.Context
}

func beginNested(ctx context.Context, front frontConn, options sql.TxOptions) (*nestedTx, error) {
	t, resource := front.turnstile.tx, front.turnstile.resource
	if options.ReadOnly && !t.isReadOnly {
		return nil, t.reject(resource, invalid("%s: an sql.Tx inside a transaction is a savepoint, which cannot be "+
			"read-only; leave the option out, pass assent.ReadOnly to Do, or begin it with assent.Outside(ctx)", resource))
	}
	if options.Isolation > t.isolation {
		return nil, t.reject(resource, invalid("%s: an sql.Tx inside a transaction is a savepoint, which cannot have "+
			"the isolation level %v; pass that level to Do with assent.Isolation", resource, options.Isolation))
	}
	// Lock the reads at PostgreSQL's REPEATABLE READ too, because a real transaction at that level would refuse to
	// update a row that another sql.Tx has changed since the read.
	locksReads := options.Isolation == sql.LevelSerializable ||
		options.Isolation == sql.LevelRepeatableRead && front.turnstile.kind == seam.PostgreSQL
	var begin string
	front.owner, begin = t.gate.PlanNested(resource, locksReads)
	err := front.passage(begin, nil).Do(ctx, func(ctx context.Context) error { return front.link.Run(ctx, begin, true).Err })
	if err != nil {
		return nil, err
	}
	return &nestedTx{front, ctx}, nil
}

// send executes a savepoint's statement, unless the text is empty. It runs inside the turnstile.
func (n *nestedTx) send(ctx context.Context, text string) error {
	if text == "" {
		return nil
	}
	s := n.front.passage(text, nil)
	_, err := s.run(ctx, s.read(ctx), func(ctx context.Context) (func() error, error) {
		return nil, n.front.link.Run(ctx, text, true).Err
	})
	return err
}

func (n *nestedTx) Commit() error {
	if hook, ok := patches.FindEntHook(); ok {
		return n.end(func(context.Context) error { return n.refuseHook(hook) })
	}
	return n.end(n.release)
}

// refuseHook returns the error for an OnCommit hook of ent, which would take the savepoint's release for the commit.
func (n *nestedTx) refuseHook(hook runtime.Frame) error {
	remedy := "pass what must follow the commit to assent.FromContext(ctx).AfterCommit"
	if n.front.turnstile.tx.join != nil {
		remedy = "queue what must follow the commit as a job in the transaction, or do it in the caller"
	}
	return &Error{Code: ErrRefused, Message: fmt.Sprintf("ent's OnCommit hook at %s:%d would go on while the transaction "+
		"can still roll back; %s, and call the rest before Commit", hook.File, hook.Line, remedy)}
}

func (n *nestedTx) Rollback() error {
	g := n.front.turnstile
	// Forbid the commit if the context has ended, because database/sql then rolls back by itself and reports nothing.
	g.tx.gate.ForbidCommit(g.resource, n.ctx.Err())
	return n.end(func(ctx context.Context) error {
		text, err := g.tx.gate.PlanRollback(n.front.owner)
		if err == nil {
			err = n.send(ctx, text)
		}
		if err != nil {
			return err
		}
		return n.release(ctx)
	})
}

func (n *nestedTx) release(ctx context.Context) error {
	return n.send(ctx, n.front.turnstile.tx.gate.PlanRelease(n.front.owner))
}

func (n *nestedTx) end(call func(context.Context) error) error {
	g := n.front.turnstile
	err := g.Do(g.tx.ctx, call)
	g.tx.gate.NoteNestedEnd(n.front.owner, err)
	return hideBadConn(err)
}
