package patches

import "reflect"

// The gate must read each statement, but pgx has no public way to learn the SQL behind a prepared statement's name.
// pgx 4 and early versions of pgx 5 also hide that of a batch.

const preparedField = "preparedStatements"

// CheckPgxConn returns an error if Resolve cannot read this *pgx.Conn.
func CheckPgxConn(conn any) error {
	return check(conn, func(kind reflect.Type) string {
		if found, ok := kind.FieldByName(preparedField); ok && found.Type.Kind() == reflect.Map {
			key, value := found.Type.Key(), found.Type.Elem()
			if key == reflect.TypeOf("") && value.Kind() == reflect.Pointer &&
				field(reflect.New(value.Elem()), "SQL").Kind() == reflect.String {
				return ""
			}
		}
		return "Assent cannot read its prepared statements"
	})
}

// Resolve implements seam.Link.Resolve for a *pgx.Conn that has passed CheckPgxConn, or for nil.
func Resolve(conn any, text string) string {
	if prepared := field(reflect.ValueOf(conn), preparedField); prepared.IsValid() {
		if found := field(prepared.MapIndex(reflect.ValueOf(text)), "SQL"); found.IsValid() {
			return found.String()
		}
	}
	return text
}

// Batch is a *pgx.Batch.
type Batch interface{ Len() int }

const unreadableBatch = "Assent cannot read the statements of its batches"

// ListBatch returns the statements of a batch. BeginTx counts as a COMMIT, because its pgx.Tx would send one unseen.
func ListBatch(batch Batch) ([]string, error) {
	if err := check(batch, probeBatch); err != nil {
		return nil, err
	}
	if options := field(reflect.ValueOf(batch), "txOptions"); options.IsValid() && !options.IsZero() {
		return []string{"COMMIT"}, nil
	}
	texts := readQueue(reflect.ValueOf(batch))
	if len(texts) != batch.Len() {
		return nil, refuse(reflect.TypeOf(batch).Elem().PkgPath(), unreadableBatch)
	}
	return texts, nil
}

func readQueue(batch reflect.Value) (texts []string) {
	queue := field(batch, "QueuedQueries", "queuedQueries", "items")
	for i := 0; queue.Kind() == reflect.Slice && i < queue.Len(); i++ {
		if text := field(queue.Index(i), "SQL", "query"); text.Kind() == reflect.String {
			texts = append(texts, text.String())
		}
	}
	return texts
}

// probeBatch fills a batch through its public method, and reads that back.
func probeBatch(kind reflect.Type) string {
	const text = "SELECT 1"
	batch := reflect.New(kind)
	batch.MethodByName("Queue").Call([]reflect.Value{reflect.ValueOf(text)})
	if texts := readQueue(batch); len(texts) != 1 || texts[0] != text {
		return unreadableBatch
	}
	if batch.MethodByName("BeginTx").IsValid() && !field(batch, "txOptions").IsValid() {
		return "Assent cannot tell whether a batch begins a transaction"
	}
	return ""
}
