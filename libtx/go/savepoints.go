package assent

import "assent/internal/rules"

// history follows the program's savepoints, to know which errors and remote calls a ROLLBACK TO has undone, and which
// it has left behind. It needs Tx.mu.
type history struct {
	calls     int // numbers the remote calls
	nestedTxs int // numbers the nested transactions
	lastHook  int // numbers the hooks
	hooks     []hook
	resources []*resourceHistory
}

type resourceHistory struct {
	name       string
	savepoints []savepoint // the oldest first
	failure    error       // MariaDB and MySQL: the first error that no savepoint has undone
	calls      []remoteCall
	open       []*nestedTx
}

type savepoint struct {
	name     string
	calls    int       // history.calls when it was set
	failure  error     // the resource's failure when it was set
	lastHook int       // history.lastHook when it was set
	owner    *nestedTx // the one that has set it, or nil
	isShared bool      // work has followed that is not the owner's
	isOwn    bool      // the goroutine of the transaction's function has set it
}

type remoteCall struct {
	number   int
	service  string // "" unless it is from Tx.Call
	undoneOn string // the connection that has returned to a savepoint from before the call, or ""
}

func (h *history) of(resource string) *resourceHistory {
	for _, r := range h.resources {
		if r.name == resource {
			return r
		}
	}
	h.resources = append(h.resources, &resourceHistory{name: resource})
	return h.resources[len(h.resources)-1]
}

// find returns the newest savepoint with this name, or -1. An unknown one may precede every call and follow every error.
func (r *resourceHistory) find(name string) (int, savepoint) {
	for i := len(r.savepoints) - 1; i >= 0; i-- {
		if r.savepoints[i].name == name {
			return i, r.savepoints[i]
		}
	}
	return -1, savepoint{failure: r.failure}
}

// apply updates the savepoints, and returns the one that the effect names. A new one is a copy of start.
func (r *resourceHistory) apply(effect rules.Effect, start savepoint) savepoint {
	i, found := r.find(effect.Name)
	switch {
	case effect.Verb == rules.Savepoint:
		start.name, start.failure = effect.Name, r.failure
		r.savepoints = append(r.savepoints, start)
	case effect.Verb == rules.RollbackTo && i >= 0:
		r.savepoints = r.savepoints[:i+1]
	case effect.Verb == rules.Release && i >= 0:
		r.savepoints = r.savepoints[:i]
	}
	return found
}

// noteStatements notes a call on a connection, which began at start. If it has failed, any of its statements may or may
// not have run, so it assumes whichever is more likely to forbid the commit. It returns an error if work is lost.
func (h *history) noteStatements(resource string, effects []rules.Effect, start savepoint, hasFailed bool) (lost error) {
	r := h.of(resource)
	for _, effect := range effects {
		since := start
		if hasFailed {
			if i, older := r.find(effect.Name); i >= 0 {
				since.calls, since.lastHook, since.isShared = older.calls, older.lastHook, older.isShared
			}
		}
		if target := r.apply(effect, since); effect.Verb == rules.RollbackTo {
			h.markUndone(resource, target)
			if !hasFailed {
				r.failure = target.failure
			}
			if lost == nil {
				lost = r.checkOwner(start.owner, target)
			}
			if lost == nil {
				lost = h.dropHooks(resource, target)
			}
		}
	}
	return lost
}

func (h *history) markUndone(resource string, target savepoint) {
	for _, r := range h.resources {
		for i := len(r.calls) - 1; i >= 0 && r.calls[i].number > target.calls; i-- {
			r.calls[i].undoneOn = resource
		}
	}
}

// noteRemote notes a remote call that has succeeded. A remote branch can have savepoints of its own.
func (h *history) noteRemote(resource string, effects []rules.Effect) {
	r := h.of(resource)
	if len(effects) != 1 || effects[0].Verb == rules.End {
		h.calls++
		r.calls = append(r.calls, remoteCall{number: h.calls})
	} else if target := r.apply(effects[0], savepoint{calls: h.calls}); effects[0].Verb == rules.RollbackTo && target.name != "" {
		for len(r.calls) > 0 && r.calls[len(r.calls)-1].number > target.calls {
			r.calls = r.calls[:len(r.calls)-1]
		}
	}
}

// noteServiceCall files the call under no resource, because a service may have the name of one.
func (h *history) noteServiceCall(service string) {
	r := h.of("")
	h.calls++
	r.calls = append(r.calls, remoteCall{number: h.calls, service: service})
}

// findFailure returns an error that no savepoint has undone, if there is one.
func (h *history) findFailure() failure {
	for _, r := range h.resources {
		if r.failure != nil {
			return failure{r.name, r.failure}
		}
	}
	return failure{}
}

// checkRemoteCalls returns an error if a commit would keep a call that the program has meant to undo.
func (h *history) checkRemoteCalls() error {
	for _, r := range h.resources {
		for _, call := range r.calls {
			if call.undoneOn != "" && call.service != "" {
				return &Error{Code: ErrRolledBack, Message: "rolled back, because ROLLBACK TO on " + call.undoneOn +
					" cannot undo the call to " + call.service + "; call services before the savepoint or after its end"}
			} else if call.undoneOn != "" {
				return &Error{Code: ErrRolledBack, Resource: r.name, Message: "rolled back, because ROLLBACK TO on " +
					call.undoneOn + " cannot undo a remote call on " + r.name + "; call Tx.Exec and Tx.Export, " +
					"and enqueue tasks, before the savepoint or after its end"}
			}
		}
	}
	return nil
}
