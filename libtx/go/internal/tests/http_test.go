package tests

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/http/httputil"
	"net/textproto"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"assent"
	"assent/assenthttp"
)

// A site is a server that the caller knows as the service "bank".
type site struct {
	callScene
	url  string
	http *http.Client
}

func (s callScene) listen(handler http.Handler) site {
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.Start()
	s.Cleanup(server.Close)
	transport := must(assenthttp.NewTransport(server.Client().Transport, map[string]string{"bank": server.URL}))
	return site{s, server.URL, &http.Client{Transport: transport}}
}

// serve starts a service whose handler debits, and then runs more.
func (s callScene) serve(more http.HandlerFunc, options ...assent.TxOption) site {
	return s.listen(assenthttp.Middleware(s.service, options...)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		is(s.T, s.debit(r.Context()), nil)
		more(w, r)
	})))
}

func answerOK(http.ResponseWriter, *http.Request) {}

func (s site) send(ctx context.Context) (*http.Response, error) {
	return s.http.Do(must(http.NewRequestWithContext(ctx, http.MethodPost, s.url+"/debit", strings.NewReader("10"))))
}

func (s site) post(ctx context.Context) error {
	response, err := s.send(ctx)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

// expectRefusal checks that the request has a vote, that no retry can help, and that nothing is committed.
func (s site) expectRefusal(status int, texts ...string) *assenthttp.ResponseError {
	s.Helper()
	err := s.order(ctx, s.post)
	is(s.T, err, assent.ErrRolledBack)
	says(s.T, err, texts...)
	equal(s.T, as[*assent.Error](s.T, err).Retryable, false)
	refusal := as[*assenthttp.ResponseError](s.T, err)
	equal(s.T, refusal.StatusCode, status)
	s.expectTransfers(0)
	return refusal
}

func TestMiddlewareKeepsTheResponse(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		bank := s.serve(func(w http.ResponseWriter, r *http.Request) {
			equal(t, r.Header.Get(assenthttp.ContextHeader), "")
			w.WriteHeader(http.StatusEarlyHints)
			w.Header().Set("Trailer", "Sum")
			w.Header().Set("Early", "1")
			w.Header().Set(assenthttp.VoteHeader, "copied from another response")
			w.WriteHeader(http.StatusCreated)
			w.Header().Set("Late", "1")
			must(io.Copy(w, r.Body))
			w.Header().Set("Sum", "7")
		})
		is(t, s.order(ctx, func(ctx context.Context) error {
			trace := &httptrace.ClientTrace{Got1xxResponse: func(int, textproto.MIMEHeader) error { return errUser }}
			r := must(bank.send(httptrace.WithClientTrace(ctx, trace)))
			body := must(io.ReadAll(r.Body))
			equal(t, fmt.Sprintf("%d %s %v %v %v", r.StatusCode, body, r.Header["Early"], r.Header["Late"], r.Trailer["Sum"]), "201 10 [1] [] [7]")
			return r.Body.Close()
		}), nil)
		s.expectTransfers(1)
	}, "mysql")
}

func TestRequestOutsideOfATransactionRunsAsBefore(t *testing.T) {
	s := newCallScene(t, "pgx")
	bank := s.serve(func(w http.ResponseWriter, r *http.Request) {
		equal(t, assent.FromContext(r.Context()), nil)
		w.(http.Flusher).Flush()
	})
	response := must(bank.send(ctx))
	equal(t, len(response.Header[assenthttp.VoteHeader]), 0)
	is(t, response.Body.Close(), nil)
	is(t, s.order(ctx, func(ctx context.Context) error { return firstError(bank.post(assent.Outside(ctx)), errUser) }), errUser)
	equal(t, s.bank.ask(balance), 980)
}

func TestMiddlewareRefuses(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		refusal := s.serve(func(w http.ResponseWriter, r *http.Request) {
			_, _ = s.db.ExecContext(r.Context(), failing)
			http.Error(w, "sold out", http.StatusGone)
		}).expectRefusal(http.StatusGone, "410 Gone", "duplicate key")
		equal(t, string(refusal.Body), "sold out\n")
		equal(t, as[*assent.Error](t, refusal).SQLState, "23505")

		for text, handler := range map[string]http.HandlerFunc{
			"tried to end":       func(_ http.ResponseWriter, r *http.Request) { _, _ = s.db.QueryContext(r.Context(), "COMMIT") },
			"lacks its context":  func(http.ResponseWriter, *http.Request) { _, _ = s.db.Exec(bonus) },
			"switches protocols": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusSwitchingProtocols) },
			"more than 64 MiB":   func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 64<<20+1)) },
			"takes over":         func(w http.ResponseWriter, _ *http.Request) { _, _, _ = w.(http.Hijacker).Hijack() },
			"streams its response": func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				w.(http.Flusher).Flush()
			},
			"streams": func(w http.ResponseWriter, r *http.Request) { w.(http.Flusher).Flush(); <-r.Context().Done() },
		} {
			says(t, errors.New(string(s.serve(handler).expectRefusal(http.StatusConflict, text).Body)), text)
		}
		s.serve(func(w http.ResponseWriter, r *http.Request) { _, _ = s.db.ExecContext(r.Context(), failing) }).expectRefusal(http.StatusConflict)
		s.serve(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }).expectRefusal(503)
		s.expectBonuses(0)
	})
}

