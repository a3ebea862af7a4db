package sqllink

import (
	"context"
	"database/sql"
	"strings"

	"assent/internal/seam"
)

const setSessionLevel = "SET SESSION TRANSACTION ISOLATION LEVEL "

// PresetIsolation precedes the begin, after which MariaDB and MySQL refuse a level. It changes the session's default,
// because libtx may begin twice, and a level for the next transaction would not last.
func (l *Link) PresetIsolation(ctx context.Context, level sql.IsolationLevel) error {
	if level == sql.LevelDefault {
		return nil
	}
	if session, err := l.Describe(ctx); err != nil || session.Kind != seam.MySQL {
		return err
	}
	var name, own string
	err := l.Conn.QueryRowContext(ctx, "SHOW SESSION VARIABLES WHERE Variable_name IN ('transaction_isolation', "+
		"'tx_isolation')").Scan(&name, &own)
	if own = strings.ReplaceAll(own, "-", " "); err != nil || strings.EqualFold(own, level.String()) {
		return err
	}
	l.ownLevel = own
	return l.Run(ctx, setSessionLevel+level.String(), true).Err
}

// RestoreIsolation follows the begin. It restores the session's default, which the branch ignores.
func (l *Link) RestoreIsolation(ctx context.Context) error {
	if l.ownLevel == "" {
		return nil
	}
	err := l.Run(ctx, setSessionLevel+l.ownLevel, true).Err
	if err == nil {
		l.ownLevel = ""
	}
	return err
}
