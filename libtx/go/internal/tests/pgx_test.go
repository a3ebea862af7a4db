package tests

import (
	"context"
	"net/http"
	"os"
	"strings"
	"testing"

	"assent"
	"assent/assenthttp"
	"assent/internal/anypgx"
	"assent/internal/drivers/patches"
)

// pgxDBTX is what sqlc generates for pgx, with batches and COPY.
type pgxDBTX interface {
	Exec(context.Context, string, ...interface{}) (anypgx.CommandTag, error)
	Query(context.Context, string, ...interface{}) (anypgx.Rows, error)
	QueryRow(context.Context, string, ...interface{}) anypgx.Row
	CopyFrom(context.Context, anypgx.Identifier, []string, anypgx.CopyFromSource) (int64, error)
	SendBatch(context.Context, *anypgx.Batch) anypgx.BatchResults
}

// A pgxScene has one connection, so each transaction gets the one that its predecessor has left.
type pgxScene struct {
	scene
	pool *anypgx.Pool
}

func newPgxScene(t *testing.T) pgxScene {
	s := pgxScene{newScene(t, "pgx"), must(anypgx.NewPool(ctx, os.Getenv("STAGE_BANK_A")+" sslmode=disable pool_max_conns=1"))}
	t.Cleanup(func() {
		until(t, "the connection is back", func() bool { return s.pool.Stat().AcquiredConns() == 0 })
		s.pool.Close()
	})
	return s
}

func (s pgxScene) transfer(more func(pgxDBTX) error) error {
	return s.client.Transact(ctx, func(tx *assent.Tx) error {
		must(must(anypgx.Connect(ctx, tx, "bank_a", s.pool)).Exec(ctx, debit))
		must(s.other.conn(tx).ExecContext(ctx, credit))
		return more(must(anypgx.Connect(ctx, tx, "bank_a", s.pool)))
	})
}

func makeBatch(statements ...string) *anypgx.Batch {
	batch := &anypgx.Batch{}
	for _, statement := range statements {
		batch.Queue(statement)
	}
	return batch
}

// expectLocalTenant checks that a local tenant ends with the handler's own transaction. choose must set it to "red".
func (s pgxScene) expectLocalTenant(t *testing.T, choose func(pgxDBTX) error) {
	handle := func(ctx context.Context) error {
		db := must(anypgx.Connect(ctx, assent.FromContext(ctx), "bank_a", s.pool))
		is(t, s.client.Do(ctx, func(ctx context.Context) error {
			is(t, choose(db), nil)
			equal(t, showTenant(t, db), "red")
			return nil
		}), nil)
		equal(t, showTenant(t, db), "")
		return nil
	}
	is(t, newClient(t, assent.Options{}).Transact(ctx, func(tx *assent.Tx) error {
		return tx.Call("bank", func(call string) (string, error) { return s.client.Join(ctx, call, handle) })
	}), nil)
}

func showTenant(t *testing.T, db pgxDBTX) (tenant string) {
	is(t, db.QueryRow(ctx, "SHOW app.tenant").Scan(&tenant), nil)
	return tenant
}

func TestPgxChoiceByABatchsArguments(t *testing.T) {
	name, batch := "app.tenant", makeBatch(selected)
	batch.Queue("SELECT set_config($1, $2, $3)", &name, "red", true)
	newPgxScene(t).expectLocalTenant(t, func(db pgxDBTX) error { return db.SendBatch(ctx, batch).Close() })
}

func TestPgxQueries(t *testing.T) {
	s := newPgxScene(t)
	is(t, s.transfer(func(db pgxDBTX) error {
		var n, sum int
		is(t, db.QueryRow(ctx, "SELECT balance FROM accounts WHERE id = $1", 1).Scan(&n), nil)
		equal(t, n, 990)
		equal(t, db.QueryRow(ctx, "SELECT 1 WHERE false").Scan(&n) == anypgx.ErrNoRows, true)
		rows := must(db.Query(ctx, "SELECT generate_series(1, 3) AS n"))
		for rows.Next() {
			is(t, rows.Scan(&n), nil)
			equal(t, must(rows.Values())[0].(int32), int32(n))
			equal(t, len(rows.RawValues()), 1)
			sum += n
		}
		equal(t, sum, 6)
		equal(t, must(db.Exec(ctx, "SELECT 1 AS other")).RowsAffected(), 1) // The last Next has closed the rows.
		equal(t, rows.CommandTag().RowsAffected(), 3)
		equal(t, string(rows.FieldDescriptions()[0].Name), "n")
		return rows.Err()
	}), nil)
	s.expectTransfers(1)
}

