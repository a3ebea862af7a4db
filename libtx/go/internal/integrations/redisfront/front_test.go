package redisfront

import (
	"context"
	"os"
	"testing"

	"github.com/redis/go-redis/v9"
)

func TestForward(t *testing.T) {
	rdb := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Getenv("STAGE_JOBS_PORT")})
	defer rdb.Close()
	front := New(rdb.Process, func(ctx context.Context, commands []redis.Cmder) error { return Forward(ctx, rdb, commands) })
	for _, pipe := range []redis.Pipeliner{front.Pipeline(), front.TxPipeline()} {
		first, second := pipe.Echo(t.Context(), "a"), pipe.Echo(t.Context(), "b")
		if _, err := pipe.Exec(t.Context()); err != nil || first.Val() != "a" || second.Val() != "b" {
			t.Errorf("got %v, %v and the error %v", first, second, err)
		}
	}
}
