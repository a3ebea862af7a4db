package main

import (
	"context"
	"database/sql"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"assent/assentgrpc"
)

const method = "/check.Service/Run"

func init() { integration = &grpcParty{conns: map[string]*grpc.ClientConn{}} }

// A grpcParty is both sides of assentgrpc.
type grpcParty struct {
	party
	conns map[string]*grpc.ClientConn // by service
}

func (p *grpcParty) open(s settings, handles map[string]*sql.DB) any {
	p.party = party{s, handles}
	for name, url := range s.Services {
		conn, err := grpc.NewClient(strings.Split(url, "/")[2],
			append(assentgrpc.DialOptions(name), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
		must(err)
		p.conns[name] = conn
	}
	server := grpc.NewServer(assentgrpc.ServerOptions(s.client)...)
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "check.Service", Methods: []grpc.MethodDesc{{MethodName: "Run",
		Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			var request wrapperspb.StringValue
			must(decode(&request))
			return intercept(ctx, &request, &grpc.UnaryServerInfo{FullMethod: method}, p.serve)
		}}}}, nil)
	return listen(server.Serve)
}

func (p *grpcParty) serve(ctx context.Context, request any) (any, error) {
	incoming, _ := metadata.FromIncomingContext(ctx)
	answer := reply{getHeader: incoming.Get,
		setHeader: func(name, value string) { must(grpc.SetTrailer(ctx, metadata.Pairs(name, value))) }}
	err := p.handle(ctx, request.(*wrapperspb.StringValue).Value, &answer)
	return wrapperspb.String(strings.Join(answer.pieces, "")), err
}

func (p *grpcParty) runStep(ctx context.Context, t task, step []any) (isKnown bool, err error) {
	if step[0] != "request" {
		return p.runServiceStep(ctx, t, step)
	}
	return true, p.conns[step[1].(string)].Invoke(ctx, method, &wrapperspb.StringValue{}, &wrapperspb.StringValue{})
}
