package assent

import (
	"errors"
	"fmt"
	"strings"

	"assent/internal/fault"
	"assent/internal/rules"
)

// A Code is libtx's number for an error. Test for one with errors.Is.
type Code int

// The results of a transaction that did not simply commit.
const (
	ErrRolledBack Code = fault.RolledBack // rolled back everywhere
	ErrDeadlock   Code = fault.Deadlock   // the victim of a deadlock; also matches ErrRolledBack
	ErrInDoubt    Code = fault.InDoubt    // all branches will commit, or none; ask Client.Outcome
	ErrHeuristic  Code = fault.Heuristic  // a branch was finished against the decision; a person must repair the data
	ErrHazard     Code = fault.Hazard     // a branch may have been finished against the decision; a person must check the data
)

// After these errors nothing is committed.
const (
	ErrInvalid     Code = fault.Invalid     // an argument is wrong, or the transaction is over
	ErrIO          Code = fault.IO          // a connection is lost or cannot be opened, or a key file cannot be read
	ErrProtocol    Code = fault.Protocol    // a call's context or vote is missing or damaged
	ErrBusy        Code = fault.Busy        // a coordinator or agent has reached a limit
	ErrTimeout     Code = fault.Timeout     // no answer arrived in time
	ErrUnreachable Code = fault.Unreachable // no coordinator or agent can be reached
	ErrNotFound    Code = fault.NotFound    // no agent serves the resource, or the id was never issued
	ErrStatement   Code = fault.Statement   // the resource refused a statement of its agent or of libtx
	ErrTooBig      Code = fault.TooBig      // a remote statement or its result is too large
	ErrRefused     Code = fault.Refused     // the request breaks a rule that the message names
	ErrDenied      Code = fault.Denied      // the program's key is unknown, or does not permit the request
	ErrLocked      Code = fault.Locked      // somebody else holds the lock
	ErrLockLost    Code = fault.LockLost    // the session has expired, or an operator has broken the lock
)

func (c Code) Error() string { return fmt.Sprintf("assent: error %d", int(c)) }

// An Error is an error of Assent. Get it with errors.As.
type Error struct {
	Code          Code
	Message       string
	Resource      string // the one to blame, or ""
	SQLState      string // PostgreSQL's code, or ""
	Number        int    // MariaDB's or MySQL's code, or 0
	Retryable     bool   // nothing is committed, and running the whole transaction again can succeed
	TransactionID string // "" if there is no outcome to look up
	Err           error  // the cause, if that is an error of the program, a driver or a context
}

func (e *Error) Error() string {
	text := "assent: " + e.Message
	if e.Err != nil && !strings.Contains(text, e.Err.Error()) {
		text += ": " + strings.TrimPrefix(e.Err.Error(), "assent: ")
	}
	if !strings.Contains(text, e.TransactionID) {
		text += " (transaction " + e.TransactionID + ")"
	}
	return text
}

// Is reports whether target is the error's code.
func (e *Error) Is(target error) bool {
	return target == e.Code || target == ErrRolledBack && e.Code == ErrDeadlock
}

// Unwrap returns the cause, unless something may be committed. Programs take an error such as context.Canceled or
// driver.ErrBadConn to mean that the work was not done.
func (e *Error) Unwrap() error {
	if rules.MayBeCommitted(e.Code) {
		return nil
	}
	return e.Err
}

func invalid(format string, args ...any) *Error {
	return &Error{Code: ErrInvalid, Message: fmt.Sprintf(format, args...)}
}

func init() {
	fault.New = func(f fault.Fields) error {
		return &Error{Code(f.Code), f.Message, f.Resource, f.SQLState, f.Number, f.Retryable, f.TransactionID, f.Err}
	}
	fault.Find = func(err error) (fault.Fields, bool) {
		e, ok := errors.AsType[*Error](err)
		if !ok {
			return fault.Fields{}, false
		}
		return fault.Fields{Code: int(e.Code), Message: e.Message, Resource: e.Resource, SQLState: e.SQLState,
			Number: e.Number, Retryable: e.Retryable, TransactionID: e.TransactionID, Err: e.Err}, true
	}
	fault.Is = func(err error, code int) bool { return err != nil && errors.Is(err, Code(code)) }
}
