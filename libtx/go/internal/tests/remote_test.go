package tests

import (
	"bufio"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"assent"
)

func TestRemoteArguments(t *testing.T) {
	type level int8
	price, text := assent.Number("0.10"), "it's"
	client := newClient(t, assent.Options{})
	is(t, client.Transact(ctx, func(tx *assent.Tx) error {
		for _, c := range []struct {
			resource, query string
			arg             any
			want            string
		}{
			{"bank_a", "$1::text", &text, "{it's true}"},
			{"bank_a", "$1::text", "", "{ true}"},
			{"bank_a", "$1::text", nil, "{ false}"},
			{"bank_a", "$1::text", sql.NullString{}, "{ false}"},
			{"bank_a", "$1::bytea", []byte(nil), "{ false}"},
			{"bank_a", "$1::bytea", []byte{}, `{\x true}`},
			{"bank_a", "$1::bytea", []byte{0, 255}, `{\x00ff true}`},
			{"bank_a", "$1::bool", true, "{t true}"},
			{"bank_a", "$1::int", level(-3), "{-3 true}"},
			{"bank_a", "$1::float8", float32(0.1), "{0.1 true}"},
			{"bank_a", "$1::float8", math.Inf(1), "{Infinity true}"},
			{"bank_a", "$1::timestamptz AT TIME ZONE 'UTC'", time.Date(2026, 1, 2, 3, 4, 5, 6000, time.FixedZone("", 7200)),
				"{2026-01-02 01:04:05.000006 true}"},
			{"bank_m", "? - 1", uint64(math.MaxUint64), "{18446744073709551614 true}"},
			{"bank_m", "? + 9007199254740993 = 9007199254740993.1", &price, "{1 true}"},
			{"bank_m", "? + 9007199254740993 = 9007199254740993.2", price, "{0 true}"},
			{"bank_m", "?", []byte{0, 255}, "{\x00\xff true}"},
		} {
			result := must(tx.Exec(ctx, c.resource, "SELECT "+c.query+" AS v", c.arg))
			equal(t, fmt.Sprint(result.Columns, result.Rows), "[v] [["+c.want+"]]")
		}
		return nil
	}), nil)
}

type document map[string]string

func (d document) Value() (driver.Value, error) { return json.Marshal(d) }

func TestRemoteJSON(t *testing.T) {
	is(t, newClient(t, assent.Options{}).Transact(ctx, func(tx *assent.Tx) error {
		for _, text := range []string{"café", `a\b`, "\"<\n"} {
			raw := json.RawMessage(must(json.Marshal(document{"k": text})))
			for _, arg := range []any{document{"k": text}, raw} {
				ask := func(resource, query string) string { return must(tx.Exec(ctx, resource, query, arg)).Rows[0][0].String }
				equal(t, ask("bank_a", "SELECT jsonb_extract_path_text($1, 'k')"), text)
				equal(t, ask("bank_a", "SELECT encode($1, 'hex')"), fmt.Sprintf("%x", []byte(raw)))
				equal(t, ask("bank_m", "SELECT JSON_UNQUOTE(JSON_EXTRACT(?, '$.k'))"), text)
				equal(t, ask("bank_m", "SELECT HEX(?)"), fmt.Sprintf("%X", []byte(raw)))
			}
		}
		return nil
	}), nil)
}

func TestRemoteErrors(t *testing.T) {
	client := newClient(t, assent.Options{})
	execute := func(resource, text string, args ...any) error {
		return client.Transact(ctx, func(tx *assent.Tx) error { return second(tx.Exec(ctx, resource, text, args...)) })
	}
	e := as[*assent.Error](t, execute("bank_a", failing))
	is(t, e, assent.ErrStatement)
	equal(t, fmt.Sprintf("%s %s %v", e.Resource, e.SQLState, e.Retryable), "bank_a 23505 false")
	equal(t, as[*assent.Error](t, execute("bank_m", failing)).Number, 1062)
	is(t, execute("bank_a", "SELECT 1\x00; SELECT 2"), assent.ErrInvalid)
	is(t, execute("bank_a", "SELECT $1", "a\x00b"), assent.ErrInvalid)
	is(t, execute("bank_a", "SELECT $1", []int{1}), assent.ErrInvalid)
}

func askStock(request string) string {
	service := must(net.Dial("tcp", "127.0.0.1:"+os.Getenv("STAGE_STOCK_PORT")))
	defer service.Close()
	fmt.Fprintln(service, request)
	return strings.TrimSpace(must(bufio.NewReader(service).ReadString('\n')))
}

func TestRowJobAndServiceCommitTogether(t *testing.T) {
	s, job := newScene(t, "mysql"), []byte("a\x00\xff")
	var bolts int
	askStock("put bolt 2")
	must(fmt.Sscanf(askStock("count bolt"), "ok %d", &bolts))
	for _, end := range []error{errUser, nil} {
		end := end
		is(t, s.client.Transact(ctx, func(tx *assent.Tx) error {
			must(s.bank.conn(tx).ExecContext(ctx, debit))
			equal(t, must(tx.Exec(ctx, "bank_b", credit)).Affected, 1)
			must(tx.Exec(ctx, "jobs", "RPUSH", "go-jobs", job))
			equal(t, askStock("take "+must(tx.Export("stock"))+" bolt 1"), "ok")
			return end
		}), end)
	}
	s.expectTransfers(1)
	equal(t, askStock("count bolt"), fmt.Sprint("ok ", bolts-1))

	redis := must(net.Dial("tcp", "127.0.0.1:"+os.Getenv("STAGE_JOBS_PORT")))
	defer redis.Close()
	fmt.Fprint(redis, "LRANGE go-jobs 0 -1\r\nDEL go-jobs\r\n")
	reply := must(bufio.NewReader(redis).ReadString(':'))
	equal(t, reply, "*1\r\n$3\r\n"+string(job)+"\r\n:")
}
