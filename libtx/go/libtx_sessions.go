package assent

// #include <libtx_step.h>
import "C"

import (
	"container/list"
	"sync"

	"assent/internal/seam"
)

// No pool reports that it has closed a connection, so the cache forgets the sessions that were idle longest. That
// costs a live one a few queries at its next use.
const maxIdleSessions = 256

// A session is libtx's memory of a database session. It keeps the key alive, so no other connection gets that address.
type session struct {
	key    any
	handle *C.tx_conn
}

// sessionCache holds the sessions that are in no transaction.
type sessionCache struct {
	mu    sync.Mutex
	idle  list.List // the latest first
	byKey map[any]*list.Element
}

func newSession(key any, facts seam.Session) (session, error) {
	var abilities C.uint
	if facts.HasScriptValue {
		abilities |= C.TX_SCRIPT_VALUE
	}
	if facts.HasWarnings {
		abilities |= C.TX_WARNINGS
	}
	var handle *C.tx_conn
	var e C.struct_tx_error
	if C.tx_conn_new(&handle, C.enum_tx_kind(facts.Kind), abilities, C.uint64_t(facts.Backend), nil, &e) != 0 {
		return session{}, convertError(&e)
	}
	return session{key, handle}, nil
}

func (s session) free() { C.tx_conn_free(s.handle) }

func (c *sessionCache) take(key any) (session, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	element, ok := c.byKey[key]
	if !ok {
		return session{}, false
	}
	delete(c.byKey, key)
	return c.idle.Remove(element).(session), true
}

// put must precede the connection's return to its pool.
func (c *sessionCache) put(s session) {
	c.mu.Lock()
	if _, isDuplicate := c.byKey[s.key]; s.key == nil || isDuplicate {
		s.free()
	} else {
		if c.byKey == nil {
			c.byKey = map[any]*list.Element{}
		}
		c.byKey[s.key] = c.idle.PushFront(s)
	}
	c.mu.Unlock()
	c.trim(maxIdleSessions)
}

func (c *sessionCache) trim(limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.idle.Len() > limit {
		s := c.idle.Remove(c.idle.Back()).(session)
		delete(c.byKey, s.key)
		s.free()
	}
}
