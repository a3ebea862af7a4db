package assenttest

import (
	"context"
	"errors"

	"assent/internal/seam"
)

var errEnded = errors.New("the program has ended the connection's own transaction; leave COMMIT and ROLLBACK to Transact")

// A branch is an ordinary transaction on PostgreSQL. On MariaDB and MySQL it uses XA without a prepare, so that the
// server refuses the same statements as with the real client.
type branch struct {
	resource     string
	link         seam.Link
	mark         string // names the transaction, and disappears with it
	isPostgreSQL bool
}

func (b *branch) run(ctx context.Context, forPostgreSQL, forXA string) error {
	if b.isPostgreSQL {
		return b.link.Run(ctx, forPostgreSQL, true).Err
	}
	return b.link.Run(ctx, forXA, true).Err
}

func (b *branch) begin(ctx context.Context) error {
	session, err := b.link.Describe(ctx)
	if err != nil {
		return err
	}
	b.isPostgreSQL = session.Kind == seam.PostgreSQL
	return b.run(ctx, "BEGIN; SET LOCAL assent.testing = '"+b.mark+"'", "XA START '"+b.mark+"'")
}

func (b *branch) checkMark() error {
	if !b.isPostgreSQL {
		return nil
	}
	reply := b.link.Run(context.Background(), "SELECT current_setting('assent.testing', true)", false)
	if reply.Err == nil && reply.Value.String != b.mark {
		return errEnded
	}
	return reply.Err
}

// vote finds what would make the commit fail, while no other branch has committed yet.
func (b *branch) vote() error {
	if err := b.checkMark(); err != nil {
		return err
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
