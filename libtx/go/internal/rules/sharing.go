package rules

import (
	"math"
	"strconv"
)

// Each sql.Tx inside a transaction believes that it has a session of its own, but all share one stack of savepoints and
// one set of row locks. So a rollback must not undo the work of others, and others must not pass its row locks.
//
// An sql.Tx that has written or locked rows is a holder, and other goroutines wait for its end, unless they only read.
// The holder may itself be waiting for them. They therefore pass an idle one, and its next write is refused if that may
// depend on rows which they have changed. Its own goroutine never waits: on a pool it would hang if it used the same rows.

// A Nested is an sql.Tx inside a transaction: a savepoint. Goroutines end theirs in any order.
type Nested struct {
	resource   string
	name       string    // of its savepoint
	start      savepoint // a copy of that
	locksReads bool      // its isolation level protects what it reads

	hasBegun     bool
	hasWork      bool // it has sent more than plain reads
	hasSavepoint bool // it has sent a statement that may have set one of its own
	isOver       bool
	isRolledBack bool // the program has asked for that
	statements   int  // how many have ended

	// These are for a holder.
	ended     chan struct{} // nil until it is one
	goroutine int64         // the latest to use it
	hasFailed bool          // its latest statement has, so PostgreSQL refuses all others until it rolls back
	hasLocks  bool          // on rows that others can see
	hasRead   bool          // it has seen rows that it has locked
	passer    int64         // the goroutine that has changed or locked rows since then, or severalGoroutines, or 0
}

const severalGoroutines = math.MinInt64

// sharing is the state of one connection.
type sharing struct {
	open, openWithWork int // counts of Nested
	holders            []*Nested
	isStalled          map[int64]bool // the goroutines whose holders have been idle for too long

	work        int     // numbers the statements that a rollback must not undo, unless their owner asks for that
	lastWorker  *Nested // the owner of the latest one, or nil
	earlierWork int     // the latest one of another owner
}

func errOverlap(resource string) error {
	return rolledBack(resource, "an sql.Tx on "+resource+" cannot roll back without undoing other work of the "+
		"transaction; while it is open, send all writes through it")
}

// Savepoints

// PlanNested returns a nested transaction, and the statement that begins it. If that succeeds, NoteNestedEnd must
// follow.
func (g *Gate) PlanNested(resource string, locksReads bool) (*Nested, string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := &Nested{resource: resource, name: g.nameSavepoint(), locksReads: locksReads}
	return n, "SAVEPOINT " + n.name
}

func (h *history) nameSavepoint() string {
	h.nestedTxs++
	return "assent_nested_" + strconv.Itoa(h.nestedTxs)
}

// planRenewal gives a nested transaction a new savepoint before its first work, if others have worked since its begin or
// have removed the old one. It can then roll back alone.
func (h *history) planRenewal(b *branch, s *Statement) string {
	n := s.Owner
	if n == nil || n.hasWork || n.hasSavepoint || !s.rowUse.isWork || b.failure != nil || h.hasHookAfter(n.start) {
		return ""
	}
	if i, _ := b.find(n.name); i >= 0 && !b.isShared(n.start) {
		return ""
	}
	s.renewal = h.nameSavepoint()
	return "SAVEPOINT " + s.renewal
}

// NoteRenewal notes that the statement's Plan.Renewal has succeeded.
func (g *Gate) NoteRenewal(s *Statement) {
	g.mu.Lock()
	defer g.mu.Unlock()
	b, n := g.of(s.Resource), s.Owner
	if i, _ := b.find(n.name); i >= 0 {
		b.savepoints[i].owner = &Nested{name: n.name, isOver: true}
	}
	n.name, n.start.work = s.renewal, b.work
	b.push(n.name, n.start)
}

// noteWork counts a statement that has ended, and notes whose work it was.
func (b *branch) noteWork(s *Statement, hasFailed bool) {
	n := s.Owner
	if n != nil {
		n.statements++
		n.hasFailed, n.hasSavepoint = hasFailed, n.hasSavepoint || n.hasBegun && len(s.Effects) > 0
	}
	if !s.rowUse.isWork {
		return
	}
	if n != nil && !n.hasWork && !n.isOver {
		n.hasWork = true
		b.openWithWork++
	}
	if n != b.lastWorker {
		b.lastWorker, b.earlierWork = n, b.work
	}
	b.work++
}

// noteBegin marks a nested transaction as open, after its first statement has succeeded.
func (b *branch) noteBegin(n *Nested) {
	b.open++
	_, n.start = b.find(n.name)
	n.hasBegun = true
}

// isShared reports whether work that is not its owner's has followed the savepoint of a nested transaction.
func (b *branch) isShared(s savepoint) bool {
	if s.owner == b.lastWorker {
		return s.owner != nil && b.earlierWork > s.work
	}
	return s.owner != nil && b.work > s.work
}

// checkOwner returns an error if a ROLLBACK TO undoes the work of others. A savepoint that has no owner may enclose
// whole nested transactions.
func (b *branch) checkOwner(owner *Nested, target savepoint) error {
	if b.isShared(target) || target.name != "" && target.owner != owner || owner == nil && b.openWithWork > 0 {
		return errOverlap(b.name)
	}
	return nil
}

