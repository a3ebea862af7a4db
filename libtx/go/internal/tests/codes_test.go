package tests

// What the package makes of each of libtx's codes and outcomes.

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"assent"
	"assent/assenthttp"
	"assent/internal/native"
	"assent/internal/seam"
)

var codesByName = map[string]assent.Code{
	"ErrInvalid": assent.ErrInvalid, "ErrIO": assent.ErrIO, "ErrProtocol": assent.ErrProtocol, "ErrBusy": assent.ErrBusy,
	"ErrTimeout": assent.ErrTimeout, "ErrUnreachable": assent.ErrUnreachable, "ErrRolledBack": assent.ErrRolledBack,
	"ErrInDoubt": assent.ErrInDoubt, "ErrHeuristic": assent.ErrHeuristic, "ErrHazard": assent.ErrHazard,
	"ErrNotFound": assent.ErrNotFound, "ErrStatement": assent.ErrStatement, "ErrTooBig": assent.ErrTooBig,
	"ErrRefused": assent.ErrRefused, "ErrDenied": assent.ErrDenied, "ErrDeadlock": assent.ErrDeadlock,
	"ErrLocked": assent.ErrLocked, "ErrLockLost": assent.ErrLockLost,
}

type codeRow struct {
	code          assent.Code
	outcome, name string
}

func (r codeRow) isDamage() bool       { return r.outcome == "heuristic" || r.outcome == "hazard" }
func (r codeRow) mayBeCommitted() bool { return r.isDamage() || r.outcome == "in_doubt" }

func withErrorCodes(t *testing.T, test func(t *testing.T, row codeRow)) {
	for _, line := range strings.Split(string(must(os.ReadFile(os.Getenv("ASSENT_ROOT")+"/tests/e2e/rules/codes.tsv"))), "\n") {
		if cells := strings.Split(line, "\t"); strings.HasPrefix(line, "TX_E") {
			t.Run(cells[0], func(t *testing.T) { test(t, codeRow{assent.Code(must(strconv.Atoi(cells[1]))), cells[2], cells[8]}) })
		}
	}
}

// A failingBackend is the real one, but each join, commit and rollback has the result err.
type failingBackend struct {
	seam.Backend
	err error
}

type failingTxn struct {
	seam.Txn
	seam.TracedTxn
	err error
}

func newFailingClient(t *testing.T, code assent.Code) *assent.Client {
	err := &assent.Error{Code: code, Message: "text", Retryable: code == assent.ErrDeadlock}
	backend := failingBackend{must(native.NewClient(native.Options{})), err}
	client := seam.NewClient(backend).(*assent.Client)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func (b failingBackend) Begin(ctx context.Context, name string) (seam.Txn, error) {
	txn := must(b.Backend.Begin(ctx, name))
	return failingTxn{txn, txn.(seam.TracedTxn), b.err}, nil
}

func (b failingBackend) Join(context.Context, string, string, []string) (seam.Txn, string, error) {
	return nil, "no", b.err
}

func (f failingTxn) Commit(ctx context.Context, wait bool) error {
	_ = f.Txn.Commit(ctx, wait)
	return f.err
}

func (f failingTxn) Rollback(ctx context.Context) error {
	_ = f.Txn.Rollback(ctx)
	return f.err
}

func TestEachCodeMatchesOnlyItsConstants(t *testing.T) {
	withErrorCodes(t, func(t *testing.T, row codeRow) {
		err := &assent.Error{Code: row.code, Err: errUser}
		equal(t, codesByName[row.name] == row.code, row.name != "-")
		for name, code := range codesByName {
			equal(t, errors.Is(err, code), name == row.name || code == assent.ErrRolledBack && row.outcome == "rolled_back")
		}
		equal(t, errors.Is(err, errUser), !row.mayBeCommitted())
	})
}

func TestEachCodeOfAFailedCommit(t *testing.T) {
	withErrorCodes(t, func(t *testing.T, row codeRow) {
		if row.outcome != "rolled_back" && !row.mayBeCommitted() {
			return
		}
		client, runs, outcome := newFailingClient(t, row.code), 0, ""
		seam.SetTracer(client, func(context.Context, string) func(seam.Trace) {
			return func(trace seam.Trace) { outcome = trace.Outcome }
		})
		_ = assent.Retry(ctx, func(ctx context.Context) error {
			runs++
			err := client.Transact(ctx, func(tx *assent.Tx) error { return second(tx.Exec(ctx, "bank_a", "SELECT 1")) })
			equal(t, as[*assent.Error](t, err).Code, row.code)
			return newFailingClient(t, assent.ErrDeadlock).Transact(ctx, func(*assent.Tx) error { return nil })
		}, assent.Attempts(2))
		equal(t, runs == 1, row.mayBeCommitted())
		if row.isDamage() {
			equal(t, outcome, row.outcome)
			err := client.Transact(ctx, func(*assent.Tx) error { return errUser })
			is(t, err, row.code)
			equal(t, errors.Is(err, errUser), false)
		}
	})
}

func TestEachCodeOfAFailedJoin(t *testing.T) {
	withErrorCodes(t, func(t *testing.T, row codeRow) {
		request, response := httptest.NewRequest(http.MethodPost, "/", nil), httptest.NewRecorder()
		request.Header.Set(assenthttp.ContextHeader, "context")
		assenthttp.Middleware(newFailingClient(t, row.code))(http.NotFoundHandler()).ServeHTTP(response, request)
		want := http.StatusConflict
		if row.code == assent.ErrDenied {
			want = http.StatusForbidden
		}
		equal(t, response.Code, want)
	})
}

func TestOutcomesAreThoseOfLibtx(t *testing.T) {
	header := string(must(os.ReadFile(os.Getenv("ASSENT_ROOT") + "/libtx/libtx.h")))
	matches := regexp.MustCompile(`(?m)^    TX_OUTCOME_(\w+),`).FindAllStringSubmatch(header, -1)
	outcomes := []assent.Outcome{assent.Committed, assent.Aborted, assent.Pending, assent.Forgotten}
	equal(t, len(matches), len(outcomes))
	for i, outcome := range outcomes {
		equal(t, int(outcome), 1+i)
		equal(t, outcome.String(), strings.ToLower(matches[i][1]))
	}
}
