package assent

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"assent/internal/rules"
	"assent/internal/seam"
)

// This file sends JSON as text, because a driver.Valuer returns it as bytes and a JSON column takes only text. A binary
// column stores that text unchanged, except that PostgreSQL's bytea interprets backslashes. So if the value has one, it
// asks the server which type it expects.

// retypeJSON turns the nth value of a statement into text if it is JSON, unless that would change it.
func (t *Tx) retypeJSON(ctx context.Context, resource, text string, n int, value *seam.Value) error {
	if value.Type != seam.Bytes || !utf8.ValidString(value.Data) || !json.Valid([]byte(value.Data)) {
		return nil
	}
	if strings.Contains(value.Data, `\`) && rules.HasParameter(text, n) {
		if mayBe, err := t.mayBeBytea(ctx, resource, text, n); mayBe || err != nil {
			return err
		}
	}
	value.Type = seam.Text
	return nil
}

func (t *Tx) mayBeBytea(ctx context.Context, resource, text string, n int) (bool, error) {
	if !rules.IsPreparable(text) {
		return !strings.Contains(strings.ToLower(text), fmt.Sprintf("$%d::json", n)), nil
	}
	// Use a new name, because an interrupted probe may stay in the agent's session.
	name := fmt.Sprint("assent_json_", time.Now().UnixNano())
	if _, err := t.txn.Exec(ctx, resource, "PREPARE "+name+" AS "+text, nil); err != nil {
		return true, err
	}
	const isOtherType = "SELECT 1 FROM pg_catalog.pg_prepared_statements, pg_catalog.pg_type WHERE name = $1" +
		" AND oid = parameter_types[$2] AND typsend <> 'pg_catalog.byteasend'::pg_catalog.regproc"
	other, err := t.txn.Exec(ctx, resource, isOtherType, []seam.Value{{Data: name}, {Data: fmt.Sprint(n)}})
	if err == nil {
		_, err = t.txn.Exec(ctx, resource, "DEALLOCATE "+name, nil)
	}
	return len(other.Rows) == 0, err
}
