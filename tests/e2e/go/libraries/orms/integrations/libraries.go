package main

// The other files are links to the Go module's adapter for the rules. This one sends the steps of the checks for
// integrations through the library that the second argument names.

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"sync"

	entsql "entgo.io/ent/dialect/sql"
	"github.com/hibiken/asynq"
	"github.com/jmoiron/sqlx"
	"github.com/redis/go-redis/v9"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"assent/assentasynq"
	"assent/libraries/orms/ent"
	mysqlc "assent/libraries/orms/sqlc/mysql"
	"assent/libraries/orms/sqlc/postgresql"
)

type Mark struct {
	Program int
	Mark    string
}

// A store is a library on one handle. If it has no exec or read, the handle does that step.
type store struct {
	save func(ctx context.Context, m Mark) error
	exec func(ctx context.Context, text string) error
	read func(ctx context.Context, text string, value *string) error
}

func choose[T any](postgreSQL, mySQL T) T {
	if os.Args[1] == "mysql" {
		return mySQL
	}
	return postgreSQL
}

func second[T any](_ T, err error) error { return err }

func get[T any](value T, err error) T {
	must(err)
	return value
}

func openGORM(handle *sql.DB) store {
	db := get(gorm.Open(choose(postgres.New(postgres.Config{Conn: handle}), mysql.New(mysql.Config{Conn: handle})),
		&gorm.Config{Logger: logger.Discard, PrepareStmt: os.Args[2] == "gorm_prepared"}))
	return store{
		func(ctx context.Context, m Mark) error { return db.WithContext(ctx).Create(&m).Error },
		func(ctx context.Context, text string) error { return db.WithContext(ctx).Exec(text).Error },
		func(ctx context.Context, text string, value *string) error {
			return db.WithContext(ctx).Raw(text).Scan(value).Error
		},
	}
}

var libraries = map[string]func(handle *sql.DB) store{
	"gorm":          openGORM,
	"gorm_prepared": openGORM,
	"bun": func(handle *sql.DB) store {
		db := bun.NewDB(handle, pgdialect.New())
		if choose(false, true) {
			db = bun.NewDB(handle, mysqldialect.New())
		}
		return store{
			func(ctx context.Context, m Mark) error { return second(db.NewInsert().Model(&m).Exec(ctx)) },
			func(ctx context.Context, text string) error { return second(db.NewRaw(text).Exec(ctx)) },
			func(ctx context.Context, text string, value *string) error { return db.NewRaw(text).Scan(ctx, value) },
		}
	},
	"sqlx": func(handle *sql.DB) store {
		db := sqlx.NewDb(handle, os.Args[1])
		return store{
			save: func(ctx context.Context, m Mark) error {
				return second(db.NamedExecContext(ctx, "INSERT INTO marks VALUES (:program, :mark)", m))
			},
			read: func(ctx context.Context, text string, value *string) error { return db.GetContext(ctx, value, text) },
		}
	},
	"ent": func(handle *sql.DB) store {
		driver := entsql.OpenDB(choose("postgres", "mysql"), handle)
		db := ent.NewClient(ent.Driver(driver))
		return store{
			save: func(ctx context.Context, m Mark) error {
				return db.Mark.Create().SetID(m.Mark).SetProgram(m.Program).Exec(ctx)
			},
			exec: func(ctx context.Context, text string) error { return driver.Exec(ctx, text, []any{}, nil) },
		}
	},
	"sqlc": func(handle *sql.DB) store {
		return store{save: choose(func(ctx context.Context, m Mark) error {
			return postgresql.New(handle).Save(ctx, postgresql.SaveParams{Program: int64(m.Program), Mark: m.Mark})
		}, func(ctx context.Context, m Mark) error {
			return mysqlc.New(handle).Save(ctx, mysqlc.SaveParams{Program: int64(m.Program), Mark: m.Mark})
		})}
	},
	"asynq": func(handle *sql.DB) store {
		return store{save: func(ctx context.Context, m Mark) error {
			return second(handle.ExecContext(ctx, "INSERT INTO marks VALUES "+choose("($1, $2)", "(?, ?)"), m.Program, m.Mark))
		}}
	},
}

type library struct {
	stores    map[string]store
	tasks     *asynq.Client
	inspector *asynq.Inspector
}

func init() { integration = &library{stores: map[string]store{}} }

func (l *library) open(s settings, handles map[string]*sql.DB) any {
	for resource, handle := range handles {
		l.stores[resource] = libraries[os.Args[2]](handle)
	}
	if os.Args[2] == "asynq" {
		scripts := get(exec.Command(os.Getenv("ASSENT_BUILD") + "/go-asynq-scripts").Output())
		must(os.WriteFile(os.Getenv("STAGE_SCRIPTS_FILE"), scripts, 0o644))
		rdb := redis.NewClient(&redis.Options{Addr: fmt.Sprint("127.0.0.1:", s.Ports["jobs"])})
		l.tasks, l.inspector = assentasynq.NewClient("jobs", rdb), asynq.NewInspectorFromRedisClient(rdb)
	}
	return map[string]bool{"jobs": l.tasks != nil}
}

func (l *library) runStep(ctx context.Context, t task, step []any) (isKnown bool, err error) {
	resource, _ := step[min(1, len(step)-1)].(string)
	text, _ := step[len(step)-1].(string)
	switch db := l.stores[resource]; {
	case step[0] == "save":
		return true, db.save(ctx, Mark{int(step[2].(float64)), text})
	case step[0] == "sql" && db.exec != nil:
		return true, db.exec(ctx, text)
	case step[0] == "read" && db.read != nil:
		if err = db.read(ctx, text, t.value); err == nil {
			t.see(*t.value)
		}
		return true, err
	case step[0] == "job":
		return true, second(l.tasks.EnqueueContext(ctx, asynq.NewTask("mark", []byte(text))))
	case step[0] == "jobs":
		for _, queue := range get(l.inspector.Queues()) {
			for _, task := range get(l.inspector.ListPendingTasks(queue)) {
				t.see(string(task.Payload))
			}
			get(l.inspector.DeleteAllPendingTasks(queue))
		}
		return true, nil
	case step[0] == "apart":
		lists := step[1].([]any)
		return true, t.runTogether(context.WithValue(ctx, barrierKey{}, &barrier{size: len(lists), open: make(chan bool)}), lists)
	case step[0] == "meet":
		ctx.Value(barrierKey{}).(*barrier).meet()
		return true, nil
	}
	return false, nil
}

type barrierKey struct{}

type barrier struct {
	mu            sync.Mutex
	size, arrived int
	open          chan bool
}

func (b *barrier) meet() {
	b.mu.Lock()
	open := b.open
	if b.arrived++; b.arrived%b.size == 0 {
		close(open)
		b.open = make(chan bool)
	}
	b.mu.Unlock()
	<-open
}