func TestPgxBatch(t *testing.T) {
	s := newPgxScene(t)
	is(t, s.transfer(func(db pgxDBTX) error {
		is(t, db.SendBatch(ctx, makeBatch()).Close(), nil)
		results := db.SendBatch(ctx, makeBatch(debit, "SELECT 7", "SELECT 1 WHERE false", selected, selected, credit))
		var n int
		equal(t, must(results.Exec()).RowsAffected(), 1)
		is(t, results.QueryRow().Scan(&n), nil)
		equal(t, n, 7)
		is(t, results.QueryRow().Scan(&n), anypgx.ErrNoRows)
		first := must(results.Query())
		equal(t, first.Next(), true)
		rows := must(results.Query())
		first.Close()
		equal(t, rows.Next(), true)
		is(t, rows.Scan(&n), nil)
		equal(t, n, 51)
		return results.Close()
	}), nil)
	s.expectTransfers(1)
}

func TestPgxCopyInALookupIsAWrite(t *testing.T) {
	s, calls := newPgxScene(t), newCallScene(t, "pgx")
	must(s.bank.db.Exec("CREATE TABLE copied (n int)"))
	defer func() { must(s.bank.db.Exec("DROP TABLE copied")) }()
	bank := calls.listen(assenthttp.Middleware(calls.service)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		db := must(anypgx.Connect(ctx, assent.FromContext(r.Context()), "bank_a", s.pool))
		must(db.CopyFrom(ctx, anypgx.Identifier{"copied"}, []string{"n"}, anypgx.CopyFromRows([][]any{{1}})))
		http.NotFound(w, r)
	})))
	says(t, s.client.Do(ctx, func(ctx context.Context) error {
		return second(bank.http.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, bank.url, nil))))
	}), "the handler has answered 404")
}

func TestPgxCopyFollowsTheOutcome(t *testing.T) {
	s := newPgxScene(t)
	must(s.bank.db.Exec("CREATE TABLE copied (n int)"))
	defer func() { must(s.bank.db.Exec("DROP TABLE copied")) }()
	for _, result := range []error{errUser, nil} {
		is(t, s.transfer(func(db pgxDBTX) error {
			source := anypgx.CopyFromRows([][]any{{1}, {2}})
			equal(t, must(db.CopyFrom(ctx, anypgx.Identifier{"copied"}, []string{"n"}, source)), 2)
			return result
		}), result)
	}
	equal(t, s.bank.ask("SELECT count(*) FROM copied"), 2)
}

func TestPgxIsDeadAfterTheTransaction(t *testing.T) {
	s := newPgxScene(t)
	var old pgxDBTX
	var rows anypgx.Rows
	var results anypgx.BatchResults
	is(t, s.transfer(func(db pgxDBTX) error {
		old, rows = db, must(db.Query(ctx, selected))
		equal(t, rows.Next(), true)
		return nil
	}), nil)
	is(t, s.transfer(func(db pgxDBTX) error {
		results = db.SendBatch(ctx, makeBatch(selected, selected))
		return nil
	}), nil)
	is(t, s.transfer(func(pgxDBTX) error {
		equal(t, rows.Next(), false)
		refused, _ := old.Query(ctx, debit)
		equal(t, refused.Next(), false)
		for _, err := range []error{rows.Err(), refused.Err(), second(results.Exec()), second(old.Exec(ctx, debit)),
			old.QueryRow(ctx, debit).Scan(), old.SendBatch(ctx, makeBatch(debit)).Close(),
			second(old.CopyFrom(ctx, anypgx.Identifier{"accounts"}, nil, anypgx.CopyFromRows(nil)))} {
			is(t, err, assent.ErrInvalid)
		}
		return nil
	}), nil)
	s.expectTransfers(3)
}

