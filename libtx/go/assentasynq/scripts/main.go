// Scripts prints the lines for an agent's scripts_file that allow asynq to enqueue tasks. Run it in your own module, so
// that it uses your release of asynq. It connects to no server.
//
//	go run assent/assentasynq/scripts
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"runtime/debug"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"

	"assent/internal/integrations/redisfront"
)

// captureSource returns the script with which asynq enqueues a task that has these options.
func captureSource(options ...asynq.Option) (source string, err error) {
	front := redisfront.New(func(_ context.Context, command redis.Cmder) error {
		switch command.Name() {
		case "evalsha":
			return redisfront.ErrNoScript
		case "eval":
			source = command.Args()[1].(string)
			command.(*redis.Cmd).SetVal(int64(1))
		}
		return nil
	}, func(context.Context, []redis.Cmder) error { return errors.ErrUnsupported })
	_, err = asynq.NewClientFromRedisClient(front).Enqueue(asynq.NewTask("sample", nil), options...)
	if err == nil && source == "" {
		err = errors.New("asynq has sent no script")
	}
	return source, err
}

func findRelease() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == "github.com/hibiken/asynq" {
				return "asynq " + module.Version
			}
		}
	}
	return "asynq"
}

func main() {
	log.SetFlags(0)
	later, group, unique := asynq.ProcessIn(time.Hour), asynq.Group("sample"), asynq.Unique(time.Hour)
	for _, kind := range []struct {
		name    string
		options []asynq.Option
	}{
		{"enqueue", nil},
		{"enqueue unique", []asynq.Option{unique}},
		{"schedule", []asynq.Option{later}},
		{"schedule unique", []asynq.Option{later, unique}},
		{"add to group", []asynq.Option{group}},
		{"add to group unique", []asynq.Option{group, unique}},
	} {
		source, err := captureSource(kind.options...)
		if err != nil {
			log.Fatalf("%s: %v; use a release of asynq that Assent supports", kind.name, err)
		}
		fmt.Printf("%x %s: %s\n", sha256.Sum256([]byte(source)), findRelease(), kind.name)
	}
}
