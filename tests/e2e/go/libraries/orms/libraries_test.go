package orms

import (
	"context"
	"database/sql"
	"errors"

	entsql "entgo.io/ent/dialect/sql"
	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"assent/libraries/orms/ent"
	mysqlc "assent/libraries/orms/sqlc/mysql"
	"assent/libraries/orms/sqlc/postgresql"
)

// A store is a program's code for the table accounts, as it is written for one library. It knows nothing of Assent.
type store interface {
	insert(ctx context.Context, id int) error
	increment(ctx context.Context, id int) error
	balance(ctx context.Context, id int) (int, error)
	// A library that cannot nest transactions begins another one on its pool.
	transaction(ctx context.Context, options *sql.TxOptions, work func(store) error) error
	isDuplicate(err error) bool
}

type library struct {
	name string
	open func(orders *sql.DB, isMySQL bool) store
}

var libraries = []library{
	{"gorm", openGORM},
	{"gorm_prepared", func(orders *sql.DB, isMySQL bool) store {
		return gormStore{openGORM(orders, isMySQL).(gormStore).db.Session(&gorm.Session{PrepareStmt: true})}
	}},
	{"bun", openBun},
	{"sqlx", openSqlx},
	{"ent", openEnt},
	{"sqlc", openSqlc},
}

type Account struct {
	ID      int `bun:",pk"`
	Balance int
}

// driverErrors is for libraries that pass the driver's errors on. Programs often test them without errors.As.
type driverErrors struct{}

func (driverErrors) isDuplicate(err error) bool {
	switch err := err.(type) {
	case *pgconn.PgError:
		return err.Code == "23505"
	case *mysqldriver.MySQLError:
		return err.Number == 1062
	}
	return false
}

// finish runs work in a transaction that has begun.
func finish(tx interface {
	Commit() error
	Rollback() error
}, work func() error) error {
	defer func() { _ = tx.Rollback() }()
	if err := work(); err != nil {
		return err
	}
	return tx.Commit()
}

type gormStore struct{ db *gorm.DB }

func openGORM(orders *sql.DB, isMySQL bool) store {
	config := &gorm.Config{TranslateError: true, Logger: logger.Discard}
	if isMySQL {
		db, err := gorm.Open(mysql.New(mysql.Config{Conn: orders}), config)
		return gormStore{must(db, err)}
	}
	db, err := gorm.Open(postgres.New(postgres.Config{Conn: orders}), config)
	return gormStore{must(db, err)}
}

func (s gormStore) insert(ctx context.Context, id int) error {
	return s.db.WithContext(ctx).Create(&Account{ID: id}).Error
}

func (s gormStore) increment(ctx context.Context, id int) error {
	return s.db.WithContext(ctx).Model(&Account{ID: id}).Update("balance", gorm.Expr("balance + 1")).Error
}

func (s gormStore) balance(ctx context.Context, id int) (int, error) {
	account, err := gorm.G[Account](s.db).Where("id = ?", id).First(ctx)
	return account.Balance, err
}

func (s gormStore) transaction(ctx context.Context, options *sql.TxOptions, work func(store) error) error {
	return s.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error { return work(gormStore{tx}) }, options)
}

func (gormStore) isDuplicate(err error) bool { return errors.Is(err, gorm.ErrDuplicatedKey) }

type bunStore struct {
	driverErrors
	db bun.IDB
}

func openBun(orders *sql.DB, isMySQL bool) store {
	if isMySQL {
		db := bun.NewDB(orders, mysqldialect.New())
		return bunStore{db: db}
	}
	db := bun.NewDB(orders, pgdialect.New())
	return bunStore{db: db}
}

func (s bunStore) insert(ctx context.Context, id int) error {
	return second(s.db.NewInsert().Model(&Account{ID: id}).Exec(ctx))
}

func (s bunStore) increment(ctx context.Context, id int) error {
	return second(s.db.NewUpdate().Model(&Account{ID: id}).Set("balance = balance + 1").WherePK().Exec(ctx))
}

func (s bunStore) balance(ctx context.Context, id int) (int, error) {
	account := Account{ID: id}
	err := s.db.NewSelect().Model(&account).WherePK().Scan(ctx)
	return account.Balance, err
}

