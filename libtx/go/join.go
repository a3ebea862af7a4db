package assent

import (
	"context"
	"errors"
	"strings"

	"assent/internal/rules"
	"assent/internal/seam"
)

// Callers is an option of Client.Join and the middleware. It admits only the clients whose keys have these names.
func Callers(names ...string) TxOption {
	return TxOption{func(t *Tx) { t.callers = append([]string{}, names...) }}
}

type joining struct {
	context string
	vote    *string   // set when the join has failed, or the transaction is over
	run     rules.Run // notes the work outside of the transaction
}

// Join is like Do, but work runs in the transaction of a caller, whose Tx.Call has made callContext. The packages
// assenthttp and assentgrpc do this for you. Send the vote with the response, also after an error.
//
// Nil means that the work is prepared: the caller decides later, and the branches commit then. So Tx.AfterCommit is
// refused, as are named locks and Tx.Export. Do not retry after an error, because a context admits one join. The vote
// reports to the caller whether a retry can help.
//
// The join itself fails with ErrDenied if the context is forged or Callers does not list its caller, with ErrRefused
// if the request is a duplicate or too late, and with ErrProtocol if the text is no context.
func (c *Client) Join(ctx context.Context, callContext string, work func(ctx context.Context) error,
	options ...TxOption) (vote string, err error) {
	err = seam.Join(ctx, c, callContext, work, options, &vote)
	return vote, err
}

// A join skips the check for nesting, because it never commits alone. A test that calls a handler directly runs it
// inside another transaction.
func init() {
	seam.Join = func(ctx context.Context, client any, callContext string, work func(context.Context) error, options any,
		vote *string) error {
		join := &joining{context: callContext, vote: vote}
		return callInRun(ctx, &join.run, func(ctx context.Context) error {
			t := client.(*Client).newTx(ctx, options.([]TxOption))
			t.isInContext, t.join = true, join
			return t.transact(passInContext(work))
		})
	}
}

// absorb runs a handler's own Do or Transact in the joined transaction, so that the handler serves requests with and
// without a context.
func (t *Tx) absorb(inner *Tx, work func(context.Context, *Tx) error) error {
	defer t.turnstile.count(-1)
	if !t.turnstile.count(1) {
		return t.turnstile.explainSeal()
	}
	t.gate.CountParts(1)
	defer t.gate.CountParts(-1)
	err := t.runPart(func() error {
		if inner.isolation > t.isolation {
			return t.reject("", invalid("the joined transaction has begun without the isolation level %v; pass "+
				"assent.Isolation to Client.Join or the middleware", inner.isolation))
		}
		if inner.isReadOnly && !t.isReadOnly {
			return t.reject("", invalid("the joined transaction is not read-only; pass assent.ReadOnly to Client.Join or "+
				"the middleware"))
		}
		if err := work(inner.ctx, t); err != nil {
			return err
		}
		if err := inner.ctx.Err(); err != nil {
			return err
		}
		if !t.turnstile.count(0) {
			return t.turnstile.explainSeal()
		}
		return t.gate.CheckHalt()
	})
	t.gate.NotePartFailure(err)
	return err
}

// planVote gives the backend what it needs for the vote, just before the end.
func (t *Tx) planVote(workErr error) {
	if t.join.run.HasLastingWork() {
		t.txn.ForbidRetry()
	}
	if _, isLookup := workErr.(seam.FailedLookup); isLookup && t.gate.MayAbstain() {
		t.txn.Abstain()
	} else if !t.ending.triedCommit {
		t.txn.Refuse(t.explainRefusal(workErr))
	}
}

// explainRefusal describes the result of Join for the caller, before the rollback. A handler's error may be no more
// than a status, so it adds the failure that the transaction has seen.
func (t *Tx) explainRefusal(workErr error) *Error {
	err := t.explainEnd(workErr)
	reason := t.explainRollback(rules.Failure{Err: err})
	reason.Message, reason.Err = describeWithoutID(err, reason.TransactionID), nil
	state := t.gate.State()
	causes := [...]rules.Failure{{Err: state.Halt}, state.Veto, state.Refusal}
	var own *Error
	for _, cause := range causes {
		if cause.Err != nil && !errors.As(err, &own) {
			if text := describeWithoutID(cause.Err, reason.TransactionID); !strings.Contains(reason.Message, text) {
				reason.Message += ", after " + text
			}
			found := t.explainRollback(cause)
			reason.Resource, reason.SQLState, reason.Number = found.Resource, found.SQLState, found.Number
			break
		}
	}
	return reason
}

// describeWithoutID returns the error's text without the prefix and the id, which the caller's own error has.
func describeWithoutID(err error, id string) string {
	return strings.NewReplacer("assent: ", "", " (transaction "+id+")", "").Replace(err.Error())
}
