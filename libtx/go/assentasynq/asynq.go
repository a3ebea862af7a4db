// Package assentasynq makes the tasks of asynq part of a transaction. A task is queued when the transaction
// commits. The workers need no change.
package assentasynq

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"

	"assent"
	"assent/internal/drivers/patches"
	"assent/internal/integrations/redisfront"
	"assent/internal/seam"
)

// NewClient is like asynq.NewClientFromRedisClient, but the tasks that it enqueues inside a transaction take part in
// it. rdb must lead to the server and database of resource. It stays as it is, and the caller must close it.
//
// EnqueueContext finds the transaction in its context. A call without one, such as Enqueue, takes part on the goroutine
// that runs the transaction's function, and is refused meanwhile on a goroutine which that function has started.
//
// The agent must allow asynq's scripts. `go run assent/assentasynq/scripts` prints the lines for its scripts_file.
func NewClient(resource string, rdb *redis.Client) *asynq.Client {
	if rdb == nil {
		panic("assentasynq: NewClient got a nil *redis.Client")
	}
	r := router{resource, rdb, new(atomic.Bool)}
	return asynq.NewClientFromRedisClient(redisfront.New(r.process, r.processPipeline))
}

// A router sends each command of asynq to Redis, or to the caller's transaction.
type router struct {
	resource string
	rdb      *redis.Client

	isCompared *atomic.Bool // the agent has accepted rdb's server, or that does not reveal its id
}

// findTx returns the call's transaction, or nil and no error outside of one.
func (r router) findTx(ctx context.Context) (*assent.Tx, error) {
	found, origin, err := seam.Find(ctx)
	t, _ := found.(*assent.Tx)
	if err != nil {
		return nil, err
	}
	if origin == seam.StartedGoroutine || origin == seam.Unidentified {
		return nil, r.refuse(t, assent.ErrInvalid, "cannot tell whether the task belongs to a transaction; "+
			"call EnqueueContext with the context of Client.Do, or with assent.Outside(ctx) to queue the task at once"+origin.Explain())
	}
	return t, nil
}

func (r router) refuse(t *assent.Tx, code assent.Code, message string) error {
	err := &assent.Error{Code: code, Resource: r.resource, Message: r.resource + ": " + message}
	seam.Forbid(t, r.resource, err)
	return err
}

func (r router) refuseUnknown(t *assent.Tx, what string) error {
	return r.refuse(t, assent.ErrRefused, "asynq has sent "+what+", which cannot take part in a transaction; "+
		"use Enqueue or EnqueueContext, and a release of asynq that Assent supports")
}

func (r router) process(ctx context.Context, command redis.Cmder) error {
	t, err := r.findTx(ctx)
	switch name := command.Name(); {
	case name == "ping", t == nil && err == nil && registersQueue(command):
		return r.rdb.Process(ctx, command)
	case err != nil:
		return err
	case t == nil:
		if err := seam.NoteOutside(ctx); err != nil {
			return err
		}
		return r.rdb.Process(ctx, command)
	case registersQueue(command):
		// Send it at once, because asynq registers a queue only once for each client, so a rollback must not undo that.
		return r.askRedis(ctx, t, func(ctx context.Context) error { return r.rdb.Process(ctx, command) })
	case name == "evalsha":
		return redisfront.ErrNoScript
	case name == "eval":
		return r.enqueue(ctx, t, command.(*redis.Cmd))
	default:
		return r.refuseUnknown(t, strings.ToUpper(name))
	}
}

func registersQueue(command redis.Cmder) bool {
	return command.Name() == "sadd" && command.Args()[1] == "asynq:queues"
}

func (r router) processPipeline(ctx context.Context, commands []redis.Cmder) error {
	t, err := r.findTx(ctx)
	if t != nil {
		err = r.refuseUnknown(t, "a pipeline")
	} else if err == nil {
		err = seam.NoteOutside(ctx)
	}
	if err == nil {
		return redisfront.Forward(ctx, r.rdb, commands)
	}
	for _, command := range commands {
		command.SetErr(err)
	}
	return err
}

