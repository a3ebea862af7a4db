package tests

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"os"
	"testing"

	"github.com/lib/pq"

	"assent"
	"assent/internal/anypgx"
)

func withPostgreSQL(t *testing.T, test func(t *testing.T, s scene, proxy *muteProxy, db *sql.DB)) {
	for _, name := range []string{"pgx", "pq"} {
		name := name
		t.Run(name, func(t *testing.T) {
			s := newScene(t, name)
			proxy := s.useProxy(name)
			s.bank.db.SetMaxOpenConns(1)
			test(t, s, proxy, assent.Open("bank_a", s.bank.db))
		})
	}
}

// countRequests returns the least of several runs, because a connection's first ones and a refresh take more.
func (s scene) countRequests(proxy *muteProxy, work func(context.Context) error, options ...assent.TxOption) int32 {
	s.Helper()
	var least int32
	for i := 0; i < 6; i++ {
		proxy.requests.Store(0)
		is(s.T, s.client.Do(ctx, work, options...), nil)
		if n := proxy.requests.Load(); i == 0 || n < least {
			least = n
		}
	}
	return least
}

const returning = debit + " RETURNING balance"

func TestRequestsForOneDatabase(t *testing.T) {
	withPostgreSQL(t, func(t *testing.T, s scene, proxy *muteProxy, db *sql.DB) {
		query := func(text string) func(context.Context) error {
			return func(ctx context.Context) error {
				return db.QueryRowContext(ctx, text).Scan(new(int))
			}
		}
		serializable := assent.Isolation(sql.LevelSerializable)
		equal(t, s.countRequests(proxy, query(selected), assent.ReadOnly(), serializable), 3)
		equal(t, s.countRequests(proxy, query(selected)), 3)
		equal(t, s.countRequests(proxy, query(returning)), 4)
		equal(t, s.countRequests(proxy, query(returning), serializable), 4)
		equal(t, s.countRequests(proxy, func(ctx context.Context) error { // GORM writes like this.
			tx := must(db.BeginTx(ctx, nil))
			must(tx.ExecContext(ctx, debit))
			return tx.Commit()
		}), 7)
		equal(t, s.countRequests(proxy, func(ctx context.Context) error {
			s.bank.conn(assent.FromContext(ctx))
			return nil
		}), 0)
		equal(t, s.countRequests(proxy, func(ctx context.Context) error {
			s.other.conn(assent.FromContext(ctx)) // It stays unused.
			return query(returning)(ctx)
		}), 4)
	})
}

func TestRequestsForSetLocal(t *testing.T) {
	withPostgreSQL(t, func(t *testing.T, s scene, proxy *muteProxy, db *sql.DB) {
		count := func(transactions int) int32 {
			return s.countRequests(proxy, func(ctx context.Context) error {
				for i := range transactions {
					tx := must(db.BeginTx(ctx, nil))
					must(tx.Exec(fmt.Sprint("SET LOCAL app.tenant = ", i)))
					is(t, tx.Commit(), nil)
				}
				return nil
			})
		}
		equal(t, count(3)-count(2), 4) // the program's three, and one that ends the previous setting
	})
}

// An unnoticed write would take the reader's check first.
func TestPgxShowsItsWrites(t *testing.T) {
	s := newScene(t, "pgx")
	proxy := s.useProxy("pgx")
	pool := must(anypgx.NewPool(ctx, os.Getenv("STAGE_BANK_A")+" sslmode=disable pool_max_conns=1"))
	defer pool.Close()
	for name, write := range map[string]func(pgxDBTX) error{
		"Query":    func(db pgxDBTX) error { return second(db.Query(ctx, returning)) },
		"QueryRow": func(db pgxDBTX) error { return db.QueryRow(ctx, returning).Scan(new(int)) },
		"batch": func(db pgxDBTX) error {
			return db.SendBatch(ctx, makeBatch(returning)).QueryRow().Scan(new(int))
		},
	} {
		write := write
		t.Log(name)
		equal(t, s.countRequests(proxy, func(ctx context.Context) error {
			must(s.other.conn(assent.FromContext(ctx)).ExecContext(ctx, credit))
			return write(must(anypgx.Connect(ctx, assent.FromContext(ctx), "bank_a", pool)))
		}), 4)
	}
	s.expectTransfers(18)
	is(t, s.client.Transact(ctx, func(tx *assent.Tx) error {
		return must(anypgx.Connect(ctx, tx, "bank_a", pool)).SendBatch(ctx, makeBatch()).Close()
	}), nil)
}

