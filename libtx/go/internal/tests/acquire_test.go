package tests

// A pool's hooks that choose a tenant for each borrower, and the remedy in docs/guide/pitfalls.md.

import (
	"context"
	"log"
	"os"
	"strings"
	"testing"

	"assent"
	"assent/internal/anypgx"
)

type tenantKey struct{}

func chooseContextsTenant(ctx context.Context, conn *anypgx.RawConn) error {
	return second(conn.Exec(ctx, "SELECT set_config('app.tenant', $1, false)", ctx.Value(tenantKey{})))
}

// A borrower takes a connection, and returns the value of a query.
type borrower func(ctx context.Context, query string) string

func borrowFromPool(t *testing.T, resource string, pool *anypgx.Pool) borrower {
	t.Cleanup(pool.Close)
	return func(ctx context.Context, query string) (value string) {
		var db pgxDBTX = pool
		if tx := assent.FromContext(ctx); tx != nil {
			db = must(anypgx.Connect(ctx, tx, resource, pool))
		}
		is(t, db.QueryRow(ctx, query).Scan(&value), nil)
		return value
	}
}

// visit returns the tenant that a borrower sees for each letter.
func (borrow borrower) visit(ctx context.Context, tenants string, withRemedy bool) (seen string) {
	for _, tenant := range strings.Split(tenants, "") {
		ctx := context.WithValue(ctx, tenantKey{}, tenant)
		if withRemedy {
			borrow(ctx, "SELECT set_config('app.tenant', '"+tenant+"', true)")
		}
		seen += borrow(ctx, "SHOW app.tenant")
	}
	return seen
}

// expectHookRunsOnce checks the pool with a hook, and a pool without one. Each resource warns only once in a process.
func expectHookRunsOnce(t *testing.T, hooked, plain borrower, warning string) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	client := newClient(t, assent.Options{})
	expect := func(borrow borrower, tenants string, withRemedy bool, want string) {
		is(t, client.Do(ctx, func(ctx context.Context) error {
			equal(t, borrow.visit(ctx, tenants, withRemedy), want)
			return nil
		}), nil)
	}
	expect(plain, "ab", true, "ab")
	equal(t, hooked.visit(ctx, "cd", false), "cd")
	expect(hooked, "e", false, "e")
	equal(t, logged.String(), "")

	expect(hooked, "fgh", false, "fff")
	expect(hooked, "ij", true, "ij")
	equal(t, strings.Count(logged.String(), "\n") == 1, warning != "")
	equal(t, strings.Contains(logged.String(), warning), true)
}

func TestPgxBeforeAcquireRunsOnceWithOneWarning(t *testing.T) {
	config := must(anypgx.ParseConfig(os.Getenv("STAGE_BANK_A") + " sslmode=disable"))
	plain := borrowFromPool(t, "bank_a", must(anypgx.NewPoolWithConfig(ctx, config.Copy())))
	//lint:ignore SA1019 Programs still use this hook, and pgx 4 has no other.
	config.BeforeAcquire = func(ctx context.Context, conn *anypgx.RawConn) bool { return chooseContextsTenant(ctx, conn) == nil }
	hooked := borrowFromPool(t, "bank_a", must(anypgx.NewPoolWithConfig(ctx, config)))
	expectHookRunsOnce(t, hooked, plain, "the pool of bank_a runs its BeforeAcquire hook only once")
}
