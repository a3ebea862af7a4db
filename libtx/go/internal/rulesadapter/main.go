// Rulesadapter runs the programs of tests/e2e/rules with the driver that its argument names: pq, pgx or mysql.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"testing"

	"github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"

	"assent"
	"assent/assenttest"
	"assent/internal/anypgx"
)

const maxConnections = 16

type settings struct {
	Testing  bool
	Ports    map[string]int
	Services map[string]string
	PoolSize int `json:"pool_size"`

	client *assent.Client
}

// integration is nil, unless the program has a further file that sends the steps through a library.
var integration interface {
	open(s settings, handles map[string]*sql.DB) (firstAnswer any)
	runStep(ctx context.Context, t task, step []any) (isKnown bool, err error)
}

type answer struct {
	Error   *string  `json:"error"`
	Message string   `json:"message"`
	Runs    int      `json:"runs"`
	Seen    []string `json:"seen"`
}

func openPool(driver string, port int) (*sql.DB, error) {
	postgreSQL := fmt.Sprintf("postgres://app@127.0.0.1:%d/bank?sslmode=disable", port)
	switch driver {
	case "pq":
		return sql.Open("postgres", postgreSQL)
	case "pgx":
		return anypgx.OpenDB(postgreSQL)
	}
	return sql.Open(driver, fmt.Sprintf("app@tcp(127.0.0.1:%d)/bank?multiStatements=true", port))
}

// endlessTest lasts as long as the process.
type endlessTest struct{ testing.TB }

func (endlessTest) Helper()        {}
func (endlessTest) Cleanup(func()) {}

func openClient(isTesting bool) (*assent.Client, error) {
	if isTesting {
		return assenttest.New(endlessTest{}).Client, nil
	}
	return assent.NewClient(assent.Options{})
}

func (a *answer) noteError(err error) {
	if err == nil {
		return
	}
	kind := "database"
	var own *assent.Error
	if errors.Is(err, assent.ErrInDoubt) || errors.Is(err, assent.ErrHeuristic) || errors.Is(err, assent.ErrHazard) {
		kind = "unknown"
	} else if errors.Is(err, errProgram) {
		kind = "program"
	} else if errors.As(err, &own) {
		kind = "assent"
	}
	a.Error, a.Message = &kind, err.Error()
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	must(mysql.SetLogger(log.New(io.Discard, "", 0))) // It reports each connection that a program cuts.
	s := settings{PoolSize: maxConnections}
	must(input.Decode(&s))
	client, err := openClient(s.Testing)
	must(err)
	defer client.Close()
	s.client = client
	handles := map[string]*sql.DB{}
	for resource, port := range s.Ports {
		if resource == "jobs" {
			continue
		}
		pool, err := openPool(os.Args[1], port)
		must(err)
		pool.SetMaxOpenConns(s.PoolSize)
		pool.SetMaxIdleConns(maxConnections)
		handles[resource] = assent.Open(resource, pool)
	}
	var firstAnswer any = struct{}{}
	if integration != nil {
		firstAnswer = integration.open(s, handles)
	}
	must(output.Encode(firstAnswer))
	for {
		var steps []any
		err := input.Decode(&steps)
		if err == io.EOF {
			return
		}
		must(err)
		p := &program{client: client, handles: handles, answer: answer{Seen: []string{}}, reached: map[*any]bool{}}
		p.noteError(task{program: p, value: new(string)}.run(context.Background(), steps))
		must(output.Encode(p.answer))
	}
}
