package assenttest

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sort"
	"strings"
	"sync"
	"sync/atomic"

	"assent"
	"assent/internal/rules"
	"assent/internal/seam"
)

var (
	resourceName = regexp.MustCompile(fmt.Sprintf(`^[a-zA-Z0-9_.-]{1,%d}$`, rules.MaxNameBytes))
	commandName  = regexp.MustCompile(`^[a-zA-Z]+$`)
)

// txn implements seam.Txn. assent.Tx forbids the commit after an error, so this type need not remember any.
type txn struct {
	backend  backend
	id       string
	isRemote map[string]bool // by resource
	branches []*branch       // the latest first, as nested transactions commit
	commands []queued
	owner    *owner      // of its named locks
	isLogged atomic.Bool // the real client would log the decision, because of a lock or a call of ID
	exports  int
	writers  sync.Map // whether each link's first statement is a write
	calls    []*call
	joined   *call // the one that it answers, or nil
	reason   error // for its refusal
	vote     string

	abstains bool

	forbidsRetry atomic.Bool
	unproven     atomic.Int32 // the calls with isUnproven
}

// A queued command belongs to the client that has executed it, also after a service has passed it to its caller.
type queued struct {
	fake   *Fake
	number uint64 // gives the order across services
	Command
}

var lastCommand atomic.Uint64

func (t *txn) WatchWrites(bool)           {}
func (t *txn) NoteWrite(seam.Link)        {}
func (t *txn) NoteTag(seam.Link, string)  {}
func (t *txn) NoteStatus(seam.Link, byte) {}
func (t *txn) Check() error               { return nil }

func (t *txn) ID() string {
	if t.joined != nil {
		return t.joined.caller.ID()
	}
	t.isLogged.Store(true)
	return t.id
}

func (t *txn) addResource(resource string, isRemote bool) error {
	wasRemote, isKnown := t.isRemote[resource]
	switch {
	case !resourceName.MatchString(resource):
		return newError(assent.ErrInvalid, "resource %q: write 1 to %d of a-z A-Z 0-9 _ . -", resource, rules.MaxNameBytes)
	case isKnown && !(wasRemote && isRemote):
		return newError(assent.ErrInvalid, "%s has a branch in this transaction already", resource)
	case !isKnown && len(t.isRemote) == rules.MaxBranches:
		return errTooManyBranches()
	}
	t.isRemote[resource] = isRemote
	return nil
}

func errTooManyBranches() error {
	return newError(assent.ErrRefused, "a transaction has at most %d branches; use fewer resources", rules.MaxBranches)
}

func (t *txn) Enlist(ctx context.Context, resource string, link seam.Link, modes seam.Modes) (seam.Kind, seam.Wire, error) {
	if err := t.addResource(resource, false); err != nil {
		link.Release(false)
		return 0, nil, err
	}
	b := &branch{resource: resource, link: link, mark: fmt.Sprintf("%s-%d", t.id, len(t.branches))}
	if err := b.begin(ctx, modes.IsReadOnly); err != nil {
		link.Release(true)
		return 0, nil, t.blame(assent.ErrStatement, b, "cannot begin", err)
	}
	t.branches = append([]*branch{b}, t.branches...)
	if b.isPostgreSQL {
		return seam.PostgreSQL, nil, nil
	}
	return seam.MySQL, nil, nil
}

func (t *txn) CommitLast(resource string) error {
	if _, isKnown := t.isRemote[resource]; !isKnown {
		return newError(assent.ErrInvalid, "%q has no branch that could commit last; call Tx.Conn or Tx.Exec first", resource)
	}
	for _, b := range t.branches {
		if b.resource == resource {
			b.rank = marked
		}
	}
	return nil
}

func (t *txn) Announce(link seam.Link, text string) string {
	t.writers.LoadOrStore(link, rules.AnnouncesWrite(text))
	return ""
}

func (t *txn) Abandon(link seam.Link) {
	for _, b := range t.branches {
		if b.link == link {
			b.link = nil
		}
	}
}

func (t *txn) Exec(_ context.Context, resource, text string, values []seam.Value) (seam.Result, error) {
	if err := t.addResource(resource, true); err != nil {
		return seam.Result{}, err
	}
	if !commandName.MatchString(text) {
		return seam.Result{}, newError(assent.ErrRefused, "%s: assenttest has no agent that could execute the statement; "+
			"test this code with real daemons, or execute the statement on a connection", resource)
	}
	command := Command{Resource: resource, Name: text}
	for i, value := range values {
		if value.IsNull {
			return seam.Result{}, newError(assent.ErrStatement, "%s: argument %d is NULL, which Redis lacks", resource, i+1)
		}
		command.Args = append(command.Args, value.Data)
	}
	t.commands = append(t.commands, queued{t.backend.fake, lastCommand.Add(1), command})
	return seam.Result{}, nil
}

