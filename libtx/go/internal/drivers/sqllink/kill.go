package sqllink

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"regexp"
	"time"
)

// go-sql-driver cancels a statement by closing the socket. MariaDB and MySQL let it run on, with the branch's locks, so
// another connection must kill the session. Behind a load balancer or after a restart, the session's number can be a
// stranger's. Each session therefore holds a user-level lock with a random name, its tag, and the server looks that up.

const killTimeout = 10 * time.Second

var tagPattern = regexp.MustCompile(`^assent\.[0-9a-f]{32}$`)

// TagSession returns "" if the server refuses. A session that has a tag keeps it, so that locks do not pile up.
func (l *Link) TagSession(ctx context.Context) string {
	var random [16]byte
	if _, err := rand.Read(random[:]); err != nil {
		return ""
	}
	l.Run(ctx, fmt.Sprintf("SET @assent_tag = IFNULL(@assent_tag, 'assent.%x')", random), true)
	reply := l.Run(ctx, "SELECT IF(GET_LOCK(@assent_tag, 0), @assent_tag, NULL)", false)
	return tagPattern.FindString(reply.Value.String)
}

// KillSession ends the session with the tag, if the pool leads to its server. After a failure the session ends with
// its statement.
func (l *Link) KillSession(tag string) {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	conn, err := l.db.Conn(ctx)
	if err != nil {
		return
	}
	defer conn.Close()
	holder := "IS_USED_LOCK('" + tag + "')"
	var number sql.NullString
	if conn.QueryRowContext(ctx, "SELECT "+holder).Scan(&number) == nil && number.Valid {
		_, _ = conn.ExecContext(ctx, "KILL "+holder) // not the number: a proxy may route each statement anew
	}
}
