package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"assent"
)

var (
	errProgram    = errors.New("the program fails")
	lastSavepoint atomic.Int64
)

type program struct {
	client  *assent.Client
	handles map[string]*sql.DB

	mu sync.Mutex
	answer
	reached map[*any]bool // the steps "once", by their address
}

// A task is a goroutine of a program, at one depth of its steps.
type task struct {
	*program
	value  *string // the one that it has read last
	nested map[string]*sql.Tx
}

type executor interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

func (t task) run(ctx context.Context, steps any) error {
	for _, step := range steps.([]any) {
		if err := t.runStep(ctx, step.([]any)); err != nil {
			return err
		}
	}
	return nil
}

func (t task) runStep(ctx context.Context, step []any) error {
	if integration != nil {
		if isKnown, err := integration.runStep(ctx, t, step); isKnown {
			return err
		}
	}
	last := step[len(step)-1]
	runInner := func(ctx context.Context) error { return t.run(ctx, last) }
	switch step[0] {
	case "transaction":
		if assent.FromContext(ctx) != nil {
			ctx, t.nested = assent.Outside(ctx), nil
		}
		return t.client.Do(ctx, runInner)
	case "inner":
		return t.client.Do(ctx, runInner)
	case "retry":
		return assent.Retry(ctx, func(ctx context.Context) error {
			t.update(func() { t.Runs++ })
			return runInner(ctx)
		}, assent.Attempts(int(step[1].(float64))))
	case "try":
		_ = runInner(ctx)
		return nil
	case "once":
		wasReached := false
		if t.update(func() { wasReached, t.reached[&step[0]] = t.reached[&step[0]], true }); wasReached {
			return nil
		}
		return runInner(ctx)
	case "fail":
		return errProgram
	case "sql":
		_, err := t.on(step[1]).ExecContext(ctx, t.fill(last))
		return err
	case "alone":
		_, err := t.handles[step[1].(string)].ExecContext(assent.Outside(ctx), t.fill(last))
		return err
	case "read":
		err := t.on(step[1]).QueryRowContext(ctx, t.fill(last)).Scan(t.value)
		if err == nil {
			t.see(*t.value)
		}
		return err
	case "remote":
		_, err := assent.FromContext(ctx).Exec(ctx, step[1].(string), t.fill(last))
		return err
	case "nested":
		return t.runNested(ctx, step[1].(string), last)
	case "lock":
		lock, err := t.client.Lock(ctx, step[1].(string))
		if err != nil {
			return err
		}
		defer lock.Release()
		return runInner(ctx)
	case "probe":
		return asStranger(func(ctx context.Context) error { return t.probe(ctx, last.(string)) })
	case "together":
		return t.runTogether(ctx, last.([]any))
	case "call":
		return assent.FromContext(ctx).Call("service", func(callContext string) (vote string, _ error) {
			_ = asStranger(func(ctx context.Context) (err error) { // The vote reports the error.
				vote, err = t.client.Join(ctx, callContext, func(ctx context.Context) error {
					return task{program: t.program, value: t.fork().value}.run(ctx, last)
				})
				return err
			})
			return vote, nil
		})
	}
	panic(step)
}

func (t task) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
}

func (t task) see(text string)      { t.update(func() { t.Seen = append(t.Seen, text) }) }
func (t task) fill(text any) string { return strings.ReplaceAll(text.(string), "{value}", *t.value) }

func (t task) fork() task {
	value := *t.value
	t.value = &value
	return t
}

func (t task) on(resource any) executor {
	if tx := t.nested[resource.(string)]; tx != nil {
		return tx
	}
	return t.handles[resource.(string)]
}

func (t task) runNested(ctx context.Context, resource string, steps any) error {
	if outer := t.nested[resource]; outer != nil {
		return t.runInSavepoint(ctx, outer, steps)
	}
	tx, err := t.handles[resource].BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	outer := t.nested
	t.nested = map[string]*sql.Tx{}
	for name, other := range outer {
		t.nested[name] = other
	}
	t.nested[resource] = tx
	if err := t.run(ctx, steps); err != nil {
		return err
	}
	return tx.Commit()
}

func (t task) runInSavepoint(ctx context.Context, tx *sql.Tx, steps any) error {
	name := fmt.Sprint("inner_", lastSavepoint.Add(1))
	if _, err := tx.ExecContext(ctx, "SAVEPOINT "+name); err != nil {
		return err
	}
	if err := t.run(ctx, steps); err != nil {
		_, _ = tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT "+name)
		return err
	}
	_, err := tx.ExecContext(ctx, "RELEASE SAVEPOINT "+name)
	return err
}

func (t task) runTogether(ctx context.Context, lists []any) (first error) {
	results := make(chan error)
	for _, steps := range lists {
		go func(t task, steps any) { results <- t.run(ctx, steps) }(t.fork(), steps)
	}
	for range lists {
		if err := <-results; first == nil {
			first = err
		}
	}
	return first
}

func (t task) probe(ctx context.Context, name string) error {
	lock, err := t.client.Lock(ctx, name, assent.MaxWait(0))
	if errors.Is(err, assent.ErrLocked) {
		t.see("locked")
		return nil
	} else if err != nil {
		return err
	}
	t.see("free")
	return lock.Release()
}

// strangers starts goroutines that descend from no transaction.
var strangers = func() chan<- func() {
	requests := make(chan func())
	go func() {
		for request := range requests {
			go request()
		}
	}()
	return requests
}()

func asStranger(work func(context.Context) error) error {
	result := make(chan error)
	strangers <- func() { result <- work(context.Background()) }
	return <-result
}
