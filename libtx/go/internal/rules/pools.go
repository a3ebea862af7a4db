package rules

import (
	"sort"
	"strings"
	"sync"

	"assent/internal/fault"
)

// Pools finds transactions that wait for each other's pooled connections. It counts only the connections of
// transactions, because any other comes back by itself. Its zero value is ready, and any goroutine may call it.
type Pools struct {
	mu      sync.Mutex
	holders map[any][]*Borrower // by pool, once for each connection
	stuck   map[*PoolWait]bool  // the open waits that have been part of a circle
}

// A Borrower is a transaction. It waits for one pool at a time.
type Borrower struct {
	Number int64 // a younger one has a higher number

	held    []any
	wait    *PoolWait // or nil
	hasLeft bool
}

// A PoolWait is a request for a connection. The pool may grant it at once.
type PoolWait struct {
	Pool     any // a pointer
	Resource string
	Limit    int    // how many connections the pool opens at most
	Cancel   func() // ends the wait, and must not block

	err error // why Cancel was called
}

// Holds reports whether b has a connection. BeginWait can end its wait only if it has.
func (p *Pools) Holds(b *Borrower) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(b.held) > 0
}

// BeginWait notes a request before it is made. If that closes a circle, it ends the wait of the youngest transaction in
// there. Nothing else can close one: a transaction that gets a connection stops waiting.
func (p *Pools) BeginWait(b *Borrower, wait *PoolWait) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b.hasLeft {
		return
	}
	if b.wait = wait; len(b.held) == 0 || len(p.holders[wait.Pool]) < wait.Limit {
		return
	}
	circle, resources := p.findCircle(wait)
	if circle == nil {
		return
	}
	victim := circle[0]
	for _, member := range circle {
		if p.stuck[member.wait] = true; member.Number > victim.Number {
			victim = member
		}
	}
	victim.wait.err = errPoolsStuck(victim.wait.Resource, resources)
	victim.wait.Cancel()
	victim.wait = nil
}

// findCircle follows a wait to the pool's holders, and on to their waits. It returns nil if one of these pools has a
// connection that can come back.
func (p *Pools) findCircle(first *PoolWait) (circle []*Borrower, resources []string) {
	isSeen := map[any]bool{first.Pool: true}
	for waits := []*PoolWait{first}; len(waits) > 0; waits = waits[1:] {
		holders := p.holders[waits[0].Pool]
		if len(holders) < waits[0].Limit {
			return nil, nil
		}
		circle, resources = append(circle, holders...), append(resources, waits[0].Resource)
		for _, holder := range holders {
			if holder.wait == nil {
				return nil, nil
			}
			if !isSeen[holder.wait.Pool] {
				isSeen[holder.wait.Pool], waits = true, append(waits, holder.wait)
			}
		}
	}
	return circle, resources
}

func errPoolsStuck(resource string, resources []string) error {
	sort.Strings(resources)
	return fault.New(fault.Fields{Code: fault.Deadlock, Resource: resource, Retryable: true, Message: resource +
		": cannot get a connection, because transactions hold all those of " + strings.Join(resources, " and ") +
		" and wait for each other; use the pools in the same order everywhere, or enlarge them"})
}

// MustYield reports whether b must return the connection that it has just got, and ask again. The rest of a circle
// comes first, because a newcomer would only close that circle again, and be its next victim.
func (p *Pools) MustYield(b *Borrower, wait *PoolWait) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(b.held) > 0 || b.hasLeft {
		return false
	}
	for other := range p.stuck {
		if other.Pool == wait.Pool {
			return true
		}
	}
	return false
}

// EndWait notes the request's result. If it has failed because BeginWait has ended it, EndWait returns the reason.
func (p *Pools) EndWait(b *Borrower, wait *PoolWait, hasConnection bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.stuck, wait)
	if b.wait = nil; !hasConnection {
		return wait.err
	}
	if p.holders == nil {
		p.holders, p.stuck = map[any][]*Borrower{}, map[*PoolWait]bool{}
	}
	if !b.hasLeft {
		b.held, p.holders[wait.Pool] = append(b.held, wait.Pool), append(p.holders[wait.Pool], b)
	}
	return nil
}

// Leave forgets the transaction's connections. Call it before they return to their pools.
func (p *Pools) Leave(b *Borrower) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, pool := range b.held {
		others := p.holders[pool][:0]
		for _, holder := range p.holders[pool] {
			if holder != b {
				others = append(others, holder)
			}
		}
		if p.holders[pool] = others; len(others) == 0 {
			delete(p.holders, pool)
		}
	}
	b.held, b.wait, b.hasLeft = nil, nil, true
}
