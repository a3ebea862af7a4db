package assent

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"time"

	"assent/internal/seam"
)

// A Number is an exact integer or decimal for Tx.Exec, such as "0.10". MariaDB and MySQL would compute with a plain
// string in floating point, which rounds.
type Number string

// A Result is the answer to a remote statement. Each value is the server's text.
type Result struct {
	Columns  []string
	Rows     [][]sql.NullString
	Affected int64 // the rows that the statement has changed
}

// Exec has the resource's agent execute a statement. Write parameters as $1, $2 for PostgreSQL, and as ? for MariaDB
// and MySQL. For Redis, pass a command's name and its arguments.
//
// An argument is a Number, or anything that database/sql accepts by default, including a driver.Valuer. A []byte
// is binary. JSON from a Valuer or a json.RawMessage also fits a JSON column.
func (t *Tx) Exec(ctx context.Context, resource, text string, args ...any) (Result, error) {
	var result seam.Result
	err := t.turnstile.Do(ctx, func(ctx context.Context) (err error) {
		values := make([]seam.Value, len(args))
		for i, arg := range args {
			if values[i], err = encodeArgument(arg); err != nil {
				return &Error{Code: ErrInvalid, Message: fmt.Sprintf("%s: argument %d", resource, i+1),
					Resource: resource, Err: err}
			}
			if _, isBinary := arg.([]byte); !isBinary {
				if err := t.retypeJSON(ctx, resource, text, i+1, &values[i]); err != nil {
					return err
				}
			}
		}
		t.txn.WatchWrites(t.gate.HasSavepoint())
		if result, err = t.txn.Exec(ctx, resource, text, values); err == nil {
			t.gate.NoteRemote(resource, text, result.Wrote)
		}
		return err
	})
	return Result{Columns: result.Columns, Rows: result.Rows, Affected: result.Affected}, err
}

func init() {
	seam.AskServer = func(ctx context.Context, tx any, call func(context.Context) error) error {
		t := tx.(*Tx)
		if _, isRecorder := t.client.backend.(seam.Recorder); isRecorder {
			call = func(context.Context) error { return nil }
		}
		return t.turnstile.Do(ctx, call)
	}
}

func encodeArgument(arg any) (seam.Value, error) {
	switch v := arg.(type) {
	case nil:
		return seam.Value{IsNull: true}, nil
	case string:
		return seam.Value{Type: seam.Text, Data: v}, nil
	case []byte:
		return seam.Value{Type: seam.Bytes, Data: string(v), IsNull: v == nil}, nil
	case Number, int, int64, uint64:
		return seam.Value{Type: seam.Number, Data: fmt.Sprint(v)}, nil
	case *Number:
		if v != nil {
			return encodeArgument(*v)
		}
	case float32, float64:
		return seam.Value{Type: seam.Float, Data: fmt.Sprint(v)}, nil
	case bool: // Send 0 or 1, the only spelling that all databases accept.
		if v {
			return encodeArgument(1)
		}
		return encodeArgument(0)
	case time.Time:
		return seam.Value{Type: seam.ZonedTime, Data: v.Format("2006-01-02 15:04:05.999999-07:00")}, nil
	}
	plain, err := driver.DefaultParameterConverter.ConvertValue(arg)
	if err != nil {
		return seam.Value{}, err
	}
	switch plain.(type) {
	case nil, string, []byte, int64, float64, bool, time.Time:
		return encodeArgument(plain)
	}
	return seam.Value{}, fmt.Errorf("unsupported type %T; convert it to a string or an assent.Number", arg)
}
