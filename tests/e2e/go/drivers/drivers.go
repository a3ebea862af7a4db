// Package drivers pins the drivers of `make test-go`. Its imports keep them in go.mod.
package drivers

import (
	_ "assent/assentpgx"
	_ "assent/assentpgx4"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v4/stdlib"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
)
