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

func checkIsolation(level sql.IsolationLevel) error {
	switch level {
	case sql.LevelDefault, sql.LevelReadUncommitted, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable:
		return nil
	}
	return invalid("the databases lack the isolation level %v; pass sql.LevelReadUncommitted, LevelReadCommitted, "+
		"LevelRepeatableRead or LevelSerializable", level)
}

// setIsolation follows the begin.
func (g *turnstile) setIsolation(ctx context.Context) error {
	if g.tx.isolation == sql.LevelDefault {
		return nil
	}
	var err error
	if g.kind == seam.MySQL {
		err = g.front.link.RestoreIsolation(ctx)
	} else {
		err = g.link.Run(ctx, "SET TRANSACTION ISOLATION LEVEL "+g.tx.isolation.String(), true).Err
	}
	if err != nil {
		return &Error{Code: ErrStatement, Resource: g.resource, Retryable: rules.IsLoss(err), Err: err,
			Message: g.resource + ": cannot set the isolation level"}
	}
	return nil
}
