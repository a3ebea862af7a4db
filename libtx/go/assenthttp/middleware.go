// Package assenthttp carries a transaction from one service to another over HTTP. The caller's http.Client gets
// NewTransport, and the service's handlers get Middleware.
package assenthttp

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"assent"
	"assent/internal/seam"
)

// Middleware runs each request that has a ContextHeader in its caller's transaction, as Client.Join does. The handler
// takes part by passing r.Context() to the handles of assent.Open. Other requests run as before. Every response gets
// ContextHeader in its Vary, and loses a VoteHeader that the handler has set.
//
// A status of 400 or more, or a panic, refuses the call, except for 4xx after a GET or HEAD that has written nothing.
// The middleware holds the response back until the service has voted. So it refuses a stream or Hijack, and drops
// informational responses. If the join fails, the handler does not run, and the status is 403 or 409. If the vote
// fails, a response with 409 replaces the handler's.
func Middleware(client *assent.Client, options ...assent.TxOption) func(http.Handler) http.Handler {
	if client == nil {
		panic("assenthttp: Middleware got a nil *assent.Client")
	}
	return func(next http.Handler) http.Handler { return &joiner{client, options, next} }
}

type joiner struct {
	client  *assent.Client
	options []assent.TxOption
	next    http.Handler
}

func (j *joiner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if len(r.Header[ContextHeader]) == 0 {
		defer markPlain(w.Header()) // The handler may write nothing, or set a trailer.
		j.next.ServeHTTP(&plainResponse{ResponseWriter: w}, r)
		return
	}
	var held *heldResponse
	var vote string
	hasReturned := false
	defer func() {
		if held != nil {
			held.cancel()
		}
		if !hasReturned {
			reportPanic(w, vote)
		}
	}()
	err := seam.Join(r.Context(), j.client, r.Header.Get(ContextHeader), func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		held = &heldResponse{to: w, header: w.Header().Clone(), tx: assent.FromContext(ctx), cancel: cancel}
		return j.serve(ctx, held, r)
	}, j.options, &vote)
	hasReturned = true
	if held != nil && held.err == nil && (err == nil || held.status >= http.StatusBadRequest) {
		held.send(vote)
		return
	}
	status := http.StatusConflict
	if held == nil && errors.Is(err, assent.ErrDenied) {
		status = http.StatusForbidden
	}
	if vote == "" { // The client is closed, for example. Answer 503, so that a retry may reach another replica.
		status = http.StatusServiceUnavailable
	}
	markJoined(w.Header(), vote)
	http.Error(w, err.Error(), status)
}

// serve hides the call's context from the handler, which might forward its headers to a third party.
func (j *joiner) serve(ctx context.Context, held *heldResponse, r *http.Request) error {
	defer held.stopWaiting()
	j.next.ServeHTTP(held, withoutContext(r).WithContext(ctx))
	held.WriteHeader(http.StatusOK)
	if err := held.stopWaiting(); err != nil || held.status < http.StatusBadRequest {
		return err
	}
	text := fmt.Sprintf("the handler has answered %d %s", held.status, http.StatusText(held.status))
	if isRead(r) && held.status < http.StatusInternalServerError {
		return seam.FailedLookup(text)
	}
	return errors.New(text)
}

func isRead(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == ""
}

// reportPanic sends a whole response while the panic goes on. net/http would only close the connection, and the caller
// would take the call as lost and repeat it.
func reportPanic(w http.ResponseWriter, vote string) {
	markJoined(w.Header(), vote)
	w.Header().Set("Content-Length", "0")
	w.Header().Set("Connection", "close")
	w.WriteHeader(http.StatusInternalServerError)
	if flusher, ok := w.(http.Flusher); ok {
		flusher.Flush()
	}
}
