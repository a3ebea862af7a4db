package sqllink

import (
	"context"
	"database/sql"

	"assent/internal/seam"
)

// PresetIsolation sets the level on MariaDB and MySQL. Call it before the begin, after which they refuse a level.
func (l *Link) PresetIsolation(ctx context.Context, level sql.IsolationLevel) error {
	if level == sql.LevelDefault {
		return nil
	}
	if session, err := l.Describe(ctx); err != nil || session.Kind != seam.MySQL {
		return err
	}
	l.hasLevel = true
	return l.Run(ctx, "SET TRANSACTION ISOLATION LEVEL "+level.String(), true).Err
}

// NoteBegin reports that the branch has begun, so the preset level no longer waits for the session's next transaction.
func (l *Link) NoteBegin() { l.hasLevel = false }
