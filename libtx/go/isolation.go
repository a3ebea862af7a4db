package assent

import (
	"context"
	"database/sql"
	"strings"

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

const setSessionLevel = "SET SESSION TRANSACTION ISOLATION LEVEL "

// presetIsolation precedes the begin, after which MariaDB and MySQL refuse a level. It changes the session's default,
// because libtx may begin twice, and a level for the next transaction would not last.
func (l *sqlLink) presetIsolation(ctx context.Context, level sql.IsolationLevel) error {
	if level == sql.LevelDefault {
		return nil
	}
	if session, err := l.Describe(ctx); err != nil || session.Kind != seam.MySQL {
		return err
	}
	var name, own string
	err := l.conn.QueryRowContext(ctx, "SHOW SESSION VARIABLES WHERE Variable_name IN ('transaction_isolation', "+
		"'tx_isolation')").Scan(&name, &own)
	if own = strings.ReplaceAll(own, "-", " "); err != nil || strings.EqualFold(own, level.String()) {
		return err
	}
	l.ownLevel = own
	return l.Run(ctx, setSessionLevel+level.String(), true).Err
}

// setIsolation follows the begin. On MariaDB and MySQL it restores the session's default, which the branch ignores.
func (g *gate) setIsolation(ctx context.Context) error {
	if g.tx.isolation == sql.LevelDefault {
		return nil
	}
	if g.kind != seam.MySQL {
		return g.setUp(ctx, "SET TRANSACTION ISOLATION LEVEL "+g.tx.isolation.String())
	}
	l := g.front.link
	if l.ownLevel == "" {
		return nil
	}
	err := g.setUp(ctx, setSessionLevel+l.ownLevel)
	if err == nil {
		l.ownLevel = ""
	}
	return err
}

func (g *gate) setUp(ctx context.Context, text string) error {
	if err := g.link.Run(ctx, text, true).Err; err != nil {
		return &Error{Code: ErrStatement, Resource: g.resource, Retryable: isLoss(err), Err: err,
			Message: g.resource + ": cannot set the isolation level"}
	}
	return nil
}
