// Package stage connects tests to the servers of tests/e2e/stage.
package stage

import (
	"database/sql"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"assent"
)

// Patience is the limit of every wait. Only a test that fails reaches it.
const Patience = 3 * time.Minute

// AwaitResources returns when the agents serve all resources. Call it from TestMain.
func AwaitResources() {
	for deadline := time.Now().Add(Patience); ; time.Sleep(20 * time.Millisecond) {
		list := exec.Command(os.Getenv("ASSENT_BUILD")+"/txadmin", "resources")
		list.Env = append(os.Environ(), "ASSENT_IDENTITY="+os.Getenv("STAGE_OPERATOR_KEY"))
		output, _ := list.CombinedOutput()
		if strings.Count(string(output), " up ") >= 5 {
			return
		}
		if time.Now().After(deadline) {
			panic("the resources are not up:\n" + string(output))
		}
	}
}

// Until waits for a condition.
func Until(t testing.TB, what string, isTrue func() bool) {
	t.Helper()
	for deadline := time.Now().Add(Patience); !isTrue(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

// ReadGuideBlocks returns the code under this "##" heading of docs/guide/go.md. It fails the test if there is none.
func ReadGuideBlocks(t testing.TB, heading string) []string {
	t.Helper()
	page, err := os.ReadFile(os.Getenv("ASSENT_ROOT") + "/docs/guide/go.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var blocks []string
	for _, match := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("docs/guide/go.md has no code under %q", heading)
	}
	return blocks
}

// NewClient returns a client that lasts as long as the test.
func NewClient(t testing.TB) *assent.Client {
	t.Helper()
	client, err := assent.NewClient(assent.Options{
		ConnectTimeout: Patience, SessionTimeout: Patience, TransactionTimeout: Patience, CommitTimeout: Patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// Source returns the arguments of sql.Open for bank_a, bank_b or bank_m.
func Source(resource string) (driver, source string) {
	if resource == "bank_m" {
		return "mysql", "app@tcp(127.0.0.1:" + os.Getenv("STAGE_BANK_M_PORT") + ")/bank?parseTime=true"
	}
	return "pgx", os.Getenv("STAGE_"+strings.ToUpper(resource)) + " sslmode=disable"
}

// OpenDB returns a plain pool that lasts as long as the test. All its connections must be back by then.
func OpenDB(t testing.TB, resource string) *sql.DB {
	t.Helper()
	db, err := sql.Open(Source(resource))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		Until(t, "all connections are back", func() bool { return db.Stats().InUse == 0 })
		db.Close()
	})
	return db
}