// askRedis runs a call on the program's own client. The client of assenttest needs no Redis, so it skips the call.
func (r router) askRedis(ctx context.Context, t *assent.Tx, call func(context.Context) error) error {
	return seam.AskServer(ctx, t, func(ctx context.Context) error {
		err := call(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		var reply redis.Error
		if errors.As(err, &reply) {
			return &assent.Error{Code: assent.ErrStatement, Resource: r.resource, Err: err,
				Message: r.resource + ": Redis has refused a request of the program's own client"}
		}
		return &assent.Error{Code: assent.ErrIO, Resource: r.resource, Err: err, Retryable: !errors.Is(err, redis.ErrClosed),
			Message: r.resource + ": the program's own client cannot reach Redis"}
	})
}

// enqueue adds a script to the branch, unless its rehearsal finds a duplicate.
func (r router) enqueue(ctx context.Context, t *assent.Tx, command *redis.Cmd) error {
	if err := patches.CheckVersion("github.com/hibiken/asynq"); err != nil {
		seam.Forbid(t, r.resource, err)
		return err
	}
	call, err := parseCall(command.Args())
	if err != nil {
		return r.refuseUnknown(t, err.Error())
	}
	claims := findClaims(t)
	claims.mu.Lock()
	defer claims.mu.Unlock()
	result := rehearsal{reply: replyQueued, writes: true}
	var runID string
	err = r.askRedis(ctx, t, func(ctx context.Context) (err error) {
		if result, err = call.rehearse(ctx, r.rdb, claims.mark(r.resource, call.keys)); err == nil && result.writes {
			runID, err = r.readRunID(ctx)
		}
		return err
	})
	if err == nil && result.writes {
		err = r.add(ctx, t, call, runID, result.freeKeys)
	}
	if err != nil {
		return err
	}
	if result.writes {
		claims.add(r.resource, result.freeKeys)
	}
	command.SetVal(result.reply)
	return nil
}

// readRunID returns the id of the client's server, or "" if the agent need not or cannot compare it.
func (r router) readRunID(ctx context.Context) (string, error) {
	if r.isCompared.Load() {
		return "", nil
	}
	info, err := r.rdb.InfoMap(ctx, "server").Result()
	if isHidden := redis.IsPermissionError(err) || isGenericError(err); err != nil && !isHidden {
		return "", err
	}
	runID := info["Server"]["run_id"]
	if runID == "" {
		r.isCompared.Store(true)
	}
	return runID, nil
}

// isGenericError reports whether Redis has answered with ERR, as it does to an unknown command.
func isGenericError(err error) bool {
	reply, isReply := errors.AsType[redis.Error](err)
	return isReply && strings.HasPrefix(reply.Error(), "ERR")
}

// add has the agent compare the client's server and database with the resource's, and keep the call for the commit. The
// vote reserves the free keys, because the script would silently drop a task whose key another client has taken.
func (r router) add(ctx context.Context, t *assent.Tx, call scriptCall, runID string, freeKeys []string) error {
	pipeline := []any{2, "SELECT", r.rdb.Options().DB}
	if runID != "" {
		pipeline = []any{3, "SELECT", r.rdb.Options().DB, runID}
	}
	for _, key := range freeKeys {
		pipeline = append(pipeline, 2, "RESERVE", []byte(key))
	}
	pipeline = append(pipeline, 3+len(call.keys)+len(call.args), "EVAL", call.source, len(call.keys))
	for _, key := range call.keys {
		pipeline = append(pipeline, []byte(key))
	}
	_, err := t.Exec(ctx, r.resource, "PIPELINE", append(pipeline, call.args...)...)
	if err == nil && runID != "" {
		r.isCompared.Store(true)
	}
	if errors.Is(err, assent.ErrRefused) && strings.Contains(err.Error(), call.digest()) {
		return fmt.Errorf("%w; `go run assent/assentasynq/scripts` prints the lines for all of asynq's scripts", err)
	}
	return err
}
