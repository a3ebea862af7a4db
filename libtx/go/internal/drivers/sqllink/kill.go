package sqllink

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"regexp"
	"time"
)

// This file kills a cancelled statement's session from another connection. go-sql-driver only closes the socket, and
// MariaDB and MySQL let the statement run on with the branch's locks. The server finds the session by its tag, a
// user-level lock with a random name, because behind a load balancer or after a restart its number can be another's.

const killTimeout = 10 * time.Second

var tagPattern = regexp.MustCompile(`^assent\.[0-9a-f]{32}$`)

// TagSession takes the session's tag and returns it, or "" if the server refuses. A session that has a tag keeps it, so
// that locks do not pile up.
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
		// Look it up again, because a proxy may send this to another server.
		_, _ = conn.ExecContext(ctx, "KILL "+holder)
	}
}