func TestReadOnly(t *testing.T) {
	withClients(t, func(t *testing.T, s scene) {
		db := assent.Open(s.bank.resource, s.bank.db)
		for i := 0; i < 2; i++ {
			err := s.client.Do(ctx, func(ctx context.Context) error { return second(db.ExecContext(ctx, debit)) }, assent.ReadOnly())
			says(t, err, s.bank.choose("read-only transaction", "READ ONLY transaction"))
			is(t, s.client.Do(ctx, func(ctx context.Context) error {
				tx := must(db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true}))
				is(t, tx.QueryRow(selected).Scan(new(int)), nil)
				return tx.Commit()
			}, assent.ReadOnly()), nil)
			is(t, s.client.Do(ctx, func(ctx context.Context) error {
				_, _ = db.ExecContext(ctx, "SELECT missing FROM accounts")
				return nil
			}, assent.ReadOnly()), assent.ErrRolledBack)
			is(t, s.transfer(ctx, nothing), nil)
		}
		s.expectTransfers(2)
	})
}

func TestReadOnlyPartNeedsAReadOnlyJoin(t *testing.T) {
	s := newCallScene(t, "pgx")
	for _, options := range [][]assent.TxOption{nil, {assent.ReadOnly()}} {
		err := s.client.Do(ctx, func(ctx context.Context) error {
			return assent.FromContext(ctx).Call("bank", func(callContext string) (string, error) {
				vote, _ := s.service.Join(assent.Outside(ctx), callContext, func(ctx context.Context) error {
					return s.service.Do(ctx, func(context.Context) error { return nil }, assent.ReadOnly())
				}, options...)
				return vote, nil
			})
		})
		if options == nil {
			says(t, err, "not read-only")
		} else {
			is(t, err, nil)
		}
	}
}

func TestFailuresOfTheFirstStatement(t *testing.T) {
	withPostgreSQL(t, func(t *testing.T, s scene, _ *muteProxy, db *sql.DB) {
		for name, fail := range map[string]func(context.Context) error{
			"argument": func(ctx context.Context) error { return second(db.ExecContext(ctx, "SELECT $1::int", func() {})) },
			"prepare": func(ctx context.Context) error {
				return second(s.bank.conn(assent.FromContext(ctx)).PrepareContext(ctx, "SELECT ,"))
			},
			"session": func(ctx context.Context) error {
				return second(db.ExecContext(ctx, "SELECT pg_terminate_backend(pg_backend_pid())"))
			},
			"then a savepoint": func(ctx context.Context) error {
				_, _ = db.ExecContext(ctx, failing)
				return second(db.ExecContext(ctx, "SAVEPOINT s"))
			},
		} {
			t.Log(name)
			is(t, s.transfer(ctx, nothing), nil)
			is(t, s.client.Do(ctx, func(ctx context.Context) error {
				equal(t, fail(ctx) != nil, true)
				return nil
			}), assent.ErrRolledBack)
		}
		is(t, s.transfer(ctx, nothing), nil)
		s.expectTransfers(5)
	})
}

// endingContext ends just after the turnstile has checked it.
type endingContext struct {
	context.Context
	cancel context.CancelFunc
}

func (c endingContext) Err() error {
	defer c.cancel()
	return c.Context.Err()
}

