package rules

import "assent/internal/fault"

// CheckCall returns an error if the transaction cannot commit, because a service that lacks its middleware would commit
// the request alone. The error is temporary exactly if the first failure was.
func (g *Gate) CheckCall(service string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	first := g.state.Veto
	for _, b := range g.branches {
		for _, err := range [...]error{b.failure, b.abortedBy, b.checkForGood()} {
			if first.Err == nil && err != nil {
				first = Failure{b.name, err}
			}
		}
	}
	if first.Err == nil {
		return nil
	}
	fields, isOwn := fault.Find(first.Err)
	if found, _ := FindServerError(first.Err); !isOwn {
		fields = fault.Fields{Resource: first.Resource, SQLState: found.SQLState, Number: found.Number, Retryable: found.IsTemporary()}
	}
	if fields.Code != fault.Deadlock {
		fields.Code = fault.RolledBack
	}
	fields.Message, fields.Err = "the request to "+service+" is not sent, because the transaction has failed", first.Err
	return fault.New(fields)
}

// checkForGood is checkStranded without the remote writes, which a remote ROLLBACK TO can still undo.
func (b *branch) checkForGood() error {
	if b.isRemote {
		return nil
	}
	return b.checkStranded()
}

// noteWrites notes whether a statement of a joined transaction may write, after which the service cannot abstain.
func (g *Gate) noteWrites(s *Statement) {
	for i := 0; i < len(s.Texts) && !g.mustRefuse; i++ {
		g.mustRefuse = lexer{rest: s.Texts[i], isMySQL: s.IsMySQL}.mayWrite()
	}
}

// NotePartFailure forbids the commit after an error of a handler's own Do or Transact. That error may only mean that a
// lookup has found nothing, so the service can still abstain.
func (g *Gate) NotePartFailure(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.state.Veto.Err == nil {
		g.state.Veto.Err = err
	}
}

// MayAbstain reports whether a joined transaction has only read, and has met nothing that its caller must know.
func (g *Gate) MayAbstain() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, b := range g.branches {
		if b.isRemote {
			return false
		}
	}
	return !g.mustRefuse && g.state.Halt == nil && g.state.Conflict.Err == nil
}
