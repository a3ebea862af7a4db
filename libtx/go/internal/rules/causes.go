package rules

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"time"

	"assent/internal/fault"
)

const (
	// SQLStateInFailedTransaction is PostgreSQL's answer to every statement after a failed one.
	SQLStateInFailedTransaction = "25P02"

	// MariaDB and MySQL refuse COMMIT, ROLLBACK and statements that imply a commit with this error. The branch goes on.
	numberRefusedInBranch = 1399
)

// MayBeCommitted reports whether a transaction that has ended with err may have left changes.
func MayBeCommitted(err error) bool {
	return fault.Is(err, fault.InDoubt) || fault.Is(err, fault.Heuristic) || fault.Is(err, fault.Hazard)
}

// WithCause returns a copy of one of Assent's errors that wraps cause.
func WithCause(err, cause error) error {
	fields, isOwn := fault.Find(err)
	if cause == nil || !isOwn {
		return err
	}
	fields.Err = cause
	return fault.New(fields)
}

// Interrupted adds the reason to the error of a driver that does not mention the context that has stopped it.
func Interrupted(err, reason error) error { return interrupted{err, reason} }

type interrupted struct {
	error
	reason error
}

func (i interrupted) Error() string        { return i.reason.Error() + ": " + i.error.Error() }
func (i interrupted) Is(target error) bool { return target == i.reason }
func (i interrupted) Unwrap() error        { return i.error }

// A ServerError is what a database has answered. Its zero value stands for any other error.
type ServerError struct {
	SQLState string
	Number   int
	Message  string
}

// IsTemporary reports whether another run of the transaction can get past the error.
func (e ServerError) IsTemporary() bool {
	for start := range PoolerLosses {
		if e.SQLState == "08P01" && strings.HasPrefix(e.Message, start) {
			return true
		}
	}
	return TemporarySQLstates[e.SQLState] || TemporaryNumbers[e.Number]
}

// FindServerError reads the public fields of the drivers' errors, whose packages this one must not import.
func FindServerError(err error) (found ServerError, ok bool) {
	for ; err != nil; err = errors.Unwrap(err) {
		if joined, isJoin := err.(interface{ Unwrap() []error }); isJoin {
			return findJoinedServerError(joined.Unwrap())
		}
		fields := reflect.Indirect(reflect.ValueOf(err))
		if fields.Kind() != reflect.Struct {
			continue
		}
		if e, isPostgreSQL := err.(interface{ SQLState() string }); isPostgreSQL {
			found.SQLState = e.SQLState()
		} else if number := fields.FieldByName("Number"); fields.Type().Name() == "MySQLError" && number.CanUint() {
			found.Number = int(number.Uint())
		} else {
			continue
		}
		found.Message = err.Error()
		if message := fields.FieldByName("Message"); message.Kind() == reflect.String {
			found.Message = message.String()
		}
		return found, true
	}
	return found, false
}

// findJoinedServerError prefers the first error that is not just the result of another one.
func findJoinedServerError(errs []error) (found ServerError, ok bool) {
	for _, err := range errs {
		isResult := found.SQLState == SQLStateInFailedTransaction || found.Number == numberRefusedInBranch
		if next, isServers := FindServerError(err); isServers && (!ok || isResult) {
			found, ok = next, true
		}
	}
	return found, ok
}

// IsReadOnly reports whether a server takes no writes in this session. After a switchover, only a new connection
// reaches the primary.
func IsReadOnly(err error) bool {
	found, _ := FindServerError(err)
	return ReadOnlySQLstates[found.SQLState] || ReadOnlyNumbers[found.Number]
}

// IsLoss reports whether a driver's error says that the connection is broken, or cannot be opened.
func IsLoss(err error) bool {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	for _, loss := range []error{driver.ErrBadConn, sql.ErrConnDone, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, loss) {
			return true
		}
	}
	var network *net.OpError
	// Compare the texts, because go-sql-driver and pgx offer nothing else.
	return errors.As(err, &network) || err.Error() == "invalid connection" ||
		strings.HasSuffix(err.Error(), "conn closed")
}

// ExplainConnect describes the failure to get a connection.
func ExplainConnect(ctx context.Context, resource string, err error) error {
	if _, isOwn := fault.Find(err); isOwn {
		return err
	}
	reason := ctx.Err()
	if deadline, ok := ctx.Deadline(); ok && reason == nil && !time.Now().Before(deadline) {
		// Check the time too, because the socket's copy of the deadline can fire first.
		reason = context.DeadlineExceeded
	}
	if reason != nil && !errors.Is(err, reason) {
		err = interrupted{err, reason}
	}
	found, isServers := FindServerError(err)
	return fault.New(fault.Fields{Code: fault.IO, Message: resource + ": cannot get a connection", Resource: resource, Err: err,
		SQLState: found.SQLState, Number: found.Number,
		Retryable: isServers && found.IsTemporary() || !isServers && IsLoss(err)})
}