func TestMiddlewareReportsAPanicAndPassesItOn(t *testing.T) {
	s := newCallScene(t, "pgx")
	handler := assenthttp.Middleware(s.service)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		is(t, s.debit(r.Context()), nil)
		fmt.Fprint(w, "half")
		panic(errUser)
	}))
	s.listen(handler).expectRefusal(http.StatusInternalServerError, "panicked")
	recovered := make(chan any, 1)
	s.listen(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { recovered <- recover() }()
		handler.ServeHTTP(w, r)
	})).expectRefusal(http.StatusInternalServerError, "panicked")
	same(t, <-recovered, errUser)
}

func TestMiddlewareAdmitsOnlyItsCallers(t *testing.T) {
	s := newCallScene(t, "pgx")
	s.serve(answerOK, assent.Callers("somebody", "else")).expectRefusal(http.StatusForbidden)
	says(t, s.order(ctx, s.serve(answerOK, assent.Callers()).post), "503")
	own := strings.TrimSuffix(filepath.Base(os.Getenv("ASSENT_IDENTITY")), ".key")
	bank := s.serve(answerOK, assent.Callers("somebody", own))
	is(t, s.order(ctx, bank.post), nil)

	request := must(http.NewRequest(http.MethodPost, bank.url, nil))
	request.Header.Set(assenthttp.ContextHeader, "")
	response := must(bank.http.Do(request))
	defer response.Body.Close()
	equal(t, response.StatusCode, http.StatusConflict)
	s.expectTransfers(1)
}

func TestCallerRetriesIfTheServicesClientIsClosed(t *testing.T) {
	s := newCallScene(t, "pgx")
	stopping := s
	stopping.service = newClient(t, assent.Options{})
	replicas := []site{stopping.serve(answerOK), s.serve(answerOK)}
	is(t, s.order(ctx, replicas[0].post), nil)
	is(t, stopping.service.Close(), nil)
	_, err := retry(ctx, func(ctx context.Context, run int) error { return s.order(ctx, replicas[run-1].post) }, assent.Attempts(2))
	is(t, err, nil)
	s.expectTransfers(2)
}

func TestCancelledRequestFreesTheServicesRows(t *testing.T) {
	s := newCallScene(t, "pgx")
	request, cancel := context.WithCancel(ctx)
	defer cancel()
	late, proceed := make(chan error), make(chan struct{})
	bank := s.serve(func(_ http.ResponseWriter, r *http.Request) {
		must(io.ReadAll(r.Body))
		cancel()
		<-proceed
		late <- s.debit(r.Context())
	})
	is(t, s.order(request, bank.post), context.Canceled)
	s.expectTransfers(0)
	close(proceed)
	is(t, <-late, context.Canceled)
}

func TestWorkLeftByAHandlerFails(t *testing.T) {
	s := newCallScene(t, "pgx")
	strict := assent.Open(s.bank.resource, s.db, assent.Strict())
	errs, proceed := make(chan error), make(chan struct{})
	is(t, s.order(ctx, s.serve(func(_ http.ResponseWriter, r *http.Request) {
		go func() { <-proceed; errs <- s.debit(r.Context()); errs <- second(strict.Exec(debit)) }()
	}).post), nil)
	close(proceed)
	equal(t, <-errs != nil, true)
	is(t, <-errs, assent.ErrInvalid)
	s.expectTransfers(1)
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func answerWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

// The client's knowledge of the service passes from one step to the next.
func TestTransportRetriesOnlyAServiceThatJoins(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		expect := func(bank site, wantedRuns int, text string) {
			t.Helper()
			runs, err := retry(ctx, func(ctx context.Context, _ int) error { return s.order(ctx, bank.post) }, assent.Attempts(2))
			says(t, err, text)
			equal(t, runs, wantedRuns)
			equal(t, as[*assent.Error](t, err).Retryable, wantedRuns > 1)
		}
		expect(s.listen(http.HandlerFunc(hangUp)), 1, "bank has never voted, and may have committed alone")
		expect(s.listen(answerWith(http.StatusBadGateway)), 1, "has never voted")
		expect(s.listen(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			must(s.service.Join(ctx, r.Header.Get(assenthttp.ContextHeader), succeed))
			hangUp(w, r)
		})), 2, "is lost")
		plain := s.listen(http.HandlerFunc(answerOK))
		plain.url = strings.Replace(plain.url, "http:", "https:", 1)
		plain.http.Transport = must(assenthttp.NewTransport(&http.Transport{}, map[string]string{"bank": plain.url}))
		expect(plain, 2, "tls")

		expect(s.serve(answerWith(http.StatusGone)), 1, "410")
		expect(s.listen(http.HandlerFunc(hangUp)), 2, "is lost")
		expect(s.listen(answerWith(http.StatusBadGateway)), 2, "a proxy has answered 502")
		expect(s.listen(answerWith(http.StatusInternalServerError)), 1, "vote")
		expect(s.listen(http.HandlerFunc(hangUp)), 1, "has never voted")
		s.expectTransfers(0)
	})
}