// pgx sends nothing if the context has ended. A branch without its marker would look as if the program had ended it.
func TestContextEndsBeforeTheMarkerLeaves(t *testing.T) {
	s := newScene(t, "pgx")
	for _, goesOn := range []bool{false, true} {
		goesOn := goesOn
		err := s.client.Transact(ctx, func(tx *assent.Tx) error {
			conn := s.bank.conn(tx)
			must(conn.ExecContext(ctx, debit))
			inner, cancel := context.WithCancel(ctx)
			defer cancel()
			is(t, second(conn.ExecContext(endingContext{inner, cancel}, "SET LOCAL lock_timeout = 0")), context.Canceled)
			if goesOn {
				must(conn.ExecContext(ctx, debit))
			}
			return nil
		})
		is(t, err, assent.ErrRolledBack)
	}
	is(t, s.transfer(ctx, nothing), nil)
	s.expectTransfers(1)
}

func TestStandbyRefusesSerializable(t *testing.T) {
	for _, name := range []string{"pgx", "pq"} {
		client, db := newClient(t, assent.Options{}), assent.Open("bank_b", sql.OpenDB(connect(name, "standby", false)))
		defer db.Close()
		read := func(ctx context.Context) error { return db.QueryRowContext(ctx, selected).Scan(new(int)) }
		is(t, client.Do(ctx, read), nil)
		err := client.Do(ctx, read, assent.Isolation(sql.LevelSerializable))
		is(t, err, assent.ErrStatement)
		says(t, err, "cannot set the isolation level", "hot standby")
	}
}

// A trigger's warning stands for the one with which the server stops waiting for its standby.
func TestSynchronousStandbyNeedsAnAgentOnlyAfterAWarning(t *testing.T) {
	s := newScene(t, "pgx")
	admin := s.other.observer
	must(admin.Exec(`CREATE TABLE noisy (is_warning bool); GRANT ALL ON noisy TO app;
		CREATE FUNCTION noise() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF NEW.is_warning THEN RAISE WARNING 'loud'; ELSE RAISE NOTICE 'quiet'; END IF; RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER noise AFTER INSERT ON noisy INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION noise()`))
	setStandby := func(names string) {
		must(admin.Exec("ALTER SYSTEM SET synchronous_standby_names = '" + names + "'"))
		must(admin.Exec("SELECT pg_reload_conf()"))
		until(t, "the setting applies", func() bool {
			return s.other.ask("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == len(names)
		})
	}
	setStandby("*")
	defer func() { setStandby(""); must(admin.Exec("DROP TABLE noisy; DROP FUNCTION noise")) }()

	var heard []string
	hear := func(message string) { heard = append(heard, message) }
	for _, connector := range []driver.Connector{
		pq.ConnectorWithNoticeHandler(connect("pq", "bank_b", false), func(e *pq.Error) { hear(e.Message) }),
		must(anypgx.NewHearingConnector(os.Getenv("STAGE_BANK_B")+" sslmode=disable", hear)),
	} {
		db := assent.Open("bank_b", sql.OpenDB(connector))
		defer db.Close()
		insert := func(isWarning bool) func(context.Context) error {
			return func(ctx context.Context) error {
				return second(db.ExecContext(ctx, "INSERT INTO noisy VALUES ($1)", isWarning))
			}
		}
		heard = nil
		resume := pause(t, "AGENT")
		for i := 0; i < 2; i++ {
			is(t, s.client.Do(ctx, insert(false)), nil)
		}
		result := inBackground(func() error { return s.client.Do(ctx, insert(true)) })
		until(t, "the server has committed", func() bool { return s.other.ask("SELECT count(*) FROM noisy WHERE is_warning") > 0 })
		must(admin.Exec("DELETE FROM noisy"))
		equal(t, len(result), 0)
		resume()
		is(t, <-result, nil)
		is(t, insert(false)(ctx), nil)
		equal(t, fmt.Sprint(heard), "[quiet quiet loud quiet]")
	}
}
