package assenthttp

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// A plainResponse is the handler's http.ResponseWriter for a request without a context. It marks the header just before
// that is sent, and passes on the optional methods of net/http's own writers.
type plainResponse struct {
	http.ResponseWriter
	isMarked bool
}

func (p *plainResponse) mark() {
	if !p.isMarked {
		markPlain(p.Header())
		p.isMarked = true
	}
}

func (p *plainResponse) Unwrap() http.ResponseWriter { return p.ResponseWriter }

// find returns the first of the wrapped writers that implements T.
func find[T any](w http.ResponseWriter) (found T, ok bool) {
	for {
		wrapper, isWrapper := w.(interface{ Unwrap() http.ResponseWriter })
		if found, ok = w.(T); ok || !isWrapper {
			return found, ok
		}
		w = wrapper.Unwrap()
	}
}

func (p *plainResponse) WriteHeader(status int) {
	if status >= http.StatusOK {
		p.mark()
	}
	p.ResponseWriter.WriteHeader(status)
}

func (p *plainResponse) Write(data []byte) (int, error) {
	p.mark()
	return p.ResponseWriter.Write(data)
}

// ReadFrom lets the server send a file without copying it.
func (p *plainResponse) ReadFrom(source io.Reader) (int64, error) {
	p.mark()
	return io.Copy(p.ResponseWriter, source)
}

func (p *plainResponse) Flush() { _ = p.FlushError() }

func (p *plainResponse) FlushError() error {
	p.mark()
	flusher, ok := find[http.Flusher](p.ResponseWriter)
	if !ok {
		return http.ErrNotSupported
	}
	if reporter, ok := flusher.(interface{ FlushError() error }); ok {
		return reporter.FlushError()
	}
	flusher.Flush()
	return nil
}

func (p *plainResponse) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if hijacker, ok := find[http.Hijacker](p.ResponseWriter); ok {
		return hijacker.Hijack()
	}
	return nil, nil, http.ErrNotSupported
}

func (p *plainResponse) Push(target string, options *http.PushOptions) error {
	if pusher, ok := find[http.Pusher](p.ResponseWriter); ok {
		return pusher.Push(target, options)
	}
	return http.ErrNotSupported
}

// CloseNotify is deprecated, but Gin's streams need it.
func (p *plainResponse) CloseNotify() <-chan bool {
	if notifier, ok := find[interface{ CloseNotify() <-chan bool }](p.ResponseWriter); ok {
		return notifier.CloseNotify()
	}
	return nil
}
