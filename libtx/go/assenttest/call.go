package assenttest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"assent"
	"assent/internal/rules"
	"assent/internal/seam"
)

// All clients of the process share the calls, as the clients of one group do.
var (
	callsMu sync.Mutex
	calls   = map[string]*call{} // by context, until the caller's transaction ends
)

// A call implements seam.Call. A service's yes vote hands its open branches to the caller, which ends them with its own.
type call struct {
	caller  *txn
	service string
	context string

	// These need callsMu.
	joiner     *txn
	voter      *txn             // the service's transaction after a yes vote
	refusals   map[string]error // by vote
	hasVote    bool
	isUnproven bool // it has failed, and nothing shows that its service joins
}

func (t *txn) Call(service string) (seam.Call, error) {
	if !resourceName.MatchString(service) {
		return nil, newError(assent.ErrInvalid, "service %q: write 1 to %d of a-z A-Z 0-9 _ . -", service, rules.MaxNameBytes)
	}
	if len(t.calls) == rules.MaxCalls {
		return nil, newError(assent.ErrRefused, "a transaction has at most %d calls; make fewer requests", rules.MaxCalls)
	}
	c := &call{caller: t, service: service, context: fmt.Sprintf("%s/%d", t.id, len(t.calls)), refusals: map[string]error{}}
	t.calls = append(t.calls, c)
	callsMu.Lock()
	defer callsMu.Unlock()
	calls[c.context] = c
	return c, nil
}

func (c *call) Context() string { return c.context }
func (c *call) NoteLost(string) {}

func (c *call) Fail(_ string, wasSent bool) {
	callsMu.Lock()
	defer callsMu.Unlock()
	_, isKnown := c.caller.backend.fake.voters.Load(c.service)
	if wasSent && !isKnown && !c.hasVote && !c.isUnproven && calls[c.context] != nil {
		c.isUnproven = true
		c.caller.unproven.Add(1)
	}
}

func (c *call) Accept(vote string) error {
	callsMu.Lock()
	defer callsMu.Unlock()
	if c.joiner != nil && c.joiner.IsRetryForbidden() {
		c.caller.ForbidRetry()
	}
	var reason *assent.Error
	if c.hasVote = c.voter != nil && vote == c.voter.vote || errors.As(c.refusals[vote], &reason); !c.hasVote {
		c.caller.backend.fake.voters.Delete(c.service)
		return newError(assent.ErrProtocol, "the response of %s has no vote for this call; give the service its "+
			"middleware, with a client of assenttest", c.service)
	}
	if c.caller.backend.fake.voters.Store(c.service, true); reason == nil {
		return nil
	}
	e := *reason
	e.Message, e.Err = c.service+" has refused: "+strings.TrimPrefix(reason.Error(), "assent: "), nil
	if e.Code != assent.ErrDeadlock && e.Code != assent.ErrHeuristic && e.Code != assent.ErrHazard {
		e.Code = assent.ErrRolledBack
	}
	return &e
}

// refuse returns the vote. It needs callsMu.
func (c *call) refuse(reason error) string {
	vote := fmt.Sprintf("%s/no/%d", c.context, len(c.refusals))
	c.refusals[vote] = reason
	return vote
}

func errCallerIsOver() error { return newError(assent.ErrRefused, "the caller's transaction is over") }

func (b backend) Join(_ context.Context, _, callContext string, _ []string) (seam.Txn, string, error) {
	callsMu.Lock()
	defer callsMu.Unlock()
	c := calls[callContext]
	switch {
	case !strings.HasPrefix(callContext, idPrefix):
		return nil, "", newError(assent.ErrProtocol, "%.64q is no context of a testing client in this process", callContext)
	case c == nil:
		return nil, "", errCallerIsOver()
	case c.joiner != nil:
		err := newError(assent.ErrRefused, "the request is a duplicate")
		err.Retryable = true
		return nil, c.refuse(err), err
	}
	t, err := b.newTxn()
	if err != nil {
		return nil, c.refuse(err), err
	}
	c.joiner, t.joined = t, c
	return t, "", nil
}

func (t *txn) checkNotJoined(what string) error {
	if t.joined != nil {
		return newError(assent.ErrRefused, "a joined transaction cannot have %s; leave that to the caller", what)
	}
	return nil
}

func (t *txn) Vote() error {
	err := t.prepare()
	if err == nil {
		err = t.handOver()
	}
	if err != nil {
		return t.end(assent.Aborted, err)
	}
	return nil
}

func (t *txn) handOver() error {
	callsMu.Lock()
	defer callsMu.Unlock()
	if calls[t.joined.context] == nil {
		return errCallerIsOver()
	}
	t.joined.voter, t.vote = t, t.joined.context+"/yes"
	return nil
}

func (t *txn) Refuse(reason error) { t.reason = reason }
func (t *txn) VoteText() string    { return t.vote }

func (t *txn) Abstain() {
	t.abstains, t.reason = true, newError(assent.ErrRolledBack, "it has rolled back")
}

func (t *txn) ForbidRetry()           { t.forbidsRetry.Store(true) }
func (t *txn) IsRetryForbidden() bool { return t.forbidsRetry.Load() || t.unproven.Load() > 0 }

// voteAfterRollback prefers the error of the vote or rollback, which may be nil, to the program's reason.
func (t *txn) voteAfterRollback(err error) {
	mayAbstain := t.abstains && len(t.commands) == 0
	for _, b := range t.branches {
		mayAbstain = mayAbstain && !b.isVoter // Only the branches of further services have voted.
	}
	callsMu.Lock()
	defer callsMu.Unlock()
	switch {
	case err != nil:
		t.vote = t.joined.refuse(err)
	case mayAbstain:
		t.vote = t.joined.context + "/yes"
		t.joined.voter = &txn{vote: t.vote}
	default:
		t.vote = t.joined.refuse(t.reason)
	}
}

// closeCalls refuses further joins and votes, and takes over the branches of the services that have voted yes.
func (t *txn) closeCalls() {
	callsMu.Lock()
	defer callsMu.Unlock()
	for _, c := range t.calls {
		delete(calls, c.context)
		if c.isUnproven && c.joiner != nil {
			t.unproven.Add(-1)
		}
		if c.voter != nil {
			t.branches, t.commands = append(t.branches, c.voter.branches...), append(t.commands, c.voter.commands...)
		}
	}
	t.calls = nil
}
