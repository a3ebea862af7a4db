//go:build !pgx4

package tests

import (
	"context"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"assent"
	"assent/assentpgx"
	"assent/internal/drivers/patches"
)

type rewriter string

func (r rewriter) RewriteQuery(context.Context, *pgx.Conn, string, []any) (string, []any, error) {
	return string(r), nil, nil
}

// The status does not show this end, so the branch needs its marker.
func TestPgxRewriterCannotHideAnEnd(t *testing.T) {
	s, hidden := newPgxScene(t), rewriter("ROLLBACK AND CHAIN")
	db := assent.Open("bank_a", s.bank.db)
	batch := &pgx.Batch{}
	batch.Queue(selected, hidden)
	for _, end := range []func(pgxDBTX) error{
		func(db pgxDBTX) error { return second(db.Exec(ctx, selected, hidden)) },
		func(db pgxDBTX) error { return db.SendBatch(ctx, batch).Close() },
	} {
		is(t, s.transfer(end), assent.ErrHazard)
	}
	is(t, s.client.Do(ctx, func(ctx context.Context) error {
		must(db.ExecContext(ctx, debit))
		return second(db.ExecContext(ctx, selected, hidden))
	}), assent.ErrHazard)
	s.expectTransfers(0)
	equal(t, patches.MayRewrite([]any{pgx.QueryExecModeExec, pgx.NamedArgs{}, pgx.StrictNamedArgs{}, nil, 1}), false)
}

func TestPgxChoiceByNamedArguments(t *testing.T) {
	const choose = "SELECT set_config(@Name::text, @tenant, @is_local)"
	s, args, batch := newPgxScene(t), pgx.NamedArgs{"Name": "app.tenant", "tenant": "red", "is_local": true}, &pgx.Batch{}
	batch.Queue(choose, args)
	s.expectLocalTenant(t, func(db pgxDBTX) error { return second(db.Exec(ctx, choose, args)) })
	s.expectLocalTenant(t, func(db pgxDBTX) error { return db.SendBatch(ctx, batch).Close() })
}

func TestPgxErrorHookMissesTheReadersCheck(t *testing.T) {
	s, config := newScene(t, "pgx"), must(pgxpool.ParseConfig(os.Getenv("STAGE_BANK_A")+" sslmode=disable pool_max_conns=1"))
	var codes string
	config.ConnConfig.OnPgError = func(_ *pgconn.PgConn, e *pgconn.PgError) bool { codes += e.Code; return true }
	pool := must(pgxpool.NewWithConfig(ctx, config))
	defer pool.Close()
	for _, text := range []string{selected, selected, selected, "WITH w AS (" + debit + ") SELECT 1", failing} {
		err := s.client.Transact(ctx, func(tx *assent.Tx) error {
			return second(must(assentpgx.Connect(ctx, tx, "bank_a", pool)).Exec(ctx, text))
		})
		equal(t, err != nil, text == failing)
	}
	equal(t, codes, "23505")
	equal(t, s.bank.ask("SELECT balance FROM accounts WHERE id = 1"), 990)
}

func TestPgxPrepareConnRunsForEachBorrower(t *testing.T) {
	config := must(pgxpool.ParseConfig(os.Getenv("STAGE_BANK_B") + " sslmode=disable"))
	config.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) { return true, chooseContextsTenant(ctx, conn) }
	borrowFromPool(t, "bank_b", must(pgxpool.NewWithConfig(ctx, config))).expectTenants(t, "abc", false, "abc")
}

// Assent cannot see a driver's hook under database/sql, so this uses the remedy from docs/guide/go.md.
func TestPgxResetSessionRunsOnceUnseen(t *testing.T) {
	db := assent.Open("bank_a", stdlib.OpenDB(*must(pgx.ParseConfig(os.Getenv("STAGE_BANK_A") + " sslmode=disable")),
		stdlib.OptionAfterConnect(chooseContextsTenant), stdlib.OptionResetSession(chooseContextsTenant)))
	defer db.Close()
	var borrow borrower = func(ctx context.Context, query string) string { return scan[string](db.QueryRowContext(ctx, query)) }
	equal(t, borrow.visit(ctx, "ab", false), "ab")
	borrow.expectTenants(t, "cd", false, "cc")
	borrow.expectTenants(t, "ef", true, "ef")
}
