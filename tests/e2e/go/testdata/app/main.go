// App is a user's program. It moves 10 from PostgreSQL to MariaDB, and prints how both balances have changed.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"

	"assent"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func balance(db *sql.DB) (n int) {
	err := db.QueryRow("SELECT balance FROM accounts WHERE id = 1").Scan(&n)
	return must(n, err)
}

func main() {
	ctx := context.Background()
	a := must(sql.Open("postgres", os.Getenv("STAGE_BANK_A")+" sslmode=disable"))
	m := must(sql.Open("mysql", "app@tcp(127.0.0.1:"+os.Getenv("STAGE_BANK_M_PORT")+")/bank"))
	client := must(assent.NewClient(assent.Options{}))
	defer client.Close()

	beforeA, beforeM := balance(a), balance(m)
	err := client.Transact(ctx, func(t *assent.Tx) error {
		must(must(t.Conn(ctx, "bank_a", a)).ExecContext(ctx, "UPDATE accounts SET balance = balance - 10 WHERE id = 1"))
		must(must(t.Conn(ctx, "bank_m", m)).ExecContext(ctx, "UPDATE accounts SET balance = balance + 10 WHERE id = 1"))
		return nil
	})
	fmt.Println(balance(a)-beforeA, balance(m)-beforeM, err)
}
