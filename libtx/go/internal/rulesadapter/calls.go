package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"net"
)

// A party is the side of a call that tests/e2e/calls checks. This file has what HTTP and gRPC share.
type party struct {
	settings
	handles map[string]*sql.DB
}

// listen returns the first answer of a service.
func listen(serve func(net.Listener) error) any {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	go func() { must(serve(listener)) }()
	return map[string]int{"port": listener.Addr().(*net.TCPAddr).Port}
}

// A reply collects what a handler's steps answer.
type reply struct {
	getHeader func(name string) []string
	setHeader func(name, value string)
	status    int
	pieces    []string
}

type replyKey struct{}

// handle runs the steps of a request.
func (p *party) handle(ctx context.Context, text string, r *reply) error {
	var steps []any
	must(json.Unmarshal([]byte(text), &steps))
	t := task{program: &program{client: p.client, handles: p.handles}, value: new(string)}
	return t.run(context.WithValue(ctx, replyKey{}, r), steps)
}

func (p *party) runServiceStep(ctx context.Context, t task, step []any) (isKnown bool, err error) {
	r, _ := ctx.Value(replyKey{}).(*reply)
	switch step[0] {
	case "close":
		return true, p.client.Close()
	case "transaction":
		return true, p.client.Do(ctx, func(ctx context.Context) error { return t.run(ctx, step[1]) })
	case "status":
		r.status = int(step[1].(float64))
	case "header":
		r.setHeader(step[1].(string), step[2].(string))
	case "echo":
		r.pieces = append(r.getHeader(step[1].(string)), "none")[:1]
	case "pieces":
		r.pieces = []string{"do", "ne"}
	case "missing":
		return true, sql.ErrNoRows
	case "handled":
		panic(errProgram)
	default:
		return false, nil
	}
	return true, nil
}