func TestRequestThatOutlastsItsTransactionForbidsARetry(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		meet := make(chan struct{})
		bank := s.listen(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { meet <- struct{}{}; <-meet }))
		var result <-chan error
		err := s.order(ctx, func(ctx context.Context) error {
			result = inBackground(func() error { return bank.post(ctx) })
			<-meet
			return s.bank.failTemporarily(nil, s.bank.conn(assent.FromContext(ctx)))
		})
		close(meet)
		is(t, <-result, assent.ErrInvalid)
		says(t, err, "has never voted")
		equal(t, as[*assent.Error](t, err).Retryable, false)
	})
}

func TestLookupAbstainsUnlessItHasWritten(t *testing.T) {
	withCalls(t, func(t *testing.T, s callScene) {
		read := func(ctx context.Context) error { return second(s.db.ExecContext(ctx, balance)) }
		inOwnTx := func(work func(tx *sql.Tx) error) func(context.Context) error {
			return func(ctx context.Context) error {
				tx := must(s.db.BeginTx(ctx, nil))
				defer tx.Rollback()
				return work(tx)
			}
		}
		lookUp := func(work func(context.Context) error) error {
			bank := s.listen(assenthttp.Middleware(s.service)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_ = s.service.Do(r.Context(), func(ctx context.Context) error { return firstError(work(ctx), sql.ErrNoRows) })
				http.NotFound(w, r)
			})))
			return s.client.Do(ctx, func(ctx context.Context) error {
				response, err := bank.http.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, bank.url, nil)))
				if err != nil {
					return err
				}
				equal(t, response.StatusCode, http.StatusNotFound)
				return response.Body.Close()
			})
		}
		is(t, lookUp(read), nil)
		is(t, lookUp(inOwnTx(func(tx *sql.Tx) error { return second(tx.Exec(balance)) })), nil)
		is(t, lookUp(func(ctx context.Context) error { return second(s.db.ExecContext(ctx, "SELECT missing FROM accounts")) }), nil)
		is(t, lookUp(func(ctx context.Context) error { return s.call(ctx, read) }), nil)
		for _, work := range []func(context.Context) error{
			s.debit,
			inOwnTx(func(tx *sql.Tx) error { return second(tx.Exec(debit)) }),
			s.debitAnd(succeed),
			func(ctx context.Context) error { return pushJob(ctx, "a") },
			func(context.Context) error { return s.debit(ctx) },
		} {
			is(t, lookUp(work), assent.ErrRolledBack)
		}
		s.expectTransfers(0)
	}, "mysql")
}

func TestProxyInAServiceIsNoStream(t *testing.T) {
	s := newCallScene(t, "pgx")
	inner := s.listen(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		equal(t, r.Header.Get(assenthttp.ContextHeader), "")
		w.(http.Flusher).Flush()
		fmt.Fprint(w, "done")
	}))
	is(t, s.order(ctx, s.serve(httputil.NewSingleHostReverseProxy(must(url.Parse(inner.url))).ServeHTTP).post), nil)
	s.expectTransfers(1)
}

func TestTwoMiddlewaresInARow(t *testing.T) {
	s := newCallScene(t, "pgx")
	join := assenthttp.Middleware(s.service)
	bank := s.listen(join(join(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { is(t, s.debit(r.Context()), nil) }))))
	is(t, s.order(ctx, func(ctx context.Context) error {
		response := must(bank.send(ctx))
		equal(t, fmt.Sprint(response.Header["Vary"], len(response.Header[assenthttp.VoteHeader])), "[Assent-Context] 1")
		return response.Body.Close()
	}), nil)
	s.expectTransfers(1)
}

