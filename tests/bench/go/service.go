package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"assent"
	"assent/assenthttp"
)

// serve is the service's process. It credits an account: at /plain without any of Assent's code, and at /joined behind
// the middleware. It prints its URL, and ends when its standard input does.
func serve(client *assent.Client, b *bank) {
	credit := func(db *sql.DB) http.HandlerFunc {
		return func(_ http.ResponseWriter, r *http.Request) {
			b.credit(sqlConn{r.Context(), db}, must(strconv.Atoi(r.URL.RawQuery)))
		}
	}
	mux := http.NewServeMux()
	mux.Handle("/plain", credit(b.db))
	mux.Handle("/joined", assenthttp.Middleware(client)(credit(b.handle)))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { log.Fatal(http.Serve(listener, mux)) }()
	fmt.Printf("http://%s\n", listener.Addr())
	must(io.Copy(io.Discard, os.Stdin))
}

// service is that process, as its caller sees it.
type service struct {
	process      *exec.Cmd
	input        io.Closer
	url          string
	bare, hooked http.RoundTripper
}

var services = map[*bank]*service{}

func openService(b *bank) *service {
	if services[b] != nil {
		return services[b]
	}
	process := exec.Command(must(os.Executable()), "--serve="+b.driver, b.resource)
	process.Stderr = os.Stderr
	input, output := must(process.StdinPipe()), must(process.StdoutPipe())
	check(process.Start())
	url := strings.TrimSpace(must(bufio.NewReader(output).ReadString('\n')))
	bare := &http.Transport{MaxIdleConnsPerHost: maxClients}
	services[b] = &service{process, input, url, bare, must(assenthttp.NewTransport(bare, map[string]string{"credit": url}))}
	return services[b]
}

func stopServices() {
	for _, s := range services {
		check(s.input.Close())
		check(s.process.Wait())
	}
}

func post(ctx context.Context, transport http.RoundTripper, url string, account int) {
	request := must(http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprint(url, "?", account), nil))
	response := must((&http.Client{Transport: transport}).Do(request))
	check(response.Body.Close())
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s has answered %s", url, response.Status)
	}
}

// orderPlainly debits an account in b, and has the service credit it. Each statement commits by itself.
func (s *service) orderPlainly(b *bank, account int) {
	b.debit(sqlConn{ctx, b.db}, account)
	post(ctx, s.bare, s.url+"/plain", account)
}

func (s *service) orderAtomically(client *assent.Client, b *bank, account int) {
	check(client.Do(ctx, func(ctx context.Context) error {
		b.debit(sqlConn{ctx, b.handle}, account)
		post(ctx, s.hooked, s.url+"/joined", account)
		return nil
	}))
}
