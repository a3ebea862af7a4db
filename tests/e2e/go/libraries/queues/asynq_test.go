package queues

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime/pprof"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"assent"
	"assent/assentasynq"
	"assent/assenttest"
	"assent/libraries/internal/stage"
)

// withStates runs a test with the option for each state in which a task can begin.
func withStates(t *testing.T, test func(s scene, state string, option asynq.Option)) {
	for _, kind := range []struct {
		name, state string
		option      asynq.Option
	}{
		{"Queue", "pending", asynq.Queue("urgent")},
		{"ProcessIn", "scheduled", asynq.ProcessIn(time.Hour)},
		{"ProcessAt", "scheduled", asynq.ProcessAt(time.Now().Add(time.Hour))},
		{"Group", "aggregating", asynq.Group("digest")},
	} {
		t.Run(kind.name, func(t *testing.T) { test(newScene(t), kind.state, kind.option) })
	}
}

// The rollback comes first, because asynq registers a queue only with its first task.
func TestTaskFollowsTheTransaction(t *testing.T) {
	const payload = "\x00\xff binary"
	withStates(t, func(s scene, state string, option asynq.Option) {
		for _, result := range []error{errUser, nil} {
			s.is(s.debit(func(ctx context.Context) error {
				s.is(s.enqueue(ctx, payload, option), nil)
				s.expect(0)
				return result
			}), result)
		}
		s.expect(1, state+":"+payload)
	})
}

func TestDuplicatesAreReportedAtOnce(t *testing.T) {
	for name, check := range map[string]struct {
		option asynq.Option
		err    error
	}{"TaskID": {asynq.TaskID("4711"), asynq.ErrTaskIDConflict}, "Unique": {asynq.Unique(time.Hour), asynq.ErrDuplicateTask}} {
		t.Run(name, func(t *testing.T) {
			withStates(t, func(s scene, state string, option asynq.Option) {
				twice := func(first, result error) {
					s.is(s.debit(func(ctx context.Context) error {
						s.is(s.enqueue(ctx, "a", option, check.option), first)
						s.is(s.enqueue(ctx, "a", option, check.option), check.err)
						return result
					}), result)
				}
				twice(nil, errUser)
				twice(nil, nil)
				twice(check.err, nil)
				s.is(s.enqueue(s.Context(), "a", option, check.option), check.err)
				s.expect(2, state+":a")
			})
		})
	}
}

func TestDuplicateOfAnotherClientRollsBack(t *testing.T) {
	for name, check := range map[string]struct {
		option asynq.Option
		err    error
	}{"TaskID": {asynq.TaskID("4711"), asynq.ErrTaskIDConflict}, "Unique": {asynq.Unique(time.Hour), asynq.ErrDuplicateTask}} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			rival := asynq.NewClientFromRedisClient(s.rdb)
			s.is(assent.Retry(s.Context(), func(ctx context.Context) error {
				return s.client.Do(ctx, func(ctx context.Context) error {
					must(s.db.ExecContext(ctx, "UPDATE accounts SET balance = balance - 10 WHERE id = 1"))
					err := s.enqueue(ctx, "a", check.option)
					_, _ = rival.Enqueue(mail("a"), check.option)
					return err
				})
			}), check.err)
			s.expect(0, "pending:a")
		})
	}
}

func TestGoroutinesShareTheCheckForDuplicates(t *testing.T) {
	s := newScene(t)
	results := make([]error, 8)
	s.is(s.debit(func(ctx context.Context) error {
		var group sync.WaitGroup
		for i := range results {
			group.Go(func() { results[i] = s.enqueue(ctx, "a", asynq.TaskID("4711")) })
		}
		group.Wait()
		return nil
	}), nil)
	conflicts := 0
	for _, err := range results {
		if errors.Is(err, asynq.ErrTaskIDConflict) {
			conflicts++
		}
	}
	if conflicts != len(results)-1 {
		t.Errorf("got the results %v, want one success", results)
	}
	s.expect(1, "pending:a")
}

func TestRetryDoesNotRepeatATaskOutside(t *testing.T) {
	s := newScene(t)
	s.is(assent.Retry(s.Context(), func(ctx context.Context) error {
		s.is(s.enqueue(ctx, "a"), nil)
		return s.client.Do(ctx, func(ctx context.Context) error {
			_, err := s.db.ExecContext(ctx, "DO $$ BEGIN RAISE serialization_failure; END $$")
			return err
		})
	}), assent.ErrRolledBack)
	s.expect(0, "pending:a")
}

func TestEnqueueWithoutContextTakesPart(t *testing.T) {
	s := newScene(t)
	for _, result := range []error{errUser, nil} {
		s.is(s.debit(func(context.Context) error {
			must(s.tasks.Enqueue(mail("a")))
			return result
		}), result)
		s.is(s.client.Transact(t.Context(), func(*assent.Tx) error {
			must(s.tasks.Enqueue(mail("b")))
			return result
		}), result)
	}
	s.expect(1, "pending:a", "pending:b")
}

