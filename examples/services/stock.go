// The service "stock" reserves an item in MySQL or MariaDB. See README.md.
//
//	stock PORT 'user@tcp(host:port)/database'
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"net"
	"net/http"
	"os"

	_ "github.com/go-sql-driver/mysql"

	"assent"
	"assent/assenthttp"
)

func reserveItem(ctx context.Context, db *sql.DB, order, item string) error {
	if _, err := db.ExecContext(ctx, "INSERT INTO reservations VALUES (?, ?)", order, item); err != nil {
		return err
	}
	// The table's CHECK constraint refuses an item that is sold out.
	result, err := db.ExecContext(ctx, "UPDATE items SET available = available - 1 WHERE id = ?", item)
	if err != nil {
		return err
	}
	count, err := result.RowsAffected()
	if err != nil {
		return err
	}
	if count != 1 {
		return errors.New("no such item")
	}
	return nil
}

// reserve finds the caller's transaction in the request's context. An error status rolls that transaction back.
func reserve(db *sql.DB) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := reserveItem(r.Context(), db, r.FormValue("order"), r.FormValue("item")); err != nil {
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		}
	}
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: stock PORT MYSQL_SOURCE")
	}
	pool, err := sql.Open("mysql", os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	client, err := assent.NewClient(assent.Options{})
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/reservations", reserve(assent.Open("stock_db", pool)))
	log.Print("event=ready")
	log.Fatal(http.Serve(listener, assenthttp.Middleware(client, assent.Callers("checkout"))(mux)))
}
