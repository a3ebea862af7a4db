package assent

import (
	"context"
	"errors"
	"sync"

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
//
// If the transaction cannot commit any more, Call fails without calling send.
func (t *Tx) Call(service string, send func(callContext string) (vote string, err error)) error {
	return (&request{tx: t, service: service, isManual: true}).Send(send)
}

// requests are a transaction's calls to services.
type requests struct {
	// Held while a failure is reported, so that the gate and the backend learn of it together.
	mu      sync.Mutex
	running map[string]*request // by context
	silent  string              // a service that may have committed alone, or ""
}

// A request implements seam.Request.
type request struct {
	tx       *Tx
	service  string
	isManual bool // the program has the context, and vouches that the service joins
	call     seam.Call
}

func (r *request) Send(send func(callContext string) (vote string, err error)) error {
	t := r.tx
	t.turnstile.count(1) // Count the call without taking the lock: the end must see it, but other calls must not wait.
	defer t.turnstile.count(-1)
	if err := t.turnstile.Do(t.ctx, r.open); err != nil {
		return err
	}
	return t.runPart(func() error {
		vote, err := send(r.call.Context())
		if err != nil {
			return r.Fail(err)
		}
		return r.accept(vote)
	})
}

func (r *request) open(context.Context) (err error) {
	t := r.tx
	t.requests.mu.Lock()
	defer t.requests.mu.Unlock()
	if err := t.gate.CheckCall(r.service); err != nil {
		return err
	}
	if r.call, err = t.txn.Call(r.service); err != nil {
		return err
	}
	if t.gate.NoteCall(r.service); t.requests.running == nil {
		t.requests.running = map[string]*request{}
	}
	t.requests.running[r.call.Context()] = r
	return nil
}

func (r *request) accept(vote string) error {
	t := r.tx
	t.requests.mu.Lock()
	defer t.requests.mu.Unlock()
	delete(t.requests.running, r.call.Context())
	err := r.call.Accept(vote)
	switch {
	case rules.MayBeCommitted(err):
		_ = t.gate.Stop(err)
	case !t.turnstile.count(0):
		return t.turnstile.explainSeal()
	// Stop the transaction for good: the service may have committed alone, so no later error may cause a retry.
	case errors.Is(err, ErrProtocol):
		_ = t.gate.Stop(&Error{Code: ErrRolledBack, Message: "rolled back, because " + r.service + " has not voted", Err: err})
	}
	return t.reject("", err)
}

func (r *request) Fail(cause error) error {
	r.tx.requests.mu.Lock()
	defer r.tx.requests.mu.Unlock()
	unsent, isUnsent := cause.(seam.Unsent)
	if isUnsent {
		cause = unsent.Cause
	}
	r.noteLoss(cause.Error(), !isUnsent)
	return r.tx.reject("", &Error{Code: ErrIO, Message: "the call to " + r.service + " is lost", Err: cause,
		Retryable: !errors.Is(cause, context.Canceled)})
}

// noteLoss reports a lost request to the backend. The caller holds requests.mu.
func (r *request) noteLoss(why string, wasSent bool) {
	t := r.tx
	delete(t.requests.running, r.call.Context())
	if r.isManual {
		r.call.NoteLost(why)
		return
	}
	wasForbidden := t.txn.IsRetryForbidden()
	if r.call.Fail(why, wasSent); !wasForbidden && t.txn.IsRetryForbidden() {
		t.requests.silent = r.service
	}
}

// giveUpRequests fails the requests that are still running at the end, because their services may commit alone.
func (t *Tx) giveUpRequests() {
	t.requests.mu.Lock()
	defer t.requests.mu.Unlock()
	for _, r := range t.requests.running {
		r.noteLoss("the transaction has ended before the response", true)
	}
}

// forbidRetry replaces a Retryable error if a service may have committed work by itself. Call it after the end, because
// the leader's answer to the rollback can prove that a silent service has joined.
func (t *Tx) forbidRetry(err error) error {
	var own *Error
	if !errors.As(err, &own) || !own.Retryable || !t.txn.IsRetryForbidden() {
		return err
	}
	e := t.explainRollback(rules.Failure{Err: err})
	t.requests.mu.Lock()
	defer t.requests.mu.Unlock()
	e.Retryable, e.Message = false, "rolled back, and a retry would repeat work that a service has committed by itself"
	if t.requests.silent != "" {
		e.Message = "rolled back, and not retried: the service " + t.requests.silent + " has never voted, and may have committed alone"
	}
	return e
}

// runPart forbids the commit if work panics.
func (t *Tx) runPart(work func() error) error {
	failure := errPanicked
	defer func() { t.gate.ForbidCommit("", failure) }()
	err := work()
	failure = nil
	return err
}

func init() {
	seam.NewRequest = func(t any, service string) seam.Request { return &request{tx: t.(*Tx), service: service} }
	seam.IsStrayContext = func(ctx context.Context, callContext string) bool {
		t := FromContext(ctx)
		if t == nil {
			return false
		}
		t.requests.mu.Lock()
		defer t.requests.mu.Unlock()
		r := t.requests.running[callContext]
		return r == nil || !r.isManual
	}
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
