// These tests of the package assent run beside the servers of tests/e2e/stage. They are in a folder of their own, so
// that `go mod tidy` in a user's module does not look for their drivers.
package tests

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/lib/pq"

	"assent"
	"assent/internal/anypgx"
)

const (
	patience = 3 * time.Minute
	debit    = "UPDATE accounts SET balance = balance - 10 WHERE id = 1"
	credit   = "UPDATE accounts SET balance = balance + 10 WHERE id = 1"
	selected = "SELECT id FROM accounts WHERE id > 50 ORDER BY id"
	failing  = "INSERT INTO accounts VALUES (1, 0)"
)

var (
	ctx     = context.Background()
	errUser = errors.New("no such customer")
)

func TestMain(m *testing.M) {
	for deadline := time.Now().Add(patience); strings.Count(txadmin("resources"), " up ") < 5; {
		if time.Now().After(deadline) {
			panic("the resources are not up:\n" + txadmin("resources"))
		}
		time.Sleep(20 * time.Millisecond)
	}
	_ = mysql.SetLogger(silence{})
	m.Run()
}

type silence struct{}

func (silence) Print(...any) {}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func second[T any](_ T, err error) error { return err }

func txadmin(args ...string) string {
	command := exec.Command(os.Getenv("ASSENT_BUILD")+"/txadmin", args...)
	command.Env = append(os.Environ(), "ASSENT_IDENTITY="+os.Getenv("STAGE_OPERATOR_KEY"))
	output, _ := command.CombinedOutput()
	return string(output)
}

// pause stops one of the stage's daemons, and returns the function that resumes it.
func pause(t *testing.T, daemon string) func() {
	pid := os.Getenv("STAGE_" + daemon + "_PID")
	resume := func() { _ = syscall.Kill(must(strconv.Atoi(pid)), syscall.SIGCONT) }
	t.Cleanup(resume)
	is(t, syscall.Kill(must(strconv.Atoi(pid)), syscall.SIGSTOP), nil)
	until(t, "the daemon stops", func() bool {
		return strings.Contains(string(must(os.ReadFile("/proc/"+pid+"/stat"))), ") T ")
	})
	return resume
}

func until(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !isTrue(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

// is checks that err matches every target.
func is(t *testing.T, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Errorf("got the error %v, want %v", err, target)
		}
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func as[T error](t *testing.T, err error) (found T) {
	t.Helper()
	if !errors.As(err, &found) {
		t.Fatalf("got the error %v, want a %T", err, found)
	}
	return found
}

func inBackground(work func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- work() }()
	return result
}

func newClient(t *testing.T, options assent.Options) *assent.Client {
	options.ConnectTimeout, options.SessionTimeout, options.TransactionTimeout = patience, patience, patience
	if options.CommitTimeout == 0 {
		options.CommitTimeout = patience
	}
	client := must(assent.NewClient(options))
	t.Cleanup(func() { client.Close() })
	return client
}

// A bank is a resource, with a pool for the transactions and one to look from outside.
type bank struct {
	resource     string
	db, observer *sql.DB
}

func connect(name, resource string, isAdmin bool) driver.Connector {
	source, user := os.Getenv("STAGE_"+strings.ToUpper(resource))+" sslmode=disable", "app"
	if isAdmin {
		source, user = source+" user=postgres", "root"
	}
	switch name {
	case "pgx":
		return must(anypgx.GetDefaultDriver().(driver.DriverContext).OpenConnector(source))
	case "pq":
		return must(pq.NewConnector(source))
	}
	return must(mysql.MySQLDriver{}.OpenConnector(user + "@tcp(127.0.0.1:" + os.Getenv("STAGE_BANK_M_PORT") + ")/bank"))
}

func openBank(t *testing.T, name, resource string) bank {
	plain := strings.TrimPrefix(name, "wrapped_")
	connector := connect(plain, resource, false)
	if plain != name {
		connector = wrappedConnector{connector}
	}
	b := bank{resource, sql.OpenDB(connector), sql.OpenDB(connect(plain, resource, true))}
	must(b.observer.Exec("UPDATE accounts SET balance = 1000"))
	t.Cleanup(func() {
		until(t, "all connections are back", func() bool { return b.db.Stats().InUse == 0 })
		b.db.Close()
		b.observer.Close()
	})
	return b
}

// A wrappedConnector hides the driver, as a tracing library does.
type wrappedConnector struct{ driver.Connector }

type fullConn interface {
	driver.Conn
	driver.ExecerContext
	driver.QueryerContext
}

func (w wrappedConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := w.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &struct{ fullConn }{conn.(fullConn)}, nil
}

func (b bank) isMySQL() bool { return b.resource == "bank_m" }

func (b bank) choose(postgreSQL, mySQL string) string {
	if b.isMySQL() {
		return mySQL
	}
	return postgreSQL
}

func (b bank) ask(query string) (n int) {
	if err := b.observer.QueryRow(query).Scan(&n); err != nil {
		panic(err)
	}
	return n
}

func (b bank) conn(tx *assent.Tx) *assent.Conn { return must(tx.Conn(ctx, b.resource, b.db)) }

// block locks account 2 until the test ends. It returns a statement that waits for it, and a function that waits
// until that statement runs.
func (b bank) block(t *testing.T) (statement string, await func()) {
	blocker := must(b.observer.Begin())
	t.Cleanup(func() { _ = blocker.Rollback() })
	must(blocker.Exec("UPDATE accounts SET balance = 0 WHERE id = 2"))
	statement = fmt.Sprintf("UPDATE accounts SET balance = %d WHERE id = 2", time.Now().UnixNano()%1e9)
	running := b.choose("pg_stat_activity WHERE query", "information_schema.processlist WHERE info")
	return statement, func() {
		until(t, "the statement runs", func() bool { return b.ask("SELECT count(*) FROM "+running+" = '"+statement+"'") > 0 })
	}
}

// A scene has a bank with the driver under test, and another one.
type scene struct {
	*testing.T
	client      *assent.Client
	bank, other bank
}

func newScene(t *testing.T, name string) scene {
	resource := "bank_a"
	if strings.HasSuffix(name, "mysql") {
		resource = "bank_m"
	}
	return scene{t, newClient(t, assent.Options{}), openBank(t, name, resource), openBank(t, "pgx", "bank_b")}
}

func withDrivers(t *testing.T, test func(t *testing.T, s scene), more ...string) {
	for _, name := range append([]string{"pgx", "pq", "mysql"}, more...) {
		name := name
		t.Run(name, func(t *testing.T) { test(t, newScene(t, name)) })
	}
}

// transfer moves money, and then runs more work in the same transaction.
func (s scene) transfer(ctx context.Context, more func(*assent.Tx, *assent.Conn) error) error {
	return s.client.Transact(ctx, func(tx *assent.Tx) error {
		conn := s.bank.conn(tx)
		must(conn.ExecContext(ctx, debit))
		must(s.other.conn(tx).ExecContext(ctx, credit))
		return more(tx, conn)
	})
}

func nothing(*assent.Tx, *assent.Conn) error { return nil }

// expectTransfers waits for the rows' locks, so it also shows that no branch is left open.
func (s scene) expectTransfers(n int) {
	s.Helper()
	const query = "SELECT balance FROM accounts WHERE id = 1 FOR UPDATE"
	equal(s.T, [2]int{s.bank.ask(query), s.other.ask(query)}, [2]int{1000 - 10*n, 1000 + 10*n})
}