func TestPgxOverlookedErrorForbidsTheCommit(t *testing.T) {
	s := newPgxScene(t)
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	for name, mistake := range map[string]func(pgxDBTX){
		"statement":   func(db pgxDBTX) { _, _ = db.Exec(ctx, failing) },
		"argument":    func(db pgxDBTX) { _, _ = db.Exec(ctx, "SELECT $1::int", func() {}) },
		"context":     func(db pgxDBTX) { _, _ = db.Exec(cancelled, debit) },
		"unread rows": func(db pgxDBTX) { _, _ = db.Query(ctx, "SELECT 1 / (100 - id) FROM accounts") },
		"open rows":   func(db pgxDBTX) { must(db.Query(ctx, selected)); _, _ = db.Exec(ctx, debit) },
		"unread row":  func(db pgxDBTX) { db.QueryRow(ctx, selected) },
		"scan":        func(db pgxDBTX) { _ = db.QueryRow(ctx, "SELECT 'x'").Scan(new(int)) },
		"batch":       func(db pgxDBTX) { db.SendBatch(ctx, makeBatch(debit, failing)) },
		"session":     func(db pgxDBTX) { _, _ = db.Exec(ctx, "SELECT pg_terminate_backend(pg_backend_pid())") },
	} {
		t.Run(name, func(t *testing.T) {
			is(t, s.transfer(func(db pgxDBTX) error { mistake(db); return nil }), assent.ErrRolledBack)
		})
	}
	is(t, s.transfer(func(pgxDBTX) error { return nil }), nil)
	s.expectTransfers(1)
}

func TestPgxErrorKeepsItsTypeAndSavepointsWork(t *testing.T) {
	s := newPgxScene(t)
	is(t, s.transfer(func(db pgxDBTX) error {
		must(db.Exec(ctx, "SAVEPOINT s"))
		equal(t, as[*anypgx.PgError](t, db.QueryRow(ctx, failing).Scan()).Code, "23505")
		return second(db.Exec(ctx, "ROLLBACK TO SAVEPOINT s"))
	}), nil)
	s.expectTransfers(1)
}

func TestPgxContextEndsAStatement(t *testing.T) {
	s := newPgxScene(t)
	statement, await := s.bank.block(t)
	short, cancel := context.WithCancel(ctx)
	defer cancel()
	result := inBackground(func() error {
		return s.transfer(func(db pgxDBTX) error { return second(db.Exec(short, statement)) })
	})
	await()
	cancel()
	is(t, <-result, context.Canceled)
	s.expectTransfers(0)
}

func TestPgxIsNoDependencyOfTheCore(t *testing.T) {
	dependencies := runGo(t, "list", "-deps", "assent", "assent/assenttest")
	equal(t, strings.Contains(dependencies, "assent/internal/drivers/pgxlink"), true)
	equal(t, strings.Contains(dependencies, "github.com"), false)
}

func TestPgxRefusesNilPool(t *testing.T) {
	err := newClient(t, assent.Options{}).Transact(ctx, func(tx *assent.Tx) error {
		return second(anypgx.Connect(ctx, tx, "bank_a", nil))
	})
	is(t, err, assent.ErrInvalid)
	equal(t, err.Error(), "assent: bank_a: the pool is nil")
}

func TestPgxReadOnlyConnectionLeavesItsPool(t *testing.T) {
	s := newPgxScene(t)
	must(s.pool.Exec(ctx, "SET default_transaction_read_only = on"))
	equal(t, as[*anypgx.PgError](t, withdraw(ctx, s.client, s.pool)).Code, "25006")
	is(t, s.transfer(func(pgxDBTX) error { return nil }), nil)
}

// These have the public methods of pgx.Batch, but other private fields.
type (
	renamedBatch   struct{ pending []string }
	beginningBatch struct{ items []struct{ query string } }
)

func (b *renamedBatch) Queue(text string) { b.pending = append(b.pending, text) }
func (b *renamedBatch) Len() int          { return len(b.pending) }

func (b *beginningBatch) Queue(text string) { b.items = append(b.items, struct{ query string }{text}) }
func (b *beginningBatch) Len() int          { return len(b.items) }
func (b *beginningBatch) BeginTx()          {}

func TestChangedPgxIsRefused(t *testing.T) {
	is(t, patches.CheckPgxConn(&struct {
		statements map[string]*struct{ SQL string }
	}{}), assent.ErrRefused)
	is(t, patches.CheckPgxConn(&struct {
		preparedStatements map[string]*struct{ Text string }
	}{}), assent.ErrRefused)
	is(t, patches.CheckPgxConn(&struct {
		preparedStatements map[string]*struct{ SQL string }
	}{}), nil)
	says(t, second(patches.ListBatch(&renamedBatch{})), "assent/internal/tests", "batches", "use a release")
	says(t, second(patches.ListBatch(&beginningBatch{})), "begins a transaction")
}