func TestPlainRequestCanTakeOverTheConnection(t *testing.T) {
	s := newCallScene(t, "pgx")
	bank := s.serve(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := w.(http.Hijacker).Hijack()
		is(t, err, nil)
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.0 200 OK\r\n\r\nraw\n")
	})
	response := must(bank.send(ctx))
	defer response.Body.Close()
	equal(t, must(bufio.NewReader(response.Body).ReadString('\n')), "raw\n")
}

func TestOnlyTheProgramsOwnCallPassesAContextOn(t *testing.T) {
	s := newCallScene(t, "pgx")
	bank, rec := s.serve(answerOK), &recorder{}
	elsewhere := must(assenthttp.NewTransport(rec, nil))
	isPassedOn := func(ctx context.Context, callContext string) bool {
		request := must(http.NewRequestWithContext(ctx, http.MethodGet, bank.url, nil))
		request.Header.Set(assenthttp.ContextHeader, callContext)
		_, _ = elsewhere.RoundTrip(request)
		return rec.hasContext
	}
	is(t, s.order(ctx, func(ctx context.Context) error {
		response := must(bank.send(ctx))
		defer response.Body.Close()
		equal(t, response.Request.Header.Get(assenthttp.ContextHeader), "")
		var stale string
		err := assent.FromContext(ctx).Call("far", func(callContext string) (string, error) {
			stale = callContext
			equal(t, isPassedOn(ctx, callContext), true)
			return s.service.Join(ctx, callContext, succeed)
		})
		equal(t, isPassedOn(ctx, stale), false)
		return err
	}), nil)
}

func TestTransportRefusesARequestWithoutItsContext(t *testing.T) {
	s := newCallScene(t, "pgx")
	bank := s.serve(answerOK)
	errs, proceed := make(chan error), make(chan struct{})
	is(t, s.order(ctx, func(inner context.Context) error {
		is(t, bank.post(ctx), assent.ErrInvalid)
		err := <-inBackground(func() error { return bank.post(ctx) })
		is(t, err, assent.ErrInvalid)
		says(t, err, "start the workers before")
		go func() { <-proceed; errs <- bank.post(inner); errs <- bank.post(ctx) }()
		return nil
	}), assent.ErrRolledBack)
	close(proceed)
	is(t, <-errs, assent.ErrInvalid)
	is(t, <-errs, nil)
	equal(t, [2]int{s.bank.ask(balance), s.other.ask(balance)}, [2]int{990, 1000}) // Only the last request has committed.
}

func TestEachHopOfARedirectIsACall(t *testing.T) {
	s := newCallScene(t, "pgx")
	stranger := s.listen(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		equal(t, r.Header.Get(assenthttp.ContextHeader), "")
	}))
	mux := http.NewServeMux()
	mux.Handle("/debit", http.RedirectHandler("/moved", http.StatusTemporaryRedirect))
	mux.HandleFunc("/moved", func(w http.ResponseWriter, r *http.Request) {
		is(t, s.debit(r.Context()), nil)
		http.Redirect(w, r, stranger.url, http.StatusSeeOther)
	})
	bank := s.listen(assenthttp.Middleware(s.service)(mux))
	for _, end := range []error{errUser, nil} {
		is(t, s.order(ctx, func(ctx context.Context) error { return firstError(bank.post(ctx), end) }), end)
	}
	s.expectTransfers(1)
}

// A recorder answers every request itself.
type recorder struct{ hasContext bool }

func (rec *recorder) RoundTrip(r *http.Request) (*http.Response, error) {
	rec.hasContext = r.Header.Get(assenthttp.ContextHeader) != ""
	return nil, io.EOF
}

func TestTransportSendsContextsOnlyToItsServices(t *testing.T) {
	client, rec := newClient(t, assent.Options{}), &recorder{}
	transport := must(assenthttp.NewTransport(rec, map[string]string{"stock": "http://stock", "a": "https://gate/a/", "b": "https://gate/a/b"}))
	for url, service := range map[string]string{
		"http://stock": "stock", "http://STOCK:80/x?y": "stock", "https://gate/a": "a", "https://gate/a/bc": "a", "https://gate:443/a/b/c": "b",
		"http://stock.test/": "", "http://stock@other.test/": "", "http://stock:8000/": "", "https://stock/": "", "https://gate/ab": "",
		"https://gate/a/../c": "",
	} {
		err := client.Do(ctx, func(ctx context.Context) error {
			return second(transport.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, url, nil))))
		})
		if rec.hasContext != (service != "") || rec.hasContext != strings.Contains(err.Error(), "call to "+service+" is lost") {
			t.Errorf("%s: got the error %v, want the service %q", url, err, service)
		}
	}
	for _, url := range []string{"stock", "stock:80", "ftp://stock", "http://", "http://stock?x=1"} {
		is(t, second(assenthttp.NewTransport(nil, map[string]string{"stock": url})), assent.ErrInvalid)
	}
}
