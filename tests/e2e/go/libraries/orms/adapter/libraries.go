package main

// The other files are links to the Go module's adapter for the shared scenarios. This one sends their statements through
// an ORM. sqlc is missing, because it runs only the statements that it has compiled.

import (
	"context"
	"database/sql"
	"strings"

	entsql "entgo.io/ent/dialect/sql"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"assent"
)

type run func(ctx context.Context, statement string) error

// libraries has a function for each name. Its driver is "pgx" or "mysql".
var libraries = map[string]func(handle *sql.DB, driver string) (run, error){
	"gorm": func(handle *sql.DB, driver string) (run, error) {
		dialect := postgres.New(postgres.Config{Conn: handle})
		if driver == "mysql" {
			dialect = mysql.New(mysql.Config{Conn: handle})
		}
		db, err := gorm.Open(dialect, &gorm.Config{Logger: logger.Discard})
		return func(ctx context.Context, statement string) error { return db.WithContext(ctx).Exec(statement).Error }, err
	},
	"bun": func(handle *sql.DB, driver string) (run, error) {
		db := bun.NewDB(handle, pgdialect.New())
		if driver == "mysql" {
			db = bun.NewDB(handle, mysqldialect.New())
		}
		return func(ctx context.Context, statement string) error { return second(db.NewRaw(statement).Exec(ctx)) }, nil
	},
	"sqlx": func(handle *sql.DB, driver string) (run, error) {
		db := sqlx.NewDb(handle, driver)
		return func(ctx context.Context, statement string) error { return second(db.ExecContext(ctx, statement)) }, nil
	},
	"ent": func(handle *sql.DB, driver string) (run, error) {
		db := entsql.OpenDB(map[string]string{"pgx": "postgres", "mysql": "mysql"}[driver], handle)
		return func(ctx context.Context, statement string) error { return db.Exec(ctx, statement, []any{}, nil) }, nil
	},
}

func second[T any](_ T, err error) error { return err }

func init() {
	for name, open := range libraries {
		for _, driver := range []string{"pgx", "mysql"} {
			drivers[driver+"_"+name] = func(port string) (pool, error) {
				plain, err := drivers[driver](port)
				if err != nil {
					return nil, err
				}
				resource := strings.Fields(input.Text())[1] // of the command `connect`
				p := libraryPool{handle: assent.Open(resource, plain.(sqlPool).db)}
				p.run, err = open(p.handle, driver)
				return p, err
			}
		}
	}
}

type libraryPool struct {
	handle *sql.DB
	run    run
}

func (p libraryPool) close() { p.handle.Close() }

func (p libraryPool) enlist(ctx context.Context, t *assent.Tx, resource string) (execute, error) {
	return func(statement string) error { return p.run(ctx, statement) }, second(t.Conn(ctx, resource, p.handle))
}