func TestUncertainEnqueueIsRefused(t *testing.T) {
	s := newScene(t)
	s.is(s.debit(func(context.Context) error {
		result := make(chan error)
		go func() { result <- s.enqueue(context.Background(), "a") }()
		s.says(<-result, "call EnqueueContext")
		return nil
	}), assent.ErrRolledBack)
	s.says(s.debit(func(context.Context) (err error) {
		pprof.Do(context.Background(), pprof.Labels("span", "1"), func(ctx context.Context) { err = s.enqueue(ctx, "b") })
		return err
	}), "call EnqueueContext")
	s.expect(0)
}

func TestOutsideOfATransaction(t *testing.T) {
	s := newScene(t)
	must(s.tasks.Enqueue(mail("a")))
	s.is(s.debit(func(ctx context.Context) error {
		s.is(s.tasks.Ping(), nil)
		s.is(s.enqueue(assent.Outside(ctx), "b"), nil)
		return errUser
	}), errUser)
	s.expect(0, "pending:a", "pending:b")
}

func TestLateEnqueueIsRefused(t *testing.T) {
	s := newScene(t)
	var late context.Context
	s.is(s.debit(func(ctx context.Context) error { late = ctx; return s.enqueue(ctx, "a", asynq.TaskID("a")) }), nil)
	for _, option := range []asynq.Option{asynq.TaskID("a"), asynq.TaskID("b"), asynq.Queue("new")} {
		s.says(s.enqueue(late, "b", option), "the transaction is over")
	}
	s.expect(1, "pending:a")
}

func TestWorkerEnqueuesAfterTheEndOfItsTransaction(t *testing.T) {
	s := newScene(t)
	ended, result := make(chan bool), make(chan error)
	s.is(s.debit(func(context.Context) error {
		go func() { <-ended; result <- s.enqueue(context.Background(), "a") }()
		return errUser
	}), errUser)
	close(ended)
	s.is(<-result, nil)
	s.expect(0, "pending:a")
}

func TestTransactionOfAnORM(t *testing.T) {
	s := newScene(t)
	db := must(gorm.Open(postgres.New(postgres.Config{Conn: s.db})))
	nested := func(ctx context.Context, payload string, result error) error {
		return db.WithContext(ctx).Transaction(func(*gorm.DB) error { return errors.Join(s.enqueue(ctx, payload), result) })
	}
	s.is(s.debit(func(ctx context.Context) error {
		s.is(nested(ctx, "undone", errUser), errUser)
		return nil
	}), assent.ErrRolledBack)
	s.is(s.debit(func(ctx context.Context) error {
		s.is(nested(ctx, "kept", nil), nil)
		s.is(db.WithContext(ctx).Transaction(func(*gorm.DB) error { return errUser }), errUser)
		return nil
	}), nil)
	s.expect(1, "pending:kept")
}

// failEnqueue ignores the error of a task, and returns the transaction's error.
func (s scene) failEnqueue(text string) error {
	err := s.debit(func(ctx context.Context) error {
		s.says(s.enqueue(ctx, "a"), text)
		return nil
	})
	s.is(err, assent.ErrRolledBack)
	s.expect(0)
	return err
}

func TestScriptThatIsNotAllowed(t *testing.T) {
	s := newScene(t)
	allowScripts(nil)
	defer allowScripts(scriptLines)
	s.is(s.failEnqueue("go run assent/assentasynq/scripts"), assent.ErrRefused)
}

func TestClientOfAnotherDatabase(t *testing.T) {
	s := newScene(t)
	s.tasks = assentasynq.NewClient("jobs", s.connect(&redis.Options{Addr: redisAddress, DB: 1}))
	s.is(s.failEnqueue("the resource has db=0"), assent.ErrRefused)
}

// startRedis returns a client of a server that no agent knows.
func (s scene) startRedis() *redis.Client {
	folder := s.TempDir()
	server := exec.Command("redis-server", "--port", "0", "--unixsocket", "socket", "--save", "")
	server.Dir = folder
	s.is(server.Start(), nil)
	s.Cleanup(func() { _ = server.Process.Kill(); _ = server.Wait() })
	stage.Until(s.T, "Redis listens", func() bool { _, err := os.Stat(folder + "/socket"); return err == nil })
	return s.connect(&redis.Options{Network: "unix", Addr: folder + "/socket"})
}

func TestClientOfAnotherServer(t *testing.T) {
	s := newScene(t)
	s.tasks = assentasynq.NewClient("jobs", s.startRedis())
	s.is(assenttest.New(t).Client.Do(t.Context(), func(ctx context.Context) error { return s.enqueue(ctx, "unchecked") }), nil)
	for range 2 {
		s.is(s.failEnqueue("another server"), assent.ErrRefused)
	}
}

// infoCounter counts a client's INFO commands, and answers them with err unless that is nil.
type infoCounter struct {
	count int
	err   error
}

