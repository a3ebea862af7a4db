// These tests enqueue asynq's tasks inside transactions, and look at the result with asynq's own inspector and workers.
package queues

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"

	"assent"
	"assent/assentasynq"
	"assent/libraries/internal/stage"
)

var (
	errUser      = errors.New("no such customer")
	redisAddress = "127.0.0.1:" + os.Getenv("STAGE_JOBS_PORT")
	scriptLines  []byte
)

// TestMain allows the scripts as the manual says, so every test also checks that command's output.
func TestMain(m *testing.M) {
	stage.AwaitResources()
	scriptLines = runGo("run", "assent/assentasynq/scripts")
	allowScripts(scriptLines)
	m.Run()
}

func runGo(args ...string) []byte {
	command := exec.Command("go", args...)
	command.Dir, command.Stderr = os.Getenv("GO_MODULE"), os.Stderr
	return must(command.Output())
}

func allowScripts(lines []byte) {
	if err := os.WriteFile(os.Getenv("STAGE_SCRIPTS_FILE"), lines, 0o644); err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A scene has an empty asynq, and an account with a balance of 1000.
type scene struct {
	*testing.T
	client    *assent.Client
	pool, db  *sql.DB
	rdb       *redis.Client
	tasks     *asynq.Client
	inspector *asynq.Inspector
}

func newScene(t *testing.T) scene {
	s := scene{T: t, client: stage.NewClient(t), pool: stage.OpenDB(t, "bank_a")}
	s.db = assent.Open("bank_a", s.pool)
	s.rdb = s.connect(&redis.Options{Addr: redisAddress})
	s.tasks, s.inspector = assentasynq.NewClient("jobs", s.rdb), asynq.NewInspectorFromRedisClient(s.rdb)
	must(s.pool.Exec("UPDATE accounts SET balance = 1000"))
	for _, key := range must(s.rdb.Keys(t.Context(), "asynq:*").Result()) {
		must(s.rdb.Del(t.Context(), key).Result())
	}
	return s
}

func (s scene) connect(options *redis.Options) *redis.Client {
	rdb := redis.NewClient(options)
	s.Cleanup(func() { rdb.Close() })
	return rdb
}

// debit takes 10 from the account, and then runs more work in the same transaction.
func (s scene) debit(more func(ctx context.Context) error) error {
	return s.client.Do(s.Context(), func(ctx context.Context) error {
		must(s.db.ExecContext(ctx, "UPDATE accounts SET balance = balance - 10 WHERE id = 1"))
		return more(ctx)
	})
}

func mail(payload string) *asynq.Task { return asynq.NewTask("mail", []byte(payload)) }

func (s scene) enqueue(ctx context.Context, payload string, options ...asynq.Option) error {
	_, err := s.tasks.EnqueueContext(ctx, mail(payload), options...)
	return err
}

// list describes each task as STATE:PAYLOAD.
func (s scene) list() (found []string) {
	for _, queue := range must(s.inspector.Queues()) {
		tasks := append(must(s.inspector.ListPendingTasks(queue)), must(s.inspector.ListScheduledTasks(queue))...)
		for _, group := range must(s.inspector.Groups(queue)) {
			tasks = append(tasks, must(s.inspector.ListAggregatingTasks(queue, group.Group))...)
		}
		for _, task := range tasks {
			found = append(found, fmt.Sprintf("%v:%s", task.State, task.Payload))
		}
	}
	return found
}

func (s scene) ask(query string) (n int) {
	if err := s.pool.QueryRow(query).Scan(&n); err != nil {
		panic(err)
	}
	return n
}

func (s scene) expect(debits int, tasks ...string) {
	s.Helper()
	gotDebits, gotTasks := (1000-s.ask("SELECT balance FROM accounts WHERE id = 1"))/10, s.list()
	if gotDebits != debits || !slices.Equal(gotTasks, tasks) {
		s.Errorf("got %d debits and the tasks %q, want %d and %q", gotDebits, gotTasks, debits, tasks)
	}
}

func (s scene) is(err, target error) {
	s.Helper()
	if !errors.Is(err, target) {
		s.Errorf("got the error %v, want %v", err, target)
	}
}

func (s scene) says(err error, text string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		s.Errorf("got the error %v, want one with %q", err, text)
	}
}
