package assent

import (
	"context"
	"errors"

	"assent/internal/rules"
	"assent/internal/seam"
)

// Call makes one request to a service a part of the transaction. send must pass callContext to the service, which
// gives it to Client.Join, and must return the vote from the response. The packages assenthttp and assentgrpc do this
// for you. Calls may run at the same time.
//
// send returns an error if the request or its response is lost. Call then fails with ErrIO, which is Retryable unless
// the request was cancelled. A service's refusal is ErrRolledBack or ErrDeadlock, with the cause and Retryable as the
// service has found them. A missing vote is ErrProtocol. Every error forbids the commit.
func (t *Tx) Call(service string, send func(callContext string) (vote string, err error)) error {
	t.turnstile.count(1) // The transaction's end must see a running call, but other calls must not wait for it.
	defer t.turnstile.count(-1)
	var call seam.Call
	err := t.turnstile.Do(t.ctx, func(context.Context) (err error) {
		if call, err = t.txn.Call(service); err == nil {
			t.gate.NoteCall(service)
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.runPart(func() error {
		vote, err := send(call.Context())
		if err != nil {
			call.NoteLost(err.Error())
			return &Error{Code: ErrIO, Message: "the call to " + service + " is lost", Err: err,
				Retryable: !errors.Is(err, context.Canceled)}
		}
		if err = call.Accept(vote); t.txn.IsRetryForbidden() {
			_ = t.runs.NoteWork() // They cannot have been repeated, because this transaction is open.
		}
		switch {
		case rules.MayBeCommitted(err):
			_ = t.gate.Stop(err)
		case !t.turnstile.count(0):
			return t.turnstile.explainSeal()
		case errors.Is(err, ErrProtocol): // The service may have committed alone, so no later error may cause a retry.
			_ = t.gate.Stop(&Error{Code: ErrRolledBack, Message: "rolled back, because " + service + " has not voted", Err: err})
		}
		return err
	})
}

// runPart forbids the commit if work fails or panics.
func (t *Tx) runPart(work func() error) (err error) {
	err = errPanicked
	defer func() {
		if err != nil {
			t.gate.ForbidCommit("", err)
		}
	}()
	return work()
}

func init() {
	seam.FindCaller = func(ctx context.Context, service string) (any, error) {
		switch t, origin := findTx(ctx); origin {
		case seam.InContext:
			return t, nil
		case seam.Unrelated, seam.LeftOnPurpose:
			return nil, nil
		case seam.OtherCopy:
			return nil, refuseOtherCopy(ctx)
		default:
			return nil, t.reject("", invalid("%s: a request inside a transaction lacks its context, and would commit "+
				"without it; pass the context from Client.Do, or assent.Outside(ctx) to leave the transaction%s",
				service, origin.Explain()))
		}
	}
}