func (*infoCounter) DialHook(next redis.DialHook) redis.DialHook { return next }
func (*infoCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (c *infoCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		if command.Name() == "info" {
			if c.count++; c.err != nil {
				return c.err
			}
		}
		return next(ctx, command)
	}
}

func TestServerIsComparedOnce(t *testing.T) {
	for user, rule := range map[string]string{"with_info": "+info", "without_info": "-info"} {
		t.Run(user, func(t *testing.T) {
			s, infos := newScene(t), &infoCounter{err: io.EOF}
			must(s.rdb.Do(t.Context(), "ACL", "SETUSER", user, "on", ">secret", "~*", "+@all", rule).Result())
			defer s.rdb.Do(t.Context(), "ACL", "DELUSER", user)
			rdb := s.connect(&redis.Options{Addr: redisAddress, Username: user, Password: "secret"})
			rdb.AddHook(infos)
			s.tasks = assentasynq.NewClient("jobs", rdb)
			s.is(s.failEnqueue("cannot reach Redis"), assent.ErrIO)
			*infos = infoCounter{}
			for range 2 {
				s.is(s.debit(func(ctx context.Context) error { return s.enqueue(ctx, "a") }), nil)
			}
			s.expect(2, "pending:a", "pending:a")
			if infos.count != 1 {
				t.Errorf("the client has sent INFO %d times, want once", infos.count)
			}
		})
	}
}

func TestScriptThatFailsAtTheCommit(t *testing.T) {
	s := newScene(t)
	must(s.rdb.Set(t.Context(), "asynq:{default}:pending", "no list", 0).Result())
	err := s.debit(func(ctx context.Context) error { return s.enqueue(ctx, "a") })
	s.is(err, assent.ErrHazard)
	must(s.rdb.Del(t.Context(), "asynq:{default}:pending").Result())
	s.expect(1)
}

func (s scene) connectToNothing() *redis.Client {
	return s.connect(&redis.Options{Network: "unix", Addr: s.TempDir() + "/none", MaxRetries: -1, DialerRetries: 1})
}

// asynq keeps only the text of a script's error, so the transaction must remember that it was temporary.
func TestRetryAfterRedisWasDown(t *testing.T) {
	s := newScene(t)
	down := s
	down.tasks = assentasynq.NewClient("jobs", s.connectToNothing())
	s.is(down.failEnqueue("cannot reach Redis"), syscall.ENOENT)
	scenes := []scene{down, s}
	s.is(assent.Retry(t.Context(), func(ctx context.Context) error {
		next := scenes[0]
		scenes = scenes[1:]
		return s.client.Do(ctx, func(ctx context.Context) error {
			if err := next.enqueue(ctx, "a"); err != nil {
				return errors.New(err.Error())
			}
			return nil
		})
	}), nil)
	s.expect(0, "pending:a")
}

func TestUnchangedWorkerFindsTheRow(t *testing.T) {
	s := newScene(t)
	balances := make(chan int, 1)
	worker := asynq.NewServerFromRedisClient(s.rdb, asynq.Config{LogLevel: asynq.WarnLevel, TaskCheckInterval: 10 * time.Millisecond})
	s.is(worker.Start(asynq.HandlerFunc(func(context.Context, *asynq.Task) error {
		balances <- s.ask("SELECT balance FROM accounts WHERE id = 1")
		return nil
	})), nil)
	defer worker.Shutdown()
	s.is(s.debit(func(ctx context.Context) error { return s.enqueue(ctx, "a") }), nil)
	stage.Until(t, "the task has run", func() bool { return len(balances) == 1 })
	if balance := <-balances; balance != 990 {
		t.Errorf("the worker has seen the balance %d, want 990", balance)
	}
}

func TestTestingClientNeedsNoRedis(t *testing.T) {
	s, fake := newScene(t), assenttest.New(t)
	s.client, s.tasks = fake.Client, assentasynq.NewClient("jobs", s.connectToNothing())
	fake.FailNextCommit(assenttest.RolledBack)
	s.is(s.debit(func(ctx context.Context) error { return s.enqueue(ctx, "first try") }), assent.ErrRolledBack)
	s.is(s.debit(func(ctx context.Context) error { return s.enqueue(ctx, "second try") }), nil)
	commands := fake.RedisCommands()
	if len(commands) != 1 || !strings.Contains(strings.Join(commands[0].Args, " "), "second try") {
		t.Errorf("got the commands %q, want the second task", commands)
	}
	s.expect(1)
}

func TestTaskOfAServiceFollowsItsCaller(t *testing.T) {
	s, service := newScene(t), stage.NewClient(t)
	for _, end := range []error{errUser, nil} {
		s.expect(0)
		s.is(s.debit(func(ctx context.Context) error {
			s.is(assent.FromContext(ctx).Call("mailer", func(callContext string) (string, error) {
				return service.Join(t.Context(), callContext, func(ctx context.Context) error {
					return errors.Join(s.enqueue(ctx, "a"), s.enqueue(ctx, "b"))
				})
			}), nil)
			s.expect(0)
			return end
		}), end)
	}
	s.expect(1, "pending:a", "pending:b")
}