// PlanRollback returns the statement that undoes n. Without work to undo it may return "", to spare the work of others.
func (g *Gate) PlanRollback(n *Nested) (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.of(n.resource)
	n.isRolledBack = true
	switch i, _ := b.find(n.name); {
	case i >= 0 && !b.isShared(n.start) && (n.hasWork || b.isTop(i, n)):
		return "ROLLBACK TO SAVEPOINT " + n.name, nil
	case n.hasWork:
		return "", errOverlap(b.name)
	}
	g.strand(b.name, n.start.calls, g.calls)
	return "", g.dropHooks(b, n.start)
}

// isTop reports whether nobody but n needs the savepoints from i on.
func (b *branch) isTop(i int, n *Nested) bool {
	for _, s := range b.savepoints[i:] {
		if s.owner != n && (s.owner == nil || !s.owner.isOver) {
			return false
		}
	}
	return true
}

// PlanRelease returns the statement that frees the savepoint of n, or "". RELEASE also removes all later ones, so a
// nested transaction that ends early leaves its savepoint to the one above it.
func (g *Gate) PlanRelease(n *Nested) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.of(n.resource)
	i, _ := b.find(n.name)
	if i < 0 || !b.isTop(i, n) {
		return ""
	}
	name := n.name
	for ; i > 0 && b.savepoints[i-1].owner != nil && b.savepoints[i-1].owner.isOver; i-- {
		if below := b.savepoints[i-1]; below.name == below.owner.name {
			name = below.name
		}
	}
	return "RELEASE SAVEPOINT " + name
}

// NoteNestedEnd forbids the commit if the end has failed, because programs ignore the result of Rollback.
func (g *Gate) NoteNestedEnd(n *Nested, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.of(n.resource)
	n.isOver = true
	b.endLocals(n)
	if b.open--; n.hasWork {
		b.openWithWork--
	}
	for i, holder := range b.holders {
		if holder == n {
			b.holders = append(b.holders[:i], b.holders[i+1:]...)
			close(n.ended)
			break
		}
	}
	if _, isServers := FindServerError(err); isServers && g.state.Refusal.Err != nil {
		g.forbid(g.state.Refusal)
	}
	g.forbid(Failure{b.name, err})
	// Close the session later, because PostgreSQL now refuses a clean-up that would work after a plain sql.Tx.
	b.missesCleanUp = b.missesCleanUp || err != nil && b.mayBeDirty
}

// checkNested returns an error if a commit would keep the work of an sql.Tx that the program has not committed.
func (b *branch) checkNested() error {
	if b.open == 0 {
		return nil
	}
	return rolledBack(b.name, "an sql.Tx on "+b.name+" is still open; commit it or roll it back before the function returns")
}

// Row locks

// A Wait is for the end of a holder.
type Wait struct {
	Ended <-chan struct{}

	holder     *Nested
	statements int // the holder's count at the start
}

// FindWait returns what the statement must wait for, or nil if its turn has come. Call it before CheckStatement.
// expired is the statement's previous Wait if that has lasted too long, or else nil.
func (g *Gate) FindWait(s *Statement, expired *Wait) *Wait {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.of(s.Resource)
	if b.open == 0 {
		return nil
	}
	if !s.isControl() {
		s.rowUse = readRowUse(s.Texts, s.IsMySQL)
		s.rowUse.locks = s.rowUse.locks || s.Owner != nil && s.Owner.locksReads
	}
	onlyReads := !s.rowUse.isWork && !s.rowUse.locks && len(s.Effects) == 0
	if expired != nil && !expired.holder.isOver && expired.holder.statements == expired.statements {
		if b.isStalled == nil {
			b.isStalled = map[int64]bool{}
		}
		b.isStalled[expired.holder.goroutine] = true
	}
	for _, h := range b.holders {
		if h != s.Owner && (!onlyReads || h.hasFailed) && !b.isStalled[h.goroutine] && h.goroutine != s.findSender() {
			return &Wait{h.ended, h, h.statements}
		}
	}
	return nil
}

func (s *Statement) findSender() int64 {
	if s.sender == 0 {
		s.sender = s.Goroutine()
	}
	return s.sender
}

// checkRowLocks notes which locks a statement takes and passes. It returns an error if the statement may lose an update.
func (b *branch) checkRowLocks(s *Statement) error {
	n, use := s.Owner, s.rowUse
	if n != nil && n.passer != 0 && use.writes && n.passer != s.findSender() {
		return rolledBack(b.name, "other work on "+b.name+" has passed the row locks of an sql.Tx, with which it shares "+
			"the connection; end that sql.Tx before you start or await other work on the resource")
	}
	takes := use.locks || use.changes
	for _, h := range b.holders {
		if !takes || h == n || !h.hasRead {
			continue
		}
		if use.skipsLocked || h.passer != 0 && h.passer != s.findSender() {
			h.passer = severalGoroutines
		} else {
			h.passer = s.findSender()
		}
	}
	if n == nil {
		return nil
	}
	if n.ended == nil && (takes || use.writes) {
		n.ended, b.holders = make(chan struct{}), append(b.holders, n)
	}
	if n.ended != nil && (use.writes || takes || use.showsRows) {
		n.goroutine, n.hasLocks = s.findSender(), n.hasLocks || takes
		n.hasRead = n.hasRead || n.hasLocks && use.showsRows
	}
	return nil
}
