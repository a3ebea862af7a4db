package services

import (
	"context"
	"database/sql"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"assent"
	"assent/assentgrpc"
	"assent/assenthttp"
	"assent/assenttest"
)

func TestManualShowsTestedCode(t *testing.T) {
	read := func(path string) string { return strings.Join(strings.Fields(string(must(os.ReadFile(path)))), " ") }
	tested := read("manual_test.go") + read("grpc_test.go")
	blocks := regexp.MustCompile("```go (.*?) ```").FindAllStringSubmatch(read(os.Getenv("ASSENT_ROOT")+"/docs/guide/services.md"), -1)
	if len(blocks) == 0 {
		t.Error("docs/guide/services.md has no code")
	}
	for _, block := range blocks {
		if !strings.Contains(tested, block[1]) {
			t.Errorf("no test runs this code of docs/guide/services.md: %s", block[1])
		}
	}
}

func reserveItem(ctx context.Context, db *sql.DB) error {
	_, err := db.ExecContext(ctx, debit)
	return err
}

func newHandler(client *assent.Client, pool *sql.DB) http.Handler {
	mux := http.NewServeMux()

	db := assent.Open("bank_a", pool)
	mux.HandleFunc("/reserve", func(w http.ResponseWriter, r *http.Request) {
		if err := reserveItem(r.Context(), db); err != nil {
			http.Error(w, "cannot reserve", http.StatusInternalServerError)
		}
	})
	handler := assenthttp.Middleware(client)(mux)

	return handler
}

func placeOrder(ctx context.Context, client *assent.Client, stockURL string) error {
	transport, err := assenthttp.NewTransport(http.DefaultTransport, map[string]string{"stock": stockURL})
	if err != nil {
		return err
	}
	services := &http.Client{Transport: transport}

	return client.Do(ctx, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, "POST", stockURL+"/reserve", nil)
		if err != nil {
			return err
		}
		response, err := services.Do(request)
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
}

func TestManualHTTP(t *testing.T) {
	s := newScene(t)
	server := httptest.NewServer(newHandler(s.client, s.pool))
	defer server.Close()
	s.is(placeOrder(t.Context(), s.client, server.URL), nil)
	s.expect(1)
}

func TestManualGRPC(t *testing.T) {
	s := newScene(t)
	client := s.client

	server := grpc.NewServer(assentgrpc.ServerOptions(client)...)

	s.server = server
	s.start()
	s.is(client.Do(t.Context(), func(ctx context.Context) error { return s.ask(ctx, "") }), nil)
	s.expect(1)
}

func TestManualOtherProtocols(t *testing.T) {
	s := newScene(t)
	client, reserve := s.client, func(ctx context.Context) error { return reserveItem(ctx, s.db) }
	send := func(ctx context.Context, callContext string) (string, error) {
		vote, err := client.Join(ctx, callContext, reserve) // Send the vote even if err is not nil.
		s.is(err, nil)
		return vote, nil
	}
	s.is(client.Do(t.Context(), func(ctx context.Context) error {
		return assent.FromContext(ctx).Call("stock", func(callContext string) (vote string, err error) {
			return send(ctx, callContext) // An error means that the request or its response is lost.
		})
	}), nil)
	s.expect(1)
}

func TestManualTesting(t *testing.T) {
	s := newScene(t)
	ctx, pool := t.Context(), s.pool

	fake := assenttest.New(t)
	stock := httptest.NewServer(newHandler(fake.Client, pool))
	defer stock.Close()
	err := placeOrder(ctx, fake.Client, stock.URL)

	s.is(err, nil)
	s.expect(1)
}
