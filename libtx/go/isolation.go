package assent

import (
	"context"
	"database/sql"

	"assent/internal/rules"
	"assent/internal/seam"
)

// Isolation sets the isolation level on each of the transaction's connections. It holds within each database, not
// across them. Tx.Exec keeps the level of the agent's session.
func Isolation(level sql.IsolationLevel) TxOption {
	return TxOption{func(t *Tx) { t.isolation = level }}
}

// ReadOnly makes the databases refuse writes on the transaction's connections, which saves work at the commit. It does
// not apply to Tx.Exec, jobs or services.
func ReadOnly() TxOption {
	return TxOption{func(t *Tx) { t.isReadOnly = true }}
}

func (t *Tx) modes() seam.Modes { return seam.Modes{Isolation: t.isolation, IsReadOnly: t.isReadOnly} }

func checkIsolation(level sql.IsolationLevel) error {
	switch level {
	case sql.LevelDefault, sql.LevelReadUncommitted, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable:
		return nil
	}
	return invalid("the databases lack the isolation level %v; pass sql.LevelReadUncommitted, LevelReadCommitted, "+
		"LevelRepeatableRead or LevelSerializable", level)
}

// begin sends the BEGIN of an announced branch at its first use, so that an unused branch costs no request. It awaits
// the answer, because a statement after a failed BEGIN would commit alone. It adds nothing to the text, because Pgpool-II
// would keep a script from its standby.
func (g *turnstile) begin(ctx context.Context) error {
	if g.wire == nil || g.hasBegun {
		return nil
	}
	err := g.link.Run(ctx, "BEGIN"+g.tx.modes().String(), true).Err
	if g.hasBegun = err == nil; g.hasBegun {
		return nil
	}
	g.link.Discard()
	if found, isServers := rules.FindServerError(err); isServers && !found.IsTemporary() && g.tx.isolation != sql.LevelDefault {
		err = g.explainIsolation(err)
	}
	// Forbid the commit here, because the server has no failed transaction that would refuse it.
	g.tx.gate.ForbidCommit(g.resource, g.noteError(ctx, err))
	return err
}

// setIsolation sets the isolation level after the backend's begin. MariaDB and MySQL have got it before.
func (g *turnstile) setIsolation(ctx context.Context) error {
	if g.tx.isolation == sql.LevelDefault || g.wire != nil {
		return nil
	}
	var err error
	if g.kind == seam.MySQL {
		g.front.link.NoteBegin()
	} else {
		err = g.link.Run(ctx, "SET TRANSACTION ISOLATION LEVEL "+g.tx.isolation.String(), true).Err
	}
	if err != nil {
		return g.explainIsolation(err)
	}
	return nil
}

func (g *turnstile) explainIsolation(err error) error {
	found, _ := rules.FindServerError(err)
	return &Error{Code: ErrStatement, Resource: g.resource, Retryable: found.IsTemporary() || rules.IsLoss(err), Err: err,
		Message: g.resource + ": cannot set the isolation level"}
}
