package pgxlink

// pgx 4 and early versions of pgx 5 have no public way to read these texts, so reflection reads them. If a later
// version renames a field, seam.Link.IsIdle still notices the end of a transaction.

import "reflect"

// field returns the first of these fields that the struct behind a pointer has.
func field(pointer reflect.Value, names ...string) (found reflect.Value) {
	if value := reflect.Indirect(pointer); value.Kind() == reflect.Struct {
		for i := 0; i < len(names) && !found.IsValid(); i++ {
			found = value.FieldByName(names[i])
		}
	}
	return found
}

// Resolve implements seam.Link.Resolve for a *pgx.Conn.
func Resolve(conn any, text string) string {
	if prepared := field(reflect.ValueOf(conn), "preparedStatements"); prepared.Kind() == reflect.Map {
		if found := field(prepared.MapIndex(reflect.ValueOf(text)), "SQL"); found.Kind() == reflect.String {
			return found.String()
		}
	}
	return text
}

// ListBatch returns the statements of a *pgx.Batch. BeginTx counts as a COMMIT, because its pgx.Tx would send one
// past the turnstile.
func ListBatch(batch any) (texts []string) {
	if options := field(reflect.ValueOf(batch), "txOptions"); options.IsValid() && !options.IsZero() {
		return []string{"COMMIT"}
	}
	queue := field(reflect.ValueOf(batch), "QueuedQueries", "queuedQueries", "items")
	for i := 0; queue.Kind() == reflect.Slice && i < queue.Len(); i++ {
		texts = append(texts, field(queue.Index(i), "SQL", "query").String())
	}
	return texts
}
