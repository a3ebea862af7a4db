package running

import (
	"context"
	"runtime/pprof"
	"testing"
)

var ctx = context.Background()

func expect(t *testing.T, value any, isOwn bool) {
	t.Helper()
	if gotValue, gotOwn := Find(); gotValue != value || gotOwn != isOwn {
		t.Errorf("got %v and %v, want %v and %v", gotValue, gotOwn, value, isOwn)
	}
}

func inside(ctx context.Context, value any, work func(context.Context)) {
	_ = Run(ctx, value, func(ctx context.Context) error { work(ctx); return nil })
}

// startWorker returns a function that runs work on one goroutine, and waits for it.
func startWorker(t *testing.T) func(work func()) {
	jobs, done := make(chan func()), make(chan struct{})
	t.Cleanup(func() { close(jobs) })
	go func() {
		for work := range jobs {
			work()
			done <- struct{}{}
		}
	}()
	return func(work func()) { jobs <- work; <-done }
}

func descend(depth int, work func()) {
	if depth == 0 {
		work()
	} else {
		descend(depth-1, work)
	}
}

func TestGoroutines(t *testing.T) {
	older := startWorker(t)
	var child func(func())
	inside(ctx, 1, func(context.Context) {
		descend(1000, func() { expect(t, 1, true) })
		older(func() { expect(t, nil, false) })
		child = startWorker(t)
		child(func() { startWorker(t)(func() { expect(t, 1, false) }) })
		inside(ctx, 2, func(context.Context) { expect(t, 2, true) })
		expect(t, 1, true)
	})
	expect(t, nil, false)
	child(func() { expect(t, nil, false) })
	inside(ctx, 3, func(context.Context) { child(func() { expect(t, nil, false) }) })
}

func TestLabelsOfTheProgram(t *testing.T) {
	pprof.Do(ctx, pprof.Labels("route", "/pay"), func(context.Context) {
		before := getLabels()
		inside(ctx, 1, func(inner context.Context) {
			if route, _ := pprof.Label(readLabels(), "route"); route != "/pay" {
				t.Errorf("got the label %q, want /pay", route)
			}
			pprof.Do(inner, pprof.Labels("span", "1"), func(context.Context) { expect(t, 1, true) })
			pprof.Do(ctx, pprof.Labels("span", "2"), func(context.Context) { expect(t, nil, true) })
		})
		if getLabels() != before {
			t.Error("the labels are not restored")
		}
	})
}

func TestGoroutineNumbers(t *testing.T) {
	var own, other int64
	descend(3, func() { own = Goroutine() })
	if startWorker(t)(func() { other = Goroutine() }); own != Goroutine() || other == own {
		t.Errorf("got %d, %d and, on another goroutine, %d", own, Goroutine(), other)
	}
}
