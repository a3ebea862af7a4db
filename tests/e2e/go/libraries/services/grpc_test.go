// These tests call a service over gRPC. They borrow the health service, so that they need no generated code.
package services

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"assent"
	"assent/assentgrpc"
	"assent/libraries/internal/stage"
)

const debit = "UPDATE accounts SET balance = balance - 10 WHERE id = 1"

var errUser = errors.New("no such customer")

func TestMain(m *testing.M) {
	stage.AwaitResources()
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A scene's service debits an account, and then does what the request names.
type scene struct {
	health.UnimplementedHealthServer
	t        *testing.T
	client   *assent.Client
	service  *assent.Client
	pool, db *sql.DB
	server   *grpc.Server
	stub     health.HealthClient
}

func newScene(t *testing.T, options ...assent.TxOption) *scene {
	s := &scene{t: t, client: stage.NewClient(t), service: stage.NewClient(t), pool: stage.OpenDB(t, "bank_a")}
	s.db = assent.Open("bank_a", s.pool)
	must(s.pool.Exec("UPDATE accounts SET balance = 1000"))
	s.server = grpc.NewServer(append(assentgrpc.ServerOptions(s.service, options...), grpc.UnaryInterceptor(catchPanic))...)
	s.start()
	return s
}

func (s *scene) start() { s.serve(s) }

func (s *scene) serve(service health.HealthServer) {
	health.RegisterHealthServer(s.server, service)
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func(server *grpc.Server) { _ = server.Serve(listener) }(s.server) // A test may replace s.server.
	s.t.Cleanup(s.server.Stop)
	target, credentials := listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials())
	conn, err := grpc.NewClient(target, append(assentgrpc.DialOptions("stock"), credentials)...)
	s.is(err, nil)
	s.t.Cleanup(func() { conn.Close() })
	s.stub = health.NewHealthClient(conn)
}

func catchPanic(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (_ any, err error) {
	defer func() {
		if recover() != nil {
			err = status.Error(codes.Internal, "panic")
		}
	}()
	return handler(ctx, request)
}

func (s *scene) Check(ctx context.Context, request *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	if len(metadata.ValueFromIncomingContext(ctx, "assent-context")) > 0 {
		s.t.Error("the handler can see the call's context")
	}
	if request.Service == "nest" {
		return &health.HealthCheckResponse{}, s.ask(ctx, "")
	}
	must(s.db.ExecContext(ctx, debit))
	switch request.Service {
	case "refuse":
		return nil, status.Error(codes.Unavailable, "sold out")
	case "conflict":
		_, _ = s.db.ExecContext(ctx, "DO $$ BEGIN RAISE serialization_failure; END $$")
		return nil, status.Error(codes.Internal, "database error")
	case "forget":
		_, _ = s.db.Exec(debit)
	case "panic":
		panic(errUser)
	}
	return &health.HealthCheckResponse{}, nil
}

func (s *scene) ask(ctx context.Context, what string) error {
	_, err := s.stub.Check(ctx, &health.HealthCheckRequest{Service: what})
	return err
}

func (s *scene) is(err, target error) {
	s.t.Helper()
	if !errors.Is(err, target) {
		s.t.Errorf("got the error %v, want %v", err, target)
	}
}

// expect waits for the row's lock, so it also shows that no branch is left open.
func (s *scene) expect(debits int) {
	s.t.Helper()
	var balance int
	s.is(s.pool.QueryRow("SELECT balance FROM accounts WHERE id = 1 FOR UPDATE").Scan(&balance), nil)
	if balance != 1000-10*debits {
		s.t.Errorf("got the balance %d, want %d debits", balance, debits)
	}
}

// expectFailure ignores the request's error in a transaction.
func (s *scene) expectFailure(what string, code codes.Code, text string, isRetryable bool) {
	s.t.Helper()
	err := s.client.Do(s.t.Context(), func(ctx context.Context) error {
		var own *assent.Error
		if err := s.ask(ctx, what); status.Code(err) != code || !errors.As(err, &own) {
			s.t.Errorf("%s: got the error %v, want one of Assent with %v", what, err, code)
		}
		return nil
	})
	var own *assent.Error
	if !errors.As(err, &own) || own.Retryable != isRetryable || !strings.Contains(err.Error(), text) {
		s.t.Errorf("%s: got the error %#v, want one with %q and Retryable %v", what, err, text, isRetryable)
	}
	s.expect(0)
}

func TestServiceFollowsItsCaller(t *testing.T) {
	s := newScene(t)
	for _, what := range []string{"", "nest"} {
		for _, end := range []error{errUser, nil} {
			s.is(s.client.Do(t.Context(), func(ctx context.Context) error { return errors.Join(s.ask(ctx, what), end) }), end)
		}
	}
	s.expect(2)
	s.is(s.ask(t.Context(), ""), nil)
	s.expect(3)
}

func TestFailureKeepsItsStatusAndForbidsTheCommit(t *testing.T) {
	s := newScene(t)
	s.expectFailure("refuse", codes.Unavailable, "sold out", false)
	s.expectFailure("conflict", codes.Internal, "40001", true)
	s.expectFailure("forget", codes.Aborted, "lacks its context", false)
	s.expectFailure("panic", codes.Internal, "panicked", false)
	s.is(s.service.Close(), nil)
	s.expectFailure("", codes.Unavailable, "is lost", true)
	s.server.Stop()
	s.expectFailure("", codes.Unavailable, "is lost", true)
	newScene(t, assent.Callers("somebody")).expectFailure("", codes.PermissionDenied, "stock", false)
}

func TestRequestWithoutItsContextIsRefused(t *testing.T) {
	s := newScene(t)
	s.is(s.client.Do(t.Context(), func(context.Context) error {
		s.is(s.ask(t.Context(), ""), assent.ErrInvalid)
		return nil
	}), assent.ErrRolledBack)
	s.expect(0)
}

func TestStreamIsRefused(t *testing.T) {
	s := newScene(t)
	watch := func(ctx context.Context) error {
		stream, err := s.stub.Watch(ctx, &health.HealthCheckRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	s.is(s.client.Do(t.Context(), func(ctx context.Context) error {
		s.is(watch(ctx), assent.ErrRefused)
		return nil
	}), assent.ErrRolledBack)
	plain, joined := watch(t.Context()), watch(metadata.AppendToOutgoingContext(t.Context(), "assent-context", "x"))
	if status.Code(plain) != codes.Unimplemented || status.Code(joined) != codes.FailedPrecondition {
		t.Errorf("got %v without a context, and %v with one", plain, joined)
	}
}

// A statusServer has no interceptor, so it never votes. It fails with the status that the request names.
type statusServer struct {
	health.UnimplementedHealthServer
}

func (statusServer) Check(_ context.Context, request *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	return &health.HealthCheckResponse{}, status.Error(codes.Code(must(strconv.Atoi(request.Service))), "failed")
}

func TestEachStatusWithoutAVote(t *testing.T) {
	s := &scene{t: t, client: stage.NewClient(t), server: grpc.NewServer()}
	s.serve(statusServer{})
	for code := codes.OK; code <= codes.Unauthenticated; code++ {
		isLost := code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled
		err := s.client.Do(t.Context(), func(ctx context.Context) error {
			err := s.ask(ctx, strconv.Itoa(int(code)))
			if errors.Is(err, assent.ErrProtocol) == isLost || code != codes.OK && status.Code(err) != code {
				t.Errorf("%v: the request has the error %v", code, err)
			}
			return nil
		})
		s.is(err, assent.ErrRolledBack)
	}
}
