// Package assentgrpc carries a transaction from one service to another over gRPC. Only unary methods can take part.
package assentgrpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"assent"
	"assent/internal/drivers/patches"
	"assent/internal/seam"
)

const contextKey, voteKey = "assent-context", "assent-vote"

const onlyUnary = "a stream cannot take part in a transaction; call a unary method, or open the stream outside of the transaction"

// ServerOptions adds the interceptors that run each request with a call's context in its caller's transaction, as
// Client.Join does. The handler takes part by passing its context to the handles of assent.Open. Other requests run
// unchanged, and a stream with a call's context is refused.
//
// An error or panic of the handler refuses the call. If the join fails, the handler does not run, and the code is
// PermissionDenied or Aborted, or Unavailable for a closed client. If the vote fails, the code is Aborted.
func ServerOptions(client *assent.Client, options ...assent.TxOption) []grpc.ServerOption {
	if client == nil {
		panic("assentgrpc: ServerOptions got a nil *assent.Client")
	}
	j := joiner{client, options}
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(j.serve), grpc.ChainStreamInterceptor(j.serveStream)}
}

type joiner struct {
	client  *assent.Client
	options []assent.TxOption
}

// join hides the call's context from work, which might forward its metadata to a third party.
func (j joiner) join(ctx context.Context, work func(context.Context) error) (vote string, _ error) {
	incoming, _ := metadata.FromIncomingContext(ctx) // It is a copy.
	callContext := incoming[contextKey][0]
	delete(incoming, contextKey)
	defer func() {
		if dropVotes(ctx); vote != "" {
			_ = grpc.SetTrailer(ctx, metadata.Pairs(voteKey, vote)) // It fails only if the caller has left.
		}
	}()
	err := seam.Join(metadata.NewIncomingContext(ctx, incoming), j.client, callContext, work, j.options, &vote)
	return vote, err
}

// dropVotes removes those that the handler has set, as a gateway does that relays the trailer of its own call.
func dropVotes(ctx context.Context) {
	stream, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ Trailer() metadata.MD })
	if ok && len(stream.Trailer()[voteKey]) > 0 {
		patches.DropTrailer(stream, voteKey)
	}
}

func isCall(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, contextKey)) > 0
}

func (j joiner) serve(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if !isCall(ctx) {
		defer dropVotes(ctx)
		return handler(ctx, request)
	}
	var reply any
	var handlerErr error
	hasRun := false
	vote, err := j.join(ctx, func(ctx context.Context) error {
		hasRun = true
		if reply, handlerErr = handler(ctx, request); handlerErr != nil {
			return fmt.Errorf("the handler has failed: %w", handlerErr)
		}
		return nil
	})
	switch {
	case err == nil, handlerErr != nil:
		return reply, handlerErr
	case vote == "": // The client is closed, for example. The caller's retry may reach another replica.
		return nil, status.Error(codes.Unavailable, err.Error())
	case !hasRun && errors.Is(err, assent.ErrDenied):
		return nil, status.Error(codes.PermissionDenied, err.Error())
	}
	return nil, status.Error(codes.Aborted, err.Error())
}

func (joiner) serveStream(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if isCall(stream.Context()) {
		return status.Error(codes.FailedPrecondition, "assent: "+onlyUnary)
	}
	defer dropVotes(stream.Context())
	return handler(server, stream)
}
