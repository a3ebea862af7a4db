// These tests run ORMs on the handles of assent.Open, beside the servers of tests/e2e/stage.
package orms

import (
	"context"
	"database/sql"
	"errors"
	"reflect"
	"testing"

	"assent"
	"assent/libraries/internal/stage"
)

var (
	background = context.Background()
	errUser    = errors.New("no such customer")
)

func TestMain(m *testing.M) {
	stage.AwaitResources()
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func second[T any](_ T, err error) error { return err }

// A scene has the library under test on one database, and on a second one that makes the commit two-phase.
type scene struct {
	*testing.T
	client                  *assent.Client
	db, other               store
	openStrict              func() store
	observer, otherObserver *sql.DB
}

// newScene leaves the accounts 1 and 2, with a balance of 0. The scenarios insert higher ones.
func newScene(t *testing.T, l library, resource string) scene {
	open := func(resource string, options ...assent.OpenOption) store {
		handle := assent.Open(resource, stage.OpenDB(t, resource), options...)
		return l.open(handle, resource == "bank_m")
	}
	s := scene{t, stage.NewClient(t), open(resource), open("bank_b"), func() store { return open(resource, assent.Strict()) },
		stage.OpenDB(t, resource), stage.OpenDB(t, "bank_b")}
	for _, db := range []*sql.DB{s.observer, s.otherObserver} {
		must(db.Exec("DELETE FROM accounts WHERE id > 100"))
		must(db.Exec("UPDATE accounts SET balance = 0 WHERE id <= 2"))
	}
	return s
}

func (s scene) is(err, target error) {
	s.Helper()
	if !errors.Is(err, target) {
		s.Errorf("got the error %v, want %v", err, target)
	}
}

func (s scene) equal(got, want any) {
	s.Helper()
	if !reflect.DeepEqual(got, want) {
		s.Errorf("got %v, want %v", got, want)
	}
}

// do runs work in a transaction that also increments account 1 of the other database.
func (s scene) do(work func(ctx context.Context) error, options ...assent.TxOption) error {
	return s.client.Do(background, func(ctx context.Context) error {
		s.is(s.other.increment(ctx, 1), nil)
		return work(ctx)
	}, options...)
}

// insertAndEnd inserts an account in one of the library's transactions, whose function then returns result.
func insertAndEnd(ctx context.Context, db store, id int, result error) error {
	return db.transaction(ctx, nil, func(tx store) error {
		if err := tx.insert(ctx, id); err != nil {
			return err
		}
		return result
	})
}

func readNumbers(db *sql.DB, query string) (numbers []int) {
	rows := must(db.Query(query))
	for rows.Next() {
		numbers = append(numbers, 0)
		must(0, rows.Scan(&numbers[len(numbers)-1]))
	}
	return must(numbers, rows.Err())
}

// expect checks how many calls of do have committed, and which accounts are new. It waits for the rows' locks, so it
// also shows that no branch is left open.
func (s scene) expect(commits int, accounts ...int) {
	s.Helper()
	s.equal(readNumbers(s.otherObserver, "SELECT balance FROM accounts WHERE id = 1 FOR UPDATE"), []int{commits})
	s.equal(readNumbers(s.observer, "SELECT id FROM accounts WHERE id > 100 ORDER BY id FOR UPDATE"), accounts)
}
