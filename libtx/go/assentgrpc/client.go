package assentgrpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"assent"
	"assent/internal/seam"
)

// DialOptions adds the interceptors that make a connection's requests a part of the transaction in their context, as
// Tx.Call does. service is the name for errors and txadmin.
//
// After a refusal or a lost call, the error has the status of the response, and wraps an *assent.Error. Both forbid
// the commit.
//
// Inside a transaction, a stream fails with ErrRefused, and a request that lacks the context with ErrInvalid. Use
// assent.Outside for a request that must commit by itself.
func DialOptions(service string) []grpc.DialOption {
	c := caller{service}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(c.invoke), grpc.WithChainStreamInterceptor(c.openStream)}
}

type caller struct{ service string }

// A statusError serves both status.Code and errors.As.
type statusError struct {
	error
	status *status.Status
}

func (e statusError) Unwrap() error              { return e.error }
func (e statusError) GRPCStatus() *status.Status { return e.status }

func (c caller) invoke(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	tx, err := seam.FindCaller(ctx, c.service)
	if err != nil {
		return err
	}
	if tx == nil {
		return invoke(ctx, method, request, reply, conn, options...)
	}
	var sendErr error
	call := seam.NewRequest(tx, c.service)
	err = call.Send(func(callContext string) (string, error) {
		outgoing, _ := metadata.FromOutgoingContext(ctx)
		outgoing = outgoing.Copy()
		outgoing.Set(contextKey, callContext)
		var trailer metadata.MD
		var reached peer.Peer // gRPC sets it once any attempt has had a stream.
		sendErr = invoke(metadata.NewOutgoingContext(ctx, outgoing), method, request, reply, conn,
			append([]grpc.CallOption{grpc.Trailer(&trailer), grpc.Peer(&reached)}, options...)...)
		vote, err := findVote(ctx, trailer, sendErr)
		if err != nil && reached.Addr == nil {
			err = seam.Unsent{Cause: err}
		}
		return vote, err
	})
	switch {
	case sendErr == nil:
		return err
	case err == nil: // Withdraw the yes vote, because the program takes the request as failed.
		err = call.Fail(sendErr)
	}
	return statusError{err, status.Convert(sendErr)}
}

// findVote returns the vote in the trailer, or an error if the call is lost.
func findVote(ctx context.Context, trailer metadata.MD, err error) (string, error) {
	if votes := trailer[voteKey]; len(votes) > 0 && votes[0] != "" {
		return votes[0], nil
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		return "", err
	}
	return "", nil
}

func (c caller) openStream(ctx context.Context, description *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	tx, err := seam.FindCaller(ctx, c.service)
	if tx != nil {
		err = &assent.Error{Code: assent.ErrRefused, Message: c.service + ": " + onlyUnary}
		seam.Forbid(tx, "", err)
	}
	if err != nil {
		return nil, err
	}
	return open(ctx, description, conn, method, options...)
}
