package assenttest

import (
	"context"
	"errors"
	"strconv"

	"assent/internal/seam"
)

var (
	errEnded     = errors.New("the program has ended the connection's own transaction; leave COMMIT and ROLLBACK to Transact")
	errHidden    = errors.New("the server refused a procedure's ROLLBACK, COMMIT or BEGIN, and a handler hid that; use a savepoint")
	errCommitted = errors.New("the program has committed the connection's own transaction; leave that to Transact")
)

// A branch is an ordinary transaction on PostgreSQL. On MariaDB and MySQL it uses XA without a prepare, so that the
// server refuses the same statements as with the real client.
type branch struct {
	resource     string
	link         seam.Link
	mark         string // names the transaction, and disappears with it
	isPostgreSQL bool
	began        string // PostgreSQL: startTime
	isVoter      bool   // it has written, or has locked rows on PostgreSQL; known after the vote
	writes       string // the result of readWrites at the begin
	ends         int    // the result of countEnds at the begin
	rank         rank
}

const (
	fromOwnLocks = " FROM pg_locks WHERE pid = pg_backend_pid() AND "
	startTime    = "(extract(epoch FROM now()) * 1000000)::bigint::text"
)

// Branches commit in this order.
type rank int

const (
	writers rank = iota
	marked       // by Tx.CommitLast
	readers
)

func (b *branch) run(ctx context.Context, forPostgreSQL, forXA string) error {
	if b.isPostgreSQL {
		return b.link.Run(ctx, forPostgreSQL, true).Err
	}
	return b.link.Run(ctx, forXA, true).Err
}

func (b *branch) begin(ctx context.Context, isReadOnly bool) error {
	session, err := b.link.Describe(ctx)
	if err != nil {
		return err
	}
	b.isPostgreSQL = session.Kind == seam.PostgreSQL
	const setReadOnly = "SET TRANSACTION READ ONLY"
	if isReadOnly && !b.isPostgreSQL {
		if err := b.link.Run(ctx, setReadOnly, true).Err; err != nil {
			return err
		}
	}
	const refuseWork = "SELECT current_setting('the connection was left in a transaction')" +
		" WHERE pg_current_xact_id_if_assigned() IS NOT NULL"
	// The session's mark outlasts the local one only after a COMMIT. The start time also identifies the transaction after
	// a RESET ALL. Read it in the one before, which shares it, because a query would fix the isolation level.
	err = b.run(ctx, "BEGIN; "+refuseWork+"; SELECT set_config('assent.began', "+startTime+", false); COMMIT AND CHAIN;"+
		" SET assent.testing = '"+b.mark+" committed'; SET LOCAL assent.testing = '"+b.mark+"'", "XA START '"+b.mark+"'")
	if err == nil && b.isPostgreSQL && isReadOnly {
		err = b.link.Run(ctx, setReadOnly, true).Err
	}
	if err == nil && b.isPostgreSQL {
		b.began, err = b.readLast(ctx, "SHOW assent.began")
	}
	if err == nil {
		b.ends, err = b.countEnds(ctx)
	}
	if err == nil && !b.isPostgreSQL {
		b.writes, err = b.readWrites(ctx)
	}
	return err
}

// readWrites returns a text that changes when the branch first writes.
func (b *branch) readWrites(ctx context.Context) (string, error) {
	queries := []string{"SELECT pg_current_xact_id_if_assigned()::text" + fromOwnLocks + "mode = 'RowExclusiveLock'"}
	if !b.isPostgreSQL {
		queries = sumCounters("'Handler_write', 'Handler_update', 'Handler_delete'")
	}
	return b.readLast(ctx, queries...)
}

// countEnds returns how many ROLLBACK and COMMIT a session of MariaDB or MySQL has seen, also refused ones.
func (b *branch) countEnds(ctx context.Context) (int, error) {
	if b.isPostgreSQL {
		return 0, nil
	}
	count, err := b.readLast(ctx, sumCounters("'Com_rollback', 'Com_commit'")...)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(count)
}

// sumCounters returns the queries for a sum of the session's counters. Only SHOW has them in both MariaDB and MySQL.
func sumCounters(names string) []string {
	return []string{"SELECT @assent_sum := 0", "SHOW SESSION STATUS WHERE IF(Variable_name IN (" + names +
		"), @assent_sum := @assent_sum + Value, 0) < 0", "SELECT CAST(@assent_sum AS SIGNED)"}
}

func (b *branch) readLast(ctx context.Context, queries ...string) (string, error) {
	var reply seam.Reply
	for i := 0; i < len(queries) && reply.Err == nil; i++ {
		reply = b.link.Run(ctx, queries[i], false)
	}
	return reply.Value.String, reply.Err
}

func (b *branch) checkMark() error {
	if !b.isPostgreSQL {
		return nil
	}
	reply := b.link.Run(context.Background(), "SELECT CASE WHEN "+startTime+" = '"+b.began+"' THEN '"+b.mark+
		"' ELSE current_setting('assent.testing', true) END", false)
	if reply.Value.String == b.mark+" committed" {
		return errCommitted
	}
	if reply.Err == nil && reply.Value.String != b.mark {
		return errEnded
	}
	return reply.Err
}

// vote finds what would make the commit fail, while no other branch has committed yet.
func (b *branch) vote(isWriter bool) error {
	if err := b.checkMark(); err != nil {
		return err
	}
	writes, err := b.readWrites(context.Background())
	if err != nil {
		return err
	}
	if b.isVoter = writes != b.writes; !b.isVoter && !isWriter {
		b.rank = readers
	}
	if b.isPostgreSQL && !b.isVoter {
		xid, err := b.readLast(context.Background(), "SELECT pg_current_xact_id_if_assigned()::text")
		if b.isVoter = xid != ""; err != nil {
			return err
		}
	}
	if ends, err := b.countEnds(context.Background()); err != nil {
		return err
	} else if ends != b.ends {
		return errHidden
	}
	return b.run(context.Background(), "SET CONSTRAINTS ALL IMMEDIATE", "XA END '"+b.mark+"'")
}

// commit runs once. After a failure the connection is in no transaction, or is broken.
func (b *branch) commit() error {
	err := b.run(context.Background(), "COMMIT", "XA COMMIT '"+b.mark+"' ONE PHASE")
	b.link.Release(err != nil)
	b.link = nil
	return err
}

// end rolls back and releases the connection, unless commit has had it. It returns the result of checkMark.
func (b *branch) end() error {
	if b.link == nil {
		return nil
	}
	err := b.checkMark()
	if !b.isPostgreSQL {
		b.link.Run(context.Background(), "XA END '"+b.mark+"'", true) // It fails harmlessly after a vote.
	}
	b.link.Release(b.run(context.Background(), "ROLLBACK", "XA ROLLBACK '"+b.mark+"'") != nil)
	return err
}
