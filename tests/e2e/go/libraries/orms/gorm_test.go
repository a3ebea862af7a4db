package orms

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
	"gorm.io/plugin/dbresolver"

	"assent"
	"assent/libraries/internal/stage"
)

type Customer struct {
	ID        int
	Name      string
	Orders    []Order
	DeletedAt gorm.DeletedAt
}

type Order struct {
	ID, CustomerID int
	Item           string
}

// AfterCreate writes through the hook's transaction, and may fail after that.
func (c *Customer) AfterCreate(tx *gorm.DB) error {
	if c.Name != "audited" && c.Name != "rejected" {
		return nil
	}
	err := tx.Create(&Order{ID: 90 + c.ID, CustomerID: c.ID, Item: "audit"}).Error
	if err == nil && c.Name == "rejected" {
		return errUser
	}
	return err
}

func dialect(pool *sql.DB, resource string) gorm.Dialector {
	if resource == "bank_m" {
		return mysql.New(mysql.Config{Conn: pool})
	}
	return postgres.New(postgres.Config{Conn: pool})
}

var gormConfigs = map[string]gorm.Config{
	"default":                {},
	"PrepareStmt":            {PrepareStmt: true, PrepareStmtMaxSize: 3},
	"SkipDefaultTransaction": {SkipDefaultTransaction: true, PrepareStmt: true},
	"others": {DisableNestedTransaction: true, CreateBatchSize: 2, FullSaveAssociations: true,
		DefaultTransactionTimeout: time.Hour, DefaultContextTimeout: time.Hour},
}

func customers(ids ...int) (list []Customer) {
	for _, id := range ids {
		list = append(list, Customer{ID: id, Name: "new"})
	}
	return list
}

// Each program begins with the customer 1, who has the order 1.
var gormPrograms = map[string]func(db *gorm.DB) error{
	"associations": func(db *gorm.DB) error {
		c := Customer{ID: 2, Orders: []Order{{ID: 2}, {ID: 3}}}
		return errors.Join(db.Create(&c).Error, db.Model(&c).Association("Orders").Replace(&Order{ID: 4}),
			db.Select(clause.Associations).Delete(&Customer{ID: 1}).Error)
	},
	"Save_and_upsert": func(db *gorm.DB) error {
		return errors.Join(db.Save(&Customer{ID: 2, Name: "saved"}).Error,
			db.Clauses(clause.OnConflict{UpdateAll: true}).Create(customers(1, 3)).Error,
			db.FirstOrCreate(&Customer{}, Customer{ID: 4}).Error)
	},
	"CreateInBatches": func(db *gorm.DB) error { return db.CreateInBatches(customers(2, 3, 4, 5, 6), 2).Error },
	"failed_batch":    func(db *gorm.DB) error { return db.CreateInBatches(customers(2, 3, 1), 2).Error },
	"FindInBatches": func(db *gorm.DB) error {
		var found []Customer
		return errors.Join(db.Create(customers(2, 3)).Error, db.Preload("Orders").FindInBatches(&found, 2, func(tx *gorm.DB, _ int) error {
			for i := range found {
				found[i].Name = fmt.Sprint(len(found[i].Orders))
			}
			return tx.Save(&found).Error
		}).Error)
	},
	"hook":        func(db *gorm.DB) error { return db.Create(&Customer{ID: 2, Name: "audited"}).Error },
	"failed_hook": func(db *gorm.DB) error { return db.Create(&Customer{ID: 2, Name: "rejected"}).Error },
	"nested": func(db *gorm.DB) error {
		return db.Transaction(func(tx *gorm.DB) error {
			_ = tx.Transaction(func(tx *gorm.DB) error { return errors.Join(tx.Create(customers(2)).Error, errUser) })
			return tx.Transaction(func(tx *gorm.DB) error { return tx.Create(customers(3)).Error })
		})
	},
	"SavePoint": func(db *gorm.DB) error {
		return errors.Join(db.Create(customers(2)).Error, db.Session(&gorm.Session{}).SavePoint("p").Error, db.Create(customers(3)).Error,
			db.Session(&gorm.Session{}).RollbackTo("p").Error, db.Create(customers(4)).Error)
	},
	"sessions": func(db *gorm.DB) error {
		return errors.Join(db.Session(&gorm.Session{NewDB: true}).Create(customers(2)).Error,
			db.Session(&gorm.Session{DryRun: true}).Create(customers(3)).Error,
			db.Session(&gorm.Session{SkipHooks: true}).Create(&Customer{ID: 4, Name: "rejected"}).Error,
			db.Session(&gorm.Session{PrepareStmt: true}).Create(customers(5)).Error)
	},
	"row_lock": func(db *gorm.DB) error {
		var c Customer
		err := db.Clauses(clause.Locking{Strength: "UPDATE"}).First(&c).Error
		return errors.Join(err, db.Model(&c).Update("name", c.Name+"!").Error)
	},
	"generics": func(db *gorm.DB) error {
		ctx := db.Statement.Context
		return errors.Join(gorm.G[Customer](db).Create(ctx, &Customer{ID: 2}), second(gorm.G[Order](db).Where("id = 1").Delete(ctx)))
	},
}

