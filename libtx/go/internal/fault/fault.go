// Package fault lets the packages that assent imports make and read its errors.
package fault

import "fmt"

// The values of assent.Code, which are those of libtx.h.
const (
	Invalid     = -1
	IO          = -3
	Protocol    = -5
	Busy        = -6
	Timeout     = -7
	Unreachable = -8
	RolledBack  = -11
	InDoubt     = -12
	Heuristic   = -13
	Hazard      = -14
	NotFound    = -15
	Statement   = -16
	TooBig      = -17
	Refused     = -18
	Denied      = -20
	Deadlock    = -21
	Locked      = -22
	LockLost    = -23
)

// Fields are those of assent.Error.
type Fields struct {
	Code          int
	Message       string
	Resource      string
	SQLState      string
	Number        int
	Retryable     bool
	TransactionID string
	Err           error
}

// The package assent sets these when it is initialized.
var (
	// New returns an *assent.Error.
	New func(Fields) error

	// Find is errors.As for an *assent.Error.
	Find func(error) (Fields, bool)

	// Is is errors.Is for an assent.Code.
	Is func(err error, code int) bool
)

// Newf returns an error that has only a code and a message.
func Newf(code int, format string, args ...any) error {
	return New(Fields{Code: code, Message: fmt.Sprintf(format, args...)})
}

// Over returns the error of a call after the transaction's end.
func Over() error {
	return Newf(Invalid, "the transaction is over; use it and its connections only inside the function of Do or Transact")
}
