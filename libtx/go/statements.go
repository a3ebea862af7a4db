package assent

import (
	"context"
	"database/sql"
	"reflect"
	"strings"

	"assent/internal/seam"
	"assent/internal/sqltext"
)

// MariaDB and MySQL refuse COMMIT, ROLLBACK and statements that imply a commit with this error. The branch goes on.
const numberRefusedInBranch = 1399

// statements is the passage for a call that sends the program's SQL.
type statements struct {
	gate  *gate
	texts []string
	owner *nestedTx // or nil
}

func (g *gate) For(texts ...string) seam.Passage { return statements{gate: g, texts: texts} }

func (g *gate) NoteRows(text string, n int64) {
	g.hasWritten = g.hasWritten || n > 0 && sqltext.IsWrite(text, g.kind == seam.MySQL)
}

func (g *gate) NoteTag(tag string) { g.tx.txn.NoteTag(g.link, tag) }

// announce precedes each statement. libtx may need the session's counters from before it.
func (g *gate) announce(ctx context.Context, texts []string) error {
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
	g, text := s.gate, s.texts[0]
	err := s.Do(ctx, func(ctx context.Context) (err error) {
		if result, err = call(ctx); err == nil && sqltext.IsWrite(text, g.kind == seam.MySQL) {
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
	return s.gate.Open(ctx, func(ctx context.Context) (func() error, error) { return s.run(ctx, call) })
}

// run is Open inside the gate.
func (s statements) run(ctx context.Context, call func(context.Context) (func() error, error)) (func() error, error) {
	effects, err := s.scan(ctx)
	if err == nil {
		err = s.gate.announce(ctx, s.texts)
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
func (s statements) noteStart(effects []sqltext.Effect) savepoint {
	t, text := s.gate.tx, s.texts[0]
	isOwn := len(effects) > 0 && effects[0].Verb != sqltext.Release && t.isOwnGoroutine()
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.history.of(s.gate.resource); len(r.open) > 0 {
		isControl := len(effects) == 1 && !strings.Contains(strings.TrimRight(text, "; \n"), ";")
		if len(s.texts) > 1 || !isControl && !sqltext.IsLockFreeRead(text) {
			r.noteWork(s.owner)
		}
	}
	return savepoint{calls: t.history.calls, lastHook: t.history.lastHook, owner: s.owner, isOwn: isOwn}
}

// scan stops the transaction if a statement would end it.
func (s statements) scan(ctx context.Context) (effects []sqltext.Effect, err error) {
	for _, text := range s.texts {
		effects = append(effects, s.gate.findEffects(ctx, s.gate.link.Resolve(text))...)
	}
	for _, effect := range effects {
		if effect.Verb == sqltext.End {
			return nil, s.refuse(nil)
		}
		if effect.Verb == sqltext.RollbackTo {
			s.gate.hasWritten = false
		}
	}
	return effects, nil
}

// findEffects asks PostgreSQL how it reads a backslash, if the effects depend on that. A failed transaction gives no
// answer, so both readings count then.
func (g *gate) findEffects(ctx context.Context, text string) []sqltext.Effect {
	effects := sqltext.Scan(text, g.kind == seam.MySQL)
	if g.kind == seam.MySQL || !strings.Contains(text, `\'`) {
		return effects
	}
	escaped := sqltext.ScanWithEscapes(text)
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
	return s.gate.tx.stop(&Error{Code: ErrRolledBack, Resource: s.gate.resource, Err: cause,
		Message: "rolled back, because the program tried to end the transaction on " + s.gate.resource + "; " +
			leaveTheEndToTransact})
}

// noteResult also looks for an end that the text has hidden, as a procedure or a pgx.QueryRewriter can.
func (s statements) noteResult(effects []sqltext.Effect, start savepoint, err error) error {
	t, resource := s.gate.tx, s.gate.resource
	found, isServers := findServerError(err)
	if found.number == numberRefusedInBranch && !sqltext.ImpliesCommit(s.texts[0]) && !t.confirmConflict(resource) {
		_ = s.refuse(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if (err == nil || isServers) && s.gate.link.IsIdle() {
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
	found, ok := findServerError(t.history.of(resource).failure)
	if !ok || !t.client.backend.IsTemporary("", found.number) {
		return false
	}
	if t.veto.err == nil {
		t.veto = failure{resource, t.history.of(resource).failure}
	}
	return true
}
