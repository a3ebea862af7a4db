package assent

import (
	"context"
	"database/sql"
	"strconv"

	"assent/internal/rules"
)

// A nestedTx is a handle's sql.Tx inside a transaction: a savepoint. All of a branch's savepoints form one stack, but
// goroutines end theirs in any order. The history therefore records who owns each, and whose work has followed it.
type nestedTx struct {
	front frontConn
	ctx   context.Context
	name  string

	// These need Tx.mu.
	hasWork bool // it has sent more than plain reads
	isOver  bool
}

func beginNested(ctx context.Context, front frontConn, options sql.TxOptions) (*nestedTx, error) {
	t, resource := front.turnstile.tx, front.turnstile.resource
	if options.ReadOnly {
		return nil, t.reject(resource, invalid("%s: an sql.Tx inside a transaction is a savepoint, which cannot be "+
			"read-only; leave the option out, or begin it with assent.Outside(ctx)", resource))
	}
	if options.Isolation > t.isolation {
		return nil, t.reject(resource, invalid("%s: an sql.Tx inside a transaction is a savepoint, which cannot have "+
			"the isolation level %v; pass that level to Do with assent.Isolation", resource, options.Isolation))
	}
	n := &nestedTx{front: front, ctx: ctx}
	n.front.owner = n
	err := front.turnstile.Do(ctx, func(ctx context.Context) error {
		t.mu.Lock()
		t.history.nestedTxs++
		n.name = "assent_nested_" + strconv.Itoa(t.history.nestedTxs)
		t.mu.Unlock()
		if err := n.send(ctx, "SAVEPOINT "+n.name); err != nil {
			return err
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		r := t.history.of(resource)
		r.open = append(r.open, n)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return n, nil
}

// send runs inside the turnstile.
func (n *nestedTx) send(ctx context.Context, text string) error {
	_, err := n.front.passage(text).run(ctx, func(ctx context.Context) (func() error, error) {
		return nil, n.front.link.Run(ctx, text, true).Err
	})
	return err
}

func (n *nestedTx) Commit() error { return n.end(n.release) }

func (n *nestedTx) Rollback() error {
	g := n.front.turnstile
	if err := n.ctx.Err(); err != nil { // database/sql rolls back by itself then, and tells nobody.
		g.tx.forbidCommit(g.resource, err)
	}
	return n.end(func(ctx context.Context) error {
		g.tx.mu.Lock()
		mustSend, err := g.tx.history.planRollback(g.resource, n)
		g.tx.mu.Unlock()
		if mustSend {
			err = n.send(ctx, "ROLLBACK TO SAVEPOINT "+n.name)
		}
		if err != nil {
			return err
		}
		return n.release(ctx)
	})
}

func (n *nestedTx) release(ctx context.Context) error {
	g := n.front.turnstile
	g.tx.mu.Lock()
	name := g.tx.history.of(g.resource).planRelease(n)
	g.tx.mu.Unlock()
	if name == "" {
		return nil
	}
	return n.send(ctx, "RELEASE SAVEPOINT "+name)
}

// end forbids the commit if it fails, because programs ignore the result of Rollback.
func (n *nestedTx) end(call func(context.Context) error) error {
	g := n.front.turnstile
	t := g.tx
	err := g.Do(t.ctx, call)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.history.of(g.resource).close(n)
	if err != nil && t.veto.err == nil {
		t.veto = failure{g.resource, err}
		if _, isServers := rules.FindServerError(err); isServers && t.refusal.err != nil {
			t.veto = t.refusal
		}
	}
	return hideBadConn(err)
}

// noteWork notes a statement that a rollback must not undo, unless its owner asks for that. The owner may be nil.
func (r *resourceHistory) noteWork(owner *nestedTx) {
	if owner != nil {
		owner.hasWork = true
	}
	for i := range r.savepoints {
		if s := &r.savepoints[i]; s.owner != nil && s.owner != owner {
			s.isShared = true
		}
	}
}

// checkOwner returns an error if a ROLLBACK TO undoes the work of others. A savepoint that has no owner may enclose
// whole nested transactions.
func (r *resourceHistory) checkOwner(owner *nestedTx, target savepoint) error {
	isForeign := target.isShared || target.name != "" && target.owner != owner
	for _, n := range r.open {
		isForeign = isForeign || owner == nil && n.hasWork
	}
	if isForeign {
		return errOverlap(r.name)
	}
	return nil
}

func errOverlap(resource string) error {
	return &Error{Code: ErrRolledBack, Resource: resource, Message: "rolled back, because an sql.Tx on " + resource +
		" cannot roll back without undoing other work of the transaction; while it is open, send all writes through it"}
}

// planRollback reports whether ROLLBACK TO must be sent. Without work to undo, it spares the work of others.
func (h *history) planRollback(resource string, n *nestedTx) (mustSend bool, err error) {
	r := h.of(resource)
	i, own := r.find(n.name)
	switch {
	case i >= 0 && !own.isShared && (n.hasWork || r.isTop(i, n)):
		return true, nil
	case n.hasWork, i < 0 && (h.calls > 0 || len(h.hooks) > 0):
		return false, errOverlap(resource)
	}
	h.markUndone(resource, own)
	return false, h.dropHooks(resource, own)
}

// isTop reports whether nobody but n needs the savepoints from i on.
func (r *resourceHistory) isTop(i int, n *nestedTx) bool {
	for _, s := range r.savepoints[i:] {
		if s.owner != n && (s.owner == nil || !s.owner.isOver) {
			return false
		}
	}
	return true
}

// planRelease returns the savepoint to release, or "". RELEASE also removes all later ones, so a nested transaction
// that ends early leaves its savepoint to the one above it.
func (r *resourceHistory) planRelease(n *nestedTx) (name string) {
	i, _ := r.find(n.name)
	if i < 0 || !r.isTop(i, n) {
		return ""
	}
	for name = n.name; i > 0 && r.savepoints[i-1].owner != nil && r.savepoints[i-1].owner.isOver; i-- {
		if below := r.savepoints[i-1]; below.name == below.owner.name {
			name = below.name
		}
	}
	return name
}

func (r *resourceHistory) close(n *nestedTx) {
	n.isOver = true
	for i := range r.open {
		if r.open[i] == n {
			r.open = append(r.open[:i], r.open[i+1:]...)
			return
		}
	}
}

// checkNested returns an error if a commit would keep the work of an sql.Tx that the program has not committed.
func (h *history) checkNested() error {
	for _, r := range h.resources {
		if len(r.open) > 0 {
			return &Error{Code: ErrRolledBack, Resource: r.name, Message: "rolled back, because an sql.Tx on " + r.name +
				" is still open; commit it or roll it back before the function returns"}
		}
	}
	return nil
}
