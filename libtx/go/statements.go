package assent

import (
	"context"
	"database/sql"
	"reflect"
	"strings"

	"assent/internal/rules"
	"assent/internal/seam"
)

// statements is the passage for a call that sends the program's SQL.
type statements struct {
	turnstile *turnstile
	texts     []string
	owner     *nestedTx // or nil
}

func (g *turnstile) For(texts ...string) seam.Passage { return statements{turnstile: g, texts: texts} }

func (g *turnstile) NoteRows(text string, n int64) {
	g.hasWritten = g.hasWritten || n > 0 && rules.IsWrite(text, g.kind == seam.MySQL)
}

func (g *turnstile) NoteTag(tag string) { g.tx.txn.NoteTag(g.link, tag) }

// announce precedes each statement. libtx may need the session's counters from before it.
func (g *turnstile) announce(ctx context.Context, texts []string) error {
	if g.kind != seam.MySQL {
		return nil
	}
	for {
		first := g.tx.txn.Announce(g.link, texts[0])
		if first == "" {
			return nil
		}
		if err := g.link.Run(ctx, first, true).Err; err != nil {
			return err
		}
	}
}

// exec runs an ExecContext of database/sql.
func (s statements) exec(ctx context.Context, call func(context.Context) (sql.Result, error)) (sql.Result, error) {
	var result sql.Result
	g, text := s.turnstile, s.texts[0]
	err := s.Do(ctx, func(ctx context.Context) (err error) {
		if result, err = call(ctx); err == nil && rules.IsWrite(text, g.kind == seam.MySQL) {
			n, _ := result.RowsAffected()
			g.hasWritten = g.hasWritten || n > 0
		}
		return err
	})
	return result, err
}

func (s statements) Do(ctx context.Context, call func(context.Context) error) error {
	_, err := s.Open(ctx, func(ctx context.Context) (func() error, error) { return nil, call(ctx) })
	return err
}

func (s statements) Open(ctx context.Context, call func(context.Context) (func() error, error)) (seam.Stream, error) {
	return s.turnstile.Open(ctx, func(ctx context.Context) (func() error, error) { return s.run(ctx, call) })
}

// run is Open inside the turnstile.
func (s statements) run(ctx context.Context, call func(context.Context) (func() error, error)) (func() error, error) {
	effects, err := s.scan(ctx)
	if err == nil {
		err = s.turnstile.announce(ctx, s.texts)
	}
	if err != nil {
		return nil, err
	}
	start := s.noteStart(effects)
	finish, err := call(ctx)
	if err != nil || finish == nil {
		return nil, s.noteResult(effects, start, err)
	}
	return func() error { return s.noteResult(effects, start, finish()) }, nil
}

// noteStart returns what a savepoint of this call must remember.
func (s statements) noteStart(effects []rules.Effect) savepoint {
	t, text := s.turnstile.tx, s.texts[0]
	isOwn := len(effects) > 0 && effects[0].Verb != rules.Release && t.isOwnGoroutine()
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.history.of(s.turnstile.resource); len(r.open) > 0 {
		isControl := len(effects) == 1 && !strings.Contains(strings.TrimRight(text, "; \n"), ";")
		if len(s.texts) > 1 || !isControl && !rules.IsLockFreeRead(text) {
			r.noteWork(s.owner)
		}
	}
	return savepoint{calls: t.history.calls, lastHook: t.history.lastHook, owner: s.owner, isOwn: isOwn}
}

// scan stops the transaction if a statement would end it.
func (s statements) scan(ctx context.Context) (effects []rules.Effect, err error) {
	for _, text := range s.texts {
		effects = append(effects, s.turnstile.findEffects(ctx, s.turnstile.link.Resolve(text))...)
	}
	for _, effect := range effects {
		if effect.Verb == rules.End {
			return nil, s.refuse(nil)
		}
		if effect.Verb == rules.RollbackTo {
			s.turnstile.hasWritten = false
		}
	}
	return effects, nil
}

// findEffects asks PostgreSQL how it reads a backslash, if the effects depend on that. A failed transaction gives no
// answer, so both readings count then.
func (g *turnstile) findEffects(ctx context.Context, text string) []rules.Effect {
	effects := rules.Scan(text, g.kind == seam.MySQL)
	if g.kind == seam.MySQL || !strings.Contains(text, `\'`) {
		return effects
	}
	escaped := rules.ScanWithEscapes(text)
	if reflect.DeepEqual(effects, escaped) {
		return effects
	}
	switch g.link.Run(ctx, "SHOW standard_conforming_strings", false).Value.String {
	case "on":
		return effects
	case "off":
		return escaped
	}
	return append(effects, escaped...)
}

const leaveTheEndToTransact = "return nil from the function of Do or Transact to commit, or an error to roll back"

func (s statements) refuse(cause error) error {
	return s.turnstile.tx.stop(&Error{Code: ErrRolledBack, Resource: s.turnstile.resource, Err: cause,
		Message: "rolled back, because the program tried to end the transaction on " + s.turnstile.resource + "; " +
			leaveTheEndToTransact})
}

// noteResult also looks for an end that the text has hidden, as a procedure or a pgx.QueryRewriter can.
func (s statements) noteResult(effects []rules.Effect, start savepoint, err error) error {
	t, resource := s.turnstile.tx, s.turnstile.resource
	found, isServers := rules.FindServerError(err)
	if found.Number == rules.NumberRefusedInBranch && !rules.ImpliesCommit(s.texts[0]) && !t.confirmConflict(resource) {
		_ = s.refuse(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if (err == nil || isServers) && s.turnstile.link.IsIdle() {
		t.halt = &Error{Code: ErrHazard, Resource: resource, Err: err, Message: "a statement has ended the " +
			"transaction on " + resource + ", and may have committed it; " + leaveTheEndToTransact}
		return t.halt
	}
	if err == nil && len(effects) == 0 && t.conflict.resource == resource {
		t.conflict = failure{}
	}
	if lost := t.history.noteStatements(resource, effects, start, err != nil); lost != nil && t.halt == nil {
		t.halt = lost
		return lost
	}
	return err
}

// confirmConflict reports whether an earlier error such as a deadlock may have rolled the branch back, and if so makes
// it final. The server then refuses every statement as it refuses a COMMIT, but a retry can succeed.
func (t *Tx) confirmConflict(resource string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	found, ok := rules.FindServerError(t.history.of(resource).failure)
	if !ok || !found.IsTemporary() {
		return false
	}
	if t.veto.err == nil {
		t.veto = failure{resource, t.history.of(resource).failure}
	}
	return true
}
