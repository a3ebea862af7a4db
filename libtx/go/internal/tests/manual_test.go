package tests

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"assent"
	"assent/assenttest"
	assentpgx "assent/internal/anypgx"
)

func runGo(t *testing.T, args ...string) string {
	t.Helper()
	command := exec.Command("go", args...)
	command.Dir = os.Getenv("GO_MODULE")
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("go %v: %v\n%s", args, err, output)
	}
	return string(output)
}

func exampleCommand() []string {
	return []string{"run", "-race", os.Getenv("ASSENT_ROOT") + "/examples/go/main.go", os.Getenv("STAGE_BANK_A") + " sslmode=disable",
		"app@tcp(127.0.0.1:" + os.Getenv("STAGE_BANK_M_PORT") + ")/bank"}
}

func TestExample(t *testing.T) {
	a, m := openBank(t, "pq", "bank_a"), openBank(t, "mysql", "bank_m")
	equal(t, runGo(t, exampleCommand()...), "committed: moved 10\n")
	scene{T: t, bank: a, other: m}.expectTransfers(1)
}

func TestExampleDoesNotPayIntoAMissingAccount(t *testing.T) {
	a, m := openBank(t, "pq", "bank_a"), openBank(t, "mysql", "bank_m")
	command := exec.Command("go", exampleCommand()...)
	command.Dir = os.Getenv("GO_MODULE")

	must(m.observer.Exec("UPDATE accounts SET id = -1 WHERE id = 1"))
	output, _ := command.CombinedOutput()
	must(m.observer.Exec("UPDATE accounts SET id = 1 WHERE id = -1"))

	equal(t, string(output), "no such account\nexit status 1\n")
	scene{T: t, bank: a, other: m}.expectTransfers(0)
}

// Each piece of code in the manual must be a part of the example or of a test, so it compiles and runs.
func TestManualShowsTestedCode(t *testing.T) {
	read := func(path string) string { return string(must(os.ReadFile(os.Getenv("ASSENT_ROOT") + "/" + path))) }
	squeeze := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	tested := squeeze(read("examples/go/main.go") + read("libtx/go/internal/tests/manual_test.go") +
		read("tests/e2e/go/libraries/services/manual_test.go"))
	code := regexp.MustCompile("(?s)```go\n(?:// Go[^\n]*\n)?(.*?)```")
	// Skip the sections of go.md that need other libraries, because tests/e2e/go/libraries checks them.
	withLibraries := regexp.MustCompile("(?s)\n## Frameworks and ORMs\n.*\n## Rare cases\n")
	for _, page := range []string{"go.md", "transactions.md", "jobs.md", "locks.md", "development.md"} {
		blocks := code.FindAllStringSubmatch(withLibraries.ReplaceAllString(read("docs/guide/"+page), "\n"), -1)
		equal(t, len(blocks) > 0, true)
		for _, block := range blocks {
			if !strings.Contains(tested, squeeze(block[1])) {
				t.Errorf("no test runs this code of %s:\n%s", page, block[1])
			}
		}
	}
}

var cache sync.Map

func placeOrder(ctx context.Context, db *sql.DB) error {
	tx := must(db.BeginTx(ctx, nil))
	must(tx.Exec(debit))
	return tx.Commit()
}

func bill(ctx context.Context, db *sql.DB) error {
	must(db.ExecContext(ctx, credit))
	return assent.FromContext(ctx).AfterCommit(func(ctx context.Context) { cache.Delete("orders") })
}

func TestManualHandles(t *testing.T) {
	s := scene{t, newClient(t, assent.Options{}), openBank(t, "pgx", "bank_a"), openBank(t, "mysql", "bank_m")}
	client, dbA, dbM := s.client, s.bank.db, s.other.db
	cache.Store("orders", 0)

	orders := assent.Open("bank_a", dbA) // an *sql.DB for GORM, bun, sqlx, ent or sqlc
	billing := assent.Open("bank_m", dbM)

	err := client.Do(ctx, func(ctx context.Context) error {
		if err := placeOrder(ctx, orders); err != nil { // may begin an sql.Tx of its own
			return err
		}
		return bill(ctx, billing)
	})

	is(t, err, nil)
	s.expectTransfers(1)
	_, isCached := cache.Load("orders")
	equal(t, isCached, false)
}

func pay(client *assent.Client, transfer func(context.Context) error, log *log.Logger) error {
	err := assent.Retry(ctx, func(ctx context.Context) error {
		return client.Do(ctx, transfer)
	})
	var failure *assent.Error
	switch {
	case err == nil:
		log.Println("committed")
	case errors.Is(err, assent.ErrRolledBack):
		log.Println("rolled back:", err)
	case errors.Is(err, assent.ErrInDoubt) && errors.As(err, &failure) && failure.TransactionID != "":
		log.Println("in doubt:", failure.TransactionID)
		outcome, err := client.Outcome(ctx, failure.TransactionID)
		if err != nil {
			return err
		}
		log.Println("outcome:", outcome)
	default:
		return err
	}
	return nil
}