func (t *txn) Export(resource string) (string, error) {
	if err := t.checkNotJoined("Tx.Export"); err != nil {
		return "", err
	}
	if err := t.addResource(resource, true); err != nil {
		return "", err
	}
	t.exports++
	return fmt.Sprintf("%s/%s/%d", t.id, resource, t.exports), nil
}

func (t *txn) Lock(ctx context.Context, request seam.LockRequest) error {
	if err := t.checkNotJoined("a named lock"); err != nil {
		return err
	}
	t.isLogged.Store(true)
	return t.owner.take(ctx, request)
}

func (t *txn) RequireLock(_ context.Context, holder seam.Holder) error {
	if err := t.checkNotJoined("a named lock"); err != nil {
		return err
	}
	t.isLogged.Store(true)
	t.owner.require(holder.(*owner))
	return nil
}

func (t *txn) Commit(context.Context, bool) error { return t.end(t.commit()) }
func (t *txn) Rollback(context.Context) error     { return t.end(assent.Aborted, nil) }

func (t *txn) end(outcome assent.Outcome, err error) error {
	t.closeCalls()
	causes := make([]chan error, len(t.branches))
	// End the branches in parallel, so that a hung server does not delay freeing the other locks.
	for i := range t.branches {
		causes[i] = make(chan error, 1)
		go func(i int) { causes[i] <- t.branches[i].end() }(i)
	}
	for i, b := range t.branches {
		switch cause := <-causes[i]; cause {
		case errCommitted:
			outcome, err = assent.Forgotten, t.blame(assent.ErrHeuristic, b, "committed alone", cause)
		case errEnded:
			outcome, err = assent.Forgotten, t.blame(assent.ErrHazard, b, "the outcome is unknown", cause)
		}
	}
	if outcome == assent.Committed {
		sort.Slice(t.commands, func(i, j int) bool { return t.commands[i].number < t.commands[j].number })
		for _, c := range t.commands {
			c.fake.record(c.Command)
		}
	}
	if t.joined != nil {
		t.voteAfterRollback(err)
	}
	outcomes.Store(t.id, outcome)
	_ = t.owner.Release()
	return err
}

// prepare checks the transaction's own branches, and then takes over those of its services.
func (t *txn) prepare() error {
	for _, b := range t.branches {
		first, _ := t.writers.Load(b.link)
		isWriter, _ := first.(bool)
		if err := b.vote(isWriter && !b.isPostgreSQL); err != nil {
			return t.blame(assent.ErrRolledBack, b, "rolled back", err)
		}
	}
	t.closeCalls()
	if len(t.branches) > rules.MaxBranches {
		return errTooManyBranches()
	}
	return t.checkObstacles()
}

// commit leaves the rollback of the remaining branches to its caller.
func (t *txn) commit() (assent.Outcome, error) {
	if err := t.prepare(); err != nil {
		return assent.Aborted, err
	}
	failure := t.backend.fake.takeFailure()
	if failure != 0 && failure != InDoubtCommitted {
		return assent.Aborted, t.explain(failure)
	}
	sort.SliceStable(t.branches, func(i, j int) bool { return t.branches[i].rank < t.branches[j].rank })
	for i, b := range t.branches {
		if err := b.commit(); i == 0 && strings.HasPrefix(findSQLState(err), "40") { // a serialization failure
			return assent.Aborted, t.blame(assent.ErrRolledBack, b, "rolled back", err)
		} else if err != nil {
			return assent.Forgotten, t.blame(assent.ErrHazard, b, "assenttest is not atomic, and this commit has failed", err)
		}
	}
	if failure != 0 {
		return assent.Committed, t.explain(failure)
	}
	return assent.Committed, nil
}

func (t *txn) explain(failure Failure) error {
	e := &assent.Error{Code: assent.ErrInDoubt, Message: "the test has asked for this failure of the commit",
		Retryable: failure == Retryable || failure == Deadlock, TransactionID: t.id}
	switch failure {
	case RolledBack, Retryable:
		e.Code = assent.ErrRolledBack
	case Deadlock:
		e.Code = assent.ErrDeadlock
	}
	return e
}

func (t *txn) blame(code assent.Code, b *branch, what string, cause error) error {
	sqlstate := findSQLState(cause)
	isTemporary := rules.TemporarySQLstates[sqlstate] || cause != nil && rules.IsLoss(cause)
	return &assent.Error{Code: code, Message: b.resource + ": " + what, Resource: b.resource, SQLState: sqlstate,
		Retryable: code != assent.ErrHazard && isTemporary, TransactionID: t.ID(), Err: cause}
}

func findSQLState(err error) string {
	var e interface{ SQLState() string }
	if errors.As(err, &e) {
		return e.SQLState()
	}
	return ""
}