// A gormScene has the tables customers and orders.
type gormScene struct {
	scene
	resource string
	plain    *gorm.DB
}

func withGORM(t *testing.T, test func(s gormScene)) {
	for name, resource := range map[string]string{"postgresql": "bank_a", "mysql": "bank_m"} {
		t.Run(name, func(t *testing.T) {
			s := gormScene{scene: newScene(t, libraries[0], resource), resource: resource}
			s.plain = must(gorm.Open(dialect(s.observer, resource), &gorm.Config{DisableForeignKeyConstraintWhenMigrating: true}))
			must(0, s.plain.AutoMigrate(&Customer{}, &Order{}))
			defer s.plain.Migrator().DropTable(&Customer{}, &Order{})
			test(s)
		})
	}
}

func (s gormScene) open(pool *sql.DB, config gorm.Config) *gorm.DB {
	config.Logger = logger.Discard
	return must(gorm.Open(dialect(pool, s.resource), &config))
}

// observe describes the result of run, and the rows that it leaves.
func (s gormScene) observe(run func() error) string {
	for _, text := range []string{"DELETE FROM orders", "DELETE FROM customers", "INSERT INTO customers (id, name) VALUES (1, 'old')",
		"INSERT INTO orders VALUES (1, 1, 'old')"} {
		must(s.observer.Exec(text))
	}
	err := run()
	var left []Customer
	var orders []Order
	must(0, errors.Join(s.plain.Order("id").Find(&left).Error, s.plain.Order("id").Find(&orders).Error))
	return fmt.Sprint(err != nil, left, orders)
}

// compare runs the program in a transaction of own, and in one of Assent on ours.
func (s gormScene) compare(name string, own, ours *gorm.DB, program func(*gorm.DB) error) {
	s.Helper()
	for _, result := range []error{nil, errUser} {
		work := func(db *gorm.DB) error { return errors.Join(program(db), result) }
		want := s.observe(func() error { return own.Transaction(work) })
		var err error
		got := s.observe(func() error {
			err = s.do(func(ctx context.Context) error { return work(ours.WithContext(ctx)) })
			return err
		})
		if got != want {
			s.Errorf("%s: got %s (%v), want %s", name, got, err, want)
		}
	}
}

func TestGORMOptions(t *testing.T) {
	withGORM(t, func(s gormScene) {
		pool := stage.OpenDB(s, s.resource)
		pool.SetMaxOpenConns(1)
		for configName, config := range gormConfigs {
			ours := s.open(assent.Open(s.resource, pool), config)
			config.PrepareStmtMaxSize = 0 // GORM's own transaction may close an evicted statement while it reads rows.
			own := s.open(stage.OpenDB(s, s.resource), config)
			for name, program := range gormPrograms {
				s.compare(configName+"/"+name, own, ours, program)
			}
		}
	})
}

// The replica is another database, in which the tables are missing.
func TestGORMReadsFromThePrimary(t *testing.T) {
	withGORM(t, func(s gormScene) {
		for _, config := range []gorm.Config{{}, {PrepareStmt: true}} {
			orders := assent.Open(s.resource, stage.OpenDB(s, s.resource))
			replica := assent.Open(s.resource, stage.OpenDB(s, "bank_b"), assent.ReplicaOf(orders))
			db := s.open(orders, config)
			s.is(db.Use(dbresolver.Register(dbresolver.Config{Replicas: []gorm.Dialector{dialect(replica, s.resource)}})), nil)
			for _, name := range []string{"FindInBatches", "Save_and_upsert"} {
				s.compare(name, db, db, gormPrograms[name])
			}
			s.equal(db.First(&Customer{}).Error != nil, true)
		}
	})
}

func TestGORMPreparesWithMoreTransactionsThanConnections(t *testing.T) {
	withGORM(t, func(s gormScene) {
		pool := stage.OpenDB(s, s.resource)
		pool.SetMaxOpenConns(1)
		db := s.open(assent.Open(s.resource, pool), gorm.Config{PrepareStmt: true})
		count := func(ctx context.Context) error { return db.WithContext(ctx).Model(&Order{}).Count(new(int64)).Error }
		holds := make(chan bool)
		atOnce(2, func(i int) {
			s.is(s.client.Do(background, func(ctx context.Context) error {
				if i == 0 {
					s.is(db.WithContext(ctx).Create(&Order{ID: 1}).Error, nil)
					close(holds)
					stage.Until(s, "the other waits for the pool", func() bool { return pool.Stats().WaitCount > 0 })
				}
				<-holds
				return count(ctx)
			}), nil)
		})
	})
}
