package assenttest

import (
	"context"

	"assent"
	"assent/internal/seam"
)

// The real client prepares a writing branch unless it is the only one, and PREPARE TRANSACTION refuses some work. The
// server may have no slot for a prepared transaction, so this file looks for that work itself.

const sqlstateNotSupported = "0A000"

// findObstacle returns what PREPARE would refuse, or NULL. It infers a notification from the program's SQL, or from a
// trigger that mentions NOTIFY and may have fired, because no query shows a pending one.
const findObstacle = `SELECT CASE
WHEN current_setting('assent.notified', true) = 'on' THEN 'has executed LISTEN or NOTIFY'
WHEN EXISTS (SELECT FROM pg_locks l JOIN pg_trigger g ON g.tgrelid = l.relation JOIN pg_proc p ON p.oid = g.tgfoid
	WHERE l.pid = pg_backend_pid() AND l.mode = 'RowExclusiveLock' AND g.tgenabled IN ('O', 'A')
	AND p.prosrc ~* '[[:<:]](pg_)?notify[[:>:]]'
	AND (g.tgtype & 4 > 0 AND pg_stat_get_xact_tuples_inserted(l.relation) > 0
		OR g.tgtype & 8 > 0 AND pg_stat_get_xact_tuples_deleted(l.relation) > 0
		OR g.tgtype & 16 > 0 AND pg_stat_get_xact_tuples_updated(l.relation) > 0)) THEN 'has a trigger with NOTIFY'
WHEN pg_my_temp_schema() <> 0 AND EXISTS (SELECT` + fromOwnLocks + `
	(classid = 'pg_namespace'::regclass AND objid = pg_my_temp_schema()
		OR relation IN (SELECT oid FROM pg_class WHERE relnamespace = pg_my_temp_schema())))
	THEN 'has operated on temporary objects'
WHEN EXISTS (SELECT FROM pg_cursors WHERE is_holdable AND creation_time >= now()) THEN 'has created a cursor WITH HOLD'
END`

type obstacle string

func (o obstacle) Error() string {
	return "the real client cannot PREPARE a transaction that " + string(o) + "; do that in a separate transaction"
}

func (obstacle) SQLState() string { return sqlstateNotSupported }

// NoteNotify uses a setting, because a return to a savepoint undoes that like the notification.
func (t *txn) NoteNotify(ctx context.Context, link seam.Link) error {
	return link.Run(ctx, "SET LOCAL assent.notified = on", true).Err
}

// isTwoPhase reports whether the real client would prepare the voters.
func (t *txn) isTwoPhase() bool {
	voters := len(t.commands) + t.exports
	for _, b := range t.branches {
		if b.isVoter {
			voters++
		}
	}
	return voters > 1 || t.joined != nil || t.isLogged.Load()
}

func (t *txn) checkObstacles() error {
	if !t.isTwoPhase() {
		return nil
	}
	for _, b := range t.branches {
		if !b.isPostgreSQL || !b.isVoter {
			continue
		}
		found, err := b.readLast(context.Background(), findObstacle)
		if found != "" {
			err = obstacle(found)
		}
		if err != nil {
			return t.blame(assent.ErrRolledBack, b, "rolled back", err)
		}
	}
	return nil
}
