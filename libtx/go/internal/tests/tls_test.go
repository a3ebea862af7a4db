package tests

import (
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"

	"assent"

	"github.com/lib/pq"
)

// With STAGE_WITH_AUTHORITY=1, Assent uses certificates, and the driver has its own TLS too.
func TestTLSBesideTheDriversOwn(t *testing.T) {
	sslmode := os.Getenv("STAGE_SSLMODE")
	client := must(assent.NewClient(assent.Options{ConnectTimeout: patience}))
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
	is(t, err, nil)
	equal(t, b.ask("SELECT balance FROM accounts WHERE id = 1"), 1010)
}

func TestTLSOffIsRefusedUnlessInsecure(t *testing.T) {
	_, err := assent.NewClient(assent.Options{TLS: "off"})
	equal(t, strings.Contains(fmt.Sprint(err), "always uses TLS. Remove the setting"), true)
	must(assent.NewClient(assent.Options{TLS: "off", Insecure: true})).Close()
}

func TestTLSFilesReachLibtx(t *testing.T) {
	_, err := assent.NewClient(assent.Options{TLSCA: "/nonexistent/ca", TLSCert: "cert", TLSKey: "key"})
	equal(t, strings.Contains(fmt.Sprint(err), "/nonexistent/ca"), true)
}