func TestManualOutcomes(t *testing.T) {
	for _, each := range []struct {
		failures  []assenttest.Failure
		output    string
		transfers int
	}{
		{nil, `^committed\n$`, 1},
		{[]assenttest.Failure{assenttest.RolledBack}, `^rolled back: .+\n$`, 0},
		{[]assenttest.Failure{assenttest.InDoubtAborted}, `^in doubt: \S+\noutcome: aborted\n$`, 0},
		{[]assenttest.Failure{assenttest.InDoubtCommitted}, `^in doubt: \S+\noutcome: committed\n$`, 1},
	} {
		fake := assenttest.New(t)
		s := scene{t, fake.Client, openBank(t, "pgx", "bank_a"), openBank(t, "mysql", "bank_m")}
		for _, failure := range each.failures {
			fake.FailNextCommit(failure)
		}
		transfer := func(ctx context.Context) error {
			must(s.bank.conn(assent.FromContext(ctx)).ExecContext(ctx, debit))
			return second(s.other.conn(assent.FromContext(ctx)).ExecContext(ctx, credit))
		}
		var output strings.Builder
		is(t, pay(fake.Client, transfer, log.New(&output, "", 0)), nil)
		if !regexp.MustCompile(each.output).MatchString(output.String()) {
			t.Errorf("got the output %q, want %s", output.String(), each.output)
		}
		s.expectTransfers(each.transfers)
	}
}

func TestManualJob(t *testing.T) {
	client, bank := newClient(t, assent.Options{}), openBank(t, "pgx", "bank_a")
	orders := assent.Open("bank_a", bank.db)

	err := client.Do(ctx, func(ctx context.Context) error {
		if err := placeOrder(ctx, orders); err != nil {
			return err
		}
		_, err := assent.FromContext(ctx).Exec(ctx, "jobs", "LPUSH", "mail", 4711)
		return err
	})

	is(t, err, nil)
	equal(t, bank.ask("SELECT balance FROM accounts WHERE id = 1"), 990)
}

func billInterest(ctx context.Context, client *assent.Client, billing *sql.DB) error {
	lock, err := client.Lock(ctx, "interest", assent.MaxWait(5*time.Second))
	if err != nil {
		return err
	}
	defer lock.Release()
	return client.Do(ctx, func(ctx context.Context) error {
		if err := assent.FromContext(ctx).RequireLock(ctx, lock); err != nil {
			return err
		}
		return bill(ctx, billing)
	})
}

func TestManualLastingLock(t *testing.T) {
	client, bank := newClient(t, assent.Options{}), openBank(t, "mysql", "bank_m")
	is(t, billInterest(ctx, client, assent.Open("bank_m", bank.db)), nil)
	equal(t, bank.ask("SELECT balance FROM accounts WHERE id = 1"), 1010)
}

// Queries is shaped like the code that sqlc generates.
type Queries struct{ db pgxDBTX }

func New(db pgxDBTX) *Queries { return &Queries{db} }

func (q *Queries) Withdraw(ctx context.Context, amount int) (int64, error) {
	result, err := q.db.Exec(ctx, "UPDATE accounts SET balance = balance - $1 WHERE id = 1", amount)
	return result.RowsAffected(), err
}

func withdraw(ctx context.Context, client *assent.Client, pool *assentpgx.Pool) error {
	return client.Transact(ctx, func(t *assent.Tx) error {
		if err := t.Lock(ctx, "account 1", assent.MaxWait(5*time.Second)); err != nil {
			return err
		}
		conn, err := assentpgx.Connect(ctx, t, "bank_a", pool)
		if err != nil {
			return err
		}
		count, err := New(conn).Withdraw(ctx, 10) // generated by sqlc, with :execrows
		if err != nil {
			return err
		}
		if count != 1 {
			return errors.New("no such account")
		}
		if _, err := t.Exec(ctx, "jobs", "LPUSH", "mail", 4711); err != nil {
			return err
		}
		return nil
	})
}

func TestManualWithdraw(t *testing.T) {
	s := newPgxScene(t)
	is(t, withdraw(ctx, s.client, s.pool), nil)
	equal(t, s.bank.ask("SELECT balance FROM accounts WHERE id = 1"), 990)
}

func TestManualTesting(t *testing.T) {
	pool := newPgxScene(t).pool

	fake := assenttest.New(t)
	fake.FailNextCommit(assenttest.RolledBack)
	err := withdraw(ctx, fake.Client, pool)
	if !errors.Is(err, assent.ErrRolledBack) || len(fake.RedisCommands()) != 0 {
		t.Errorf("got %v and the jobs %v", err, fake.RedisCommands())
	}
}
