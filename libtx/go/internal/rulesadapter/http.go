package main

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"

	"assent/assenthttp"
)

// With the second argument http, the adapter is both sides of assenthttp.
func init() {
	if len(os.Args) > 2 && os.Args[2] == "http" {
		integration = &httpParty{}
	}
}

type httpParty struct {
	party
	http http.Client
}

func (p *httpParty) open(s settings, handles map[string]*sql.DB) any {
	p.party = party{s, handles}
	var err error
	p.http.Transport, err = assenthttp.NewTransport(&http.Transport{}, s.Services)
	must(err)
	handler := assenthttp.Middleware(s.client)(p)
	return listen(func(listener net.Listener) error {
		return http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer func() { _ = recover() }() // This error handler answers 200.
			handler.ServeHTTP(w, r)
		}))
	})
}

func (p *httpParty) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer := reply{getHeader: r.Header.Values, setHeader: w.Header().Set, status: http.StatusOK}
	if err := p.handle(r.Context(), r.FormValue("steps"), &answer); errors.Is(err, sql.ErrNoRows) {
		answer.status = http.StatusNotFound
	} else if err != nil {
		answer.status = http.StatusInternalServerError
	}
	w.WriteHeader(answer.status)
	for i, piece := range answer.pieces {
		if i > 0 {
			w.(http.Flusher).Flush()
		}
		_, _ = io.WriteString(w, piece)
	}
}

func (p *httpParty) runStep(ctx context.Context, t task, step []any) (isKnown bool, err error) {
	if step[0] != "request" && step[0] != "peek" {
		return p.runServiceStep(ctx, t, step)
	}
	request, err := http.NewRequestWithContext(ctx, step[2].(string), step[3].(string), nil)
	must(err)
	response, err := p.http.Do(request)
	if err != nil {
		return true, err
	}
	defer response.Body.Close()
	if step[0] == "request" {
		_, err = io.ReadAll(response.Body)
	}
	t.see(strconv.Itoa(response.StatusCode))
	return true, err
}
