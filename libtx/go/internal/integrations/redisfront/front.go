// Package redisfront makes a client of go-redis that has no server. A function answers all of its commands.
package redisfront

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// New returns a client that passes single commands to process, and pipelines to pipeline.
func New(process redis.ProcessHook, pipeline redis.ProcessPipelineHook) *redis.Client {
	front := redis.NewClient(&redis.Options{})
	front.AddHook(hook{process, pipeline})
	_ = front.Close() // Hooks still run, but nothing can open a connection past them.
	return front
}

type hook struct {
	process  redis.ProcessHook
	pipeline redis.ProcessPipelineHook
}

func (h hook) DialHook(next redis.DialHook) redis.DialHook     { return next }
func (h hook) ProcessHook(redis.ProcessHook) redis.ProcessHook { return h.process }

func (h hook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return h.pipeline
}

// Forward sends a front's pipeline to a real client.
func Forward(ctx context.Context, to *redis.Client, commands []redis.Cmder) error {
	pipe := to.Pipeline()
	if commands[0].Name() == "multi" { // go-redis adds MULTI and EXEC before it calls a hook.
		pipe, commands = to.TxPipeline(), commands[1:len(commands)-1]
	}
	for _, command := range commands {
		_ = pipe.Process(ctx, command)
	}
	_, err := pipe.Exec(ctx)
	return err
}

// ErrNoScript is the answer to EVALSHA that makes go-redis send the script's source.
var ErrNoScript error = serverError("NOSCRIPT No matching script. Please use EVAL.")

type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}