func (s bunStore) transaction(ctx context.Context, options *sql.TxOptions, work func(store) error) error {
	return s.db.RunInTx(ctx, options, func(_ context.Context, tx bun.Tx) error { return work(bunStore{db: tx}) })
}

type sqlxStore struct {
	driverErrors
	pool *sqlx.DB
	db   sqlx.ExtContext
}

func openSqlx(orders *sql.DB, isMySQL bool) store {
	db := sqlx.NewDb(orders, "pgx")
	if isMySQL {
		db = sqlx.NewDb(orders, "mysql")
	}
	return sqlxStore{pool: db, db: db}
}

func (s sqlxStore) insert(ctx context.Context, id int) error {
	return second(sqlx.NamedExecContext(ctx, s.db, "INSERT INTO accounts VALUES (:id, :balance)", Account{ID: id}))
}

func (s sqlxStore) increment(ctx context.Context, id int) error {
	return second(s.db.ExecContext(ctx, s.db.Rebind("UPDATE accounts SET balance = balance + 1 WHERE id = ?"), id))
}

func (s sqlxStore) balance(ctx context.Context, id int) (int, error) {
	var account Account
	err := sqlx.GetContext(ctx, s.db, &account, s.db.Rebind("SELECT * FROM accounts WHERE id = ?"), id)
	return account.Balance, err
}

func (s sqlxStore) transaction(ctx context.Context, options *sql.TxOptions, work func(store) error) error {
	tx, err := s.pool.BeginTxx(ctx, options)
	if err != nil {
		return err
	}
	return finish(tx, func() error { return work(sqlxStore{pool: s.pool, db: tx}) })
}

type entStore struct{ pool, db *ent.Client }

func openEnt(orders *sql.DB, isMySQL bool) store {
	db := ent.NewClient(ent.Driver(entsql.OpenDB("postgres", orders)))
	if isMySQL {
		db = ent.NewClient(ent.Driver(entsql.OpenDB("mysql", orders)))
	}
	return entStore{db, db}
}

func (s entStore) insert(ctx context.Context, id int) error {
	return s.db.Account.Create().SetID(id).SetBalance(0).Exec(ctx)
}

func (s entStore) increment(ctx context.Context, id int) error {
	return s.db.Account.UpdateOneID(id).AddBalance(1).Exec(ctx)
}

func (s entStore) balance(ctx context.Context, id int) (int, error) {
	account, err := s.db.Account.Get(ctx, id)
	if err != nil {
		return 0, err
	}
	return account.Balance, nil
}

func (s entStore) transaction(ctx context.Context, options *sql.TxOptions, work func(store) error) error {
	tx, err := s.pool.BeginTx(ctx, options)
	if err != nil {
		return err
	}
	return finish(tx, func() error { return work(entStore{s.pool, tx.Client()}) })
}

func (entStore) isDuplicate(err error) bool { return ent.IsConstraintError(err) }

type sqlcQueries interface {
	Insert(ctx context.Context, id int64) error
	Add(ctx context.Context, id int64) error
	Balance(ctx context.Context, id int64) (int64, error)
}

type sqlcStore struct {
	driverErrors
	pool    *sql.DB
	queries sqlcQueries
	withTx  func(*sql.Tx) sqlcQueries
}

func openSqlc(orders *sql.DB, isMySQL bool) store {
	if isMySQL {
		queries := mysqlc.New(orders)
		return sqlcStore{pool: orders, queries: queries, withTx: func(tx *sql.Tx) sqlcQueries { return queries.WithTx(tx) }}
	}
	queries := postgresql.New(orders)
	return sqlcStore{pool: orders, queries: queries, withTx: func(tx *sql.Tx) sqlcQueries { return queries.WithTx(tx) }}
}

func (s sqlcStore) insert(ctx context.Context, id int) error    { return s.queries.Insert(ctx, int64(id)) }
func (s sqlcStore) increment(ctx context.Context, id int) error { return s.queries.Add(ctx, int64(id)) }

func (s sqlcStore) balance(ctx context.Context, id int) (int, error) {
	balance, err := s.queries.Balance(ctx, int64(id))
	return int(balance), err
}

func (s sqlcStore) transaction(ctx context.Context, options *sql.TxOptions, work func(store) error) error {
	tx, err := s.pool.BeginTx(ctx, options)
	if err != nil {
		return err
	}
	s.queries = s.withTx(tx)
	return finish(tx, func() error { return work(s) })
}
