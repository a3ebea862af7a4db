package assenthttp

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"path"
	"sort"
	"strings"
	"sync/atomic"

	"assent"
	"assent/internal/seam"
)

const maxErrorBodyBytes = 64 << 10

// A ResponseError is the error of a request whose response has no yes vote. It wraps an *assent.Error.
type ResponseError struct {
	StatusCode int
	Header     http.Header
	Body       []byte // the first 64 KiB
	Err        error
}

func (e *ResponseError) Error() string { return fmt.Sprintf("status %d: %v", e.StatusCode, e.Err) }
func (e *ResponseError) Unwrap() error { return e.Err }

// NewTransport returns a transport that makes requests to the given services a part of the transaction in their
// context, as Tx.Call does. services maps each name to a base URL, such as "stock" to "http://stock:8000/api". Other
// requests pass unchanged. base sends them all; nil means http.DefaultTransport.
//
// A response without a yes vote becomes a *ResponseError. A lost call returns what base has returned: an error, or the
// status 502, 503 or 504 of a proxy. Both forbid the commit, and so does an error while the program reads the body.
// A service may redirect a GET or HEAD anywhere, but another request only to a service; otherwise the error is ErrRefused.
//
// Inside a transaction, a request to a service that lacks the context fails with ErrInvalid, like a statement on a
// handle of assent.Open. Use assent.Outside for a request that must commit by itself.
func NewTransport(base http.RoundTripper, services map[string]string) (http.RoundTripper, error) {
	if base == nil {
		base = http.DefaultTransport
	}
	t := &transport{base: base}
	for name, text := range services {
		u, err := url.Parse(text)
		if err != nil || defaultPorts[u.Scheme] == "" || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
			return nil, &assent.Error{Code: assent.ErrInvalid, Message: fmt.Sprintf("%s: the base URL is invalid; write "+
				"it like http://stock:8000 or https://example.com/stock", name)}
		}
		t.services = append(t.services, service{name, normalize(u)})
	}
	sort.Slice(t.services, func(i, j int) bool { // The longest prefix wins.
		a, b := t.services[i], t.services[j]
		return a.prefix > b.prefix || a.prefix == b.prefix && a.name < b.name
	})
	return t, nil
}

type transport struct {
	base     http.RoundTripper
	services []service
}

type service struct{ name, prefix string }

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// normalize returns a text that ends with a slash, so that a prefix covers whole names and segments only.
func normalize(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = defaultPorts[u.Scheme]
	}
	return u.Scheme + "://" + strings.ToLower(u.Hostname()) + ":" + port + strings.TrimSuffix(path.Clean("/"+u.Path), "/") + "/"
}

// findService returns the name of the one that has the URL.
func (t *transport) findService(u *url.URL) (name string, ok bool) {
	target := normalize(u)
	for _, s := range t.services {
		if strings.HasPrefix(target, s.prefix) {
			return s.name, true
		}
	}
	return "", false
}

// RoundTrip sees each hop of a redirect, because http.Client follows them above its transport.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if service, ok := t.findService(r.URL); ok {
		return t.call(service, r)
	}
	if err := t.checkHop(r); err != nil {
		return refuse(r, err)
	}
	if values := r.Header[ContextHeader]; len(values) > 0 && seam.IsStrayContext(r.Context(), values[0]) {
		r = withoutContext(r)
	}
	return t.base.RoundTrip(r)
}

// checkHop refuses a write that a service redirects to another address, where it would commit alone.
func (t *transport) checkHop(r *http.Request) error {
	tx := assent.FromContext(r.Context())
	if tx == nil || isRead(r) || r.Response == nil || r.Response.Request == nil {
		return nil
	}
	service, ok := t.findService(r.Response.Request.URL)
	if !ok {
		return nil
	}
	err := &assent.Error{Code: assent.ErrRefused, Message: fmt.Sprintf("%s has redirected a %s to %s://%s%s, where it would "+
		"commit without the transaction; add that address to the services", service, r.Method, r.URL.Scheme, r.URL.Host, r.URL.EscapedPath())}
	seam.Forbid(tx, "", err)
	return err
}

// refuse closes the body, as a transport must even if it sends nothing.
func refuse(r *http.Request, err error) (*http.Response, error) {
	if r.Body != nil {
		_ = r.Body.Close()
	}
	return nil, err
}

func (t *transport) call(service string, r *http.Request) (*http.Response, error) {
	tx, err := seam.FindCaller(r.Context(), service)
	if err != nil {
		return refuse(r, err)
	} else if tx == nil {
		return t.base.RoundTrip(r)
	}
	var response *http.Response
	var sendErr error
	request, isLost := seam.NewRequest(tx, service), false
	err = request.Send(func(callContext string) (string, error) {
		var isUnsent bool
		if response, isUnsent, sendErr = t.send(r, callContext); isUnsent {
			return "", seam.Unsent{Cause: sendErr}
		} else if sendErr != nil {
			return "", sendErr
		}
		vote := response.Header.Get(VoteHeader)
		if isLost = vote == "" && isFromProxy(response.StatusCode); isLost {
			return "", errors.New("a proxy has answered " + response.Status)
		}
		return vote, nil
	})
	switch {
	case err == nil && response.Body != nil && response.Body != http.NoBody:
		response.Body = &watchedBody{ReadCloser: response.Body, request: request}
		return response, nil
	case err == nil, isLost, sendErr != nil:
		return response, sendErr
	case response != nil:
		defer response.Body.Close()
		body, _ := io.ReadAll(io.LimitReader(response.Body, maxErrorBodyBytes))
		return nil, &ResponseError{response.StatusCode, response.Header, body, err}
	}
	return refuse(r, err)
}

// send adds the context to a copy of the request, so that neither http.Client nor the program can send it elsewhere.
// A failed request is unsent if base has asked for a connection and has never got one, also not for an earlier attempt.
func (t *transport) send(r *http.Request, callContext string) (_ *http.Response, isUnsent bool, _ error) {
	var hasAsked, hasConnected atomic.Bool
	copied := r.Clone(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		GetConn: func(string) { hasAsked.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { hasConnected.Store(true) },
	}))
	if copied.Header == nil {
		copied.Header = http.Header{}
	}
	copied.Header.Set(ContextHeader, callContext)
	addToList(copied.Header, "Cache-Control", "no-cache")
	addToList(copied.Header, "Cache-Control", "no-store")
	response, err := t.base.RoundTrip(copied)
	if response != nil {
		response.Request = r
	}
	return response, err != nil && hasAsked.Load() && !hasConnected.Load(), err
}

// A watchedBody withdraws the vote if the response breaks off, because the program then takes the request as failed.
type watchedBody struct {
	io.ReadCloser
	request seam.Request
	isOver  atomic.Bool // the program has read it all, or has closed it
}

func (b *watchedBody) Read(data []byte) (int, error) {
	n, err := b.ReadCloser.Read(data)
	if err != nil && !b.isOver.Swap(true) && err != io.EOF {
		_ = b.request.Fail(err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	b.isOver.Store(true)
	return b.ReadCloser.Close()
}

func isFromProxy(status int) bool {
	return status == http.StatusBadGateway || status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
}

// CloseIdleConnections serves the method of http.Client.
func (t *transport) CloseIdleConnections() {
	(&http.Client{Transport: t.base}).CloseIdleConnections()
}
