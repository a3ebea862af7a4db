package tests

import (
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"assent"

	"github.com/lib/pq"
)

// The stage has TLS, in Assent and in PostgreSQL, only with ASSENT_TLS=require.
func TestTLSRequireCommitsOnlyOverTLS(t *testing.T) {
	hasTLS := os.Getenv("ASSENT_TLS") == "require"
	options, sslmode := assent.Options{TLS: "require", ConnectTimeout: 3 * time.Second}, "disable"
	if hasTLS {
		options.ConnectTimeout, sslmode = patience, "require"
	}
	client := must(assent.NewClient(options))
	defer client.Close()
	a, b := openBank(t, "pq", "bank_a"), openBank(t, "pq", "bank_b")

	err := client.Transact(ctx, func(tx *assent.Tx) error {
		for resource, statement := range map[string]string{a.resource: debit, b.resource: credit} {
			db := sql.OpenDB(must(pq.NewConnector(os.Getenv("STAGE_"+strings.ToUpper(resource)) + " sslmode=" + sslmode)))
			t.Cleanup(func() { db.Close() })
			conn, err := tx.Conn(ctx, resource, db)
			if err != nil {
				return err
			}
			must(conn.ExecContext(ctx, statement))
		}
		return nil
	})
	if hasTLS {
		is(t, err, nil)
		equal(t, b.ask("SELECT balance FROM accounts WHERE id = 1"), 1010)
	} else if !strings.Contains(fmt.Sprint(err), "does not offer TLS") {
		t.Errorf("got the error %v", err)
	}
}

func TestTLSFilesReachLibtx(t *testing.T) {
	_, err := assent.NewClient(assent.Options{TLS: "require", TLSCA: "/nonexistent/ca", TLSCert: "cert", TLSKey: "key"})
	equal(t, strings.Contains(fmt.Sprint(err), "/nonexistent/ca"), true)
}
