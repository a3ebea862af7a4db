package tests

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"assent"
)

// A muteProxy leads to a server. Once it is armed, it swallows the next request that contains a text, and all later ones.
type muteProxy struct {
	text    atomic.Pointer[string]
	isMuted atomic.Bool

	requests atomic.Int32 // all that a client sends before the server answers counts as one
	isAsked  atomic.Bool
	replacer atomic.Pointer[strings.Replacer] // for what clients send
}

func (p *muteProxy) relay(client, server net.Conn) {
	defer client.Close()
	defer server.Close()
	go func() {
		defer client.Close()
		for buffer := make([]byte, 1<<16); ; {
			n, err := server.Read(buffer)
			if err != nil {
				return
			}
			p.isAsked.Store(false)
			_, _ = client.Write(buffer[:n])
		}
	}()
	for buffer := make([]byte, 1<<16); ; {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		if text := p.text.Load(); text != nil && strings.Contains(string(buffer[:n]), *text) {
			p.isMuted.Store(true)
			_, _ = io.Copy(io.Discard, client)
			return
		}
		if !p.isAsked.Swap(true) {
			p.requests.Add(1)
		}
		request := string(buffer[:n])
		if replacer := p.replacer.Load(); replacer != nil {
			request = replacer.Replace(request)
		}
		_, _ = io.WriteString(server, request)
	}
}

// useProxy gives the scene's bank a pool behind a new proxy.
func (s *scene) useProxy(driver string) *muteProxy {
	p, listener := &muteProxy{}, must(net.Listen("tcp", "127.0.0.1:0"))
	address := fmt.Sprint("127.0.0.1:", s.bank.ask(s.bank.choose("SHOW port", "SELECT @@port")))
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go p.relay(client, must(net.Dial("tcp", address)))
		}
	}()
	port := fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
	s.Setenv("STAGE_BANK_A", os.Getenv("STAGE_BANK_A")+" host=127.0.0.1 port="+port)
	s.Setenv("STAGE_BANK_M_PORT", port)
	db := sql.OpenDB(connect(driver, s.bank.resource, false))
	s.bank.db = db
	s.Cleanup(func() { db.Close(); listener.Close() })
	return p
}

// The goroutine that has called Transact executes the request itself.
func TestUnansweredRequestDoesNotKeepTheCaller(t *testing.T) {
	for _, driver := range []string{"pgx", "pq", "mysql"} {
		for _, request := range []string{"BEGIN", "PREPARE", "ROLLBACK"} {
			t.Run(driver+"/"+request, func(t *testing.T) {
				s, text := newScene(t, driver), request
				proxy := s.useProxy(driver)
				is(t, s.transfer(ctx, nothing), nil)
				limit := 2 * patience
				switch request {
				case "BEGIN":
					text = s.bank.choose("BEGIN", "XA START")
					proxy.text.Store(&text)
				case "PREPARE":
					text, limit = s.bank.choose("PREPARE TRANSACTION", "XA PREPARE"), 2*time.Second
				}
				s.client = must(assent.NewClient(assent.Options{ConnectTimeout: patience, SessionTimeout: patience,
					CommitTimeout: 2 * patience, TransactionTimeout: limit}))
				defer s.client.Close()
				short, cancel := context.WithCancel(ctx)
				result := inBackground(func() error {
					return s.client.Transact(short, func(tx *assent.Tx) error {
						for _, b := range []bank{s.bank, s.other} { // On a slow machine the time can be up here.
							conn, err := tx.Conn(ctx, b.resource, b.db)
							if err != nil {
								return err
							}
							if _, err := conn.ExecContext(ctx, debit); err != nil {
								return err
							}
						}
						proxy.text.Store(&text)
						return map[string]error{"ROLLBACK": errUser}[request]
					})
				})
				until(t, "the request is sent", func() bool { return proxy.isMuted.Load() || len(result) > 0 })
				cancel()
				until(t, "Transact returns", func() bool { return len(result) > 0 })
				is(t, <-result, map[string]error{"BEGIN": context.Canceled, "PREPARE": assent.ErrRolledBack, "ROLLBACK": errUser}[request])
				s.expectTransfers(1)
			})
		}
	}
}
