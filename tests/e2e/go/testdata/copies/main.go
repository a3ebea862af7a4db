// Copies uses the module under two paths, as a program does whose library has a fork of it.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"assent"
	"assent/assenttest"

	fork "fork"
	forktest "fork/assenttest"
)

type endlessTest struct{ testing.TB }

func (endlessTest) Helper()        {}
func (endlessTest) Cleanup(func()) {}

func succeed(context.Context) error { return nil }

func main() {
	ctx, fake, other := context.Background(), assenttest.New(endlessTest{}), forktest.New(endlessTest{}).Client
	handle := fork.Open("a", sql.OpenDB(nil))
	for _, call := range []func(context.Context) error{
		func(ctx context.Context) error { _, err := handle.ExecContext(ctx, "DELETE FROM t"); return err },
		func(ctx context.Context) error { return other.Do(ctx, succeed) },
		func(ctx context.Context) error { _, err := other.Lock(ctx, "l"); return err },
		func(ctx context.Context) error { return other.Do(fork.Outside(ctx), succeed) },
	} {
		err := fake.Client.Do(ctx, func(ctx context.Context) error {
			fmt.Print("refused: ", errors.Is(call(ctx), fork.ErrInvalid))
			return nil
		})
		fmt.Println(", committed:", err == nil)
	}
	runs := 0
	fake.FailNextCommit(assenttest.Retryable)
	_ = assent.Retry(ctx, func(ctx context.Context) error {
		runs++
		_ = other.Do(ctx, succeed)
		return fake.Client.Do(ctx, succeed)
	})
	fmt.Println("runs:", runs)
}
