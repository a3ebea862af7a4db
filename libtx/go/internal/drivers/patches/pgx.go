package patches

import (
	"database/sql"
	"reflect"
	"sync"
)

// This file reads the SQL behind a prepared statement's name from a private field, because the gate must see each
// statement. It does the same for a batch, whose SQL is private in pgx 4.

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

func findQueue(batch reflect.Value) reflect.Value {
	return field(batch, "QueuedQueries", "items")
}

func findArguments(queue reflect.Value, i int) reflect.Value {
	return field(queue.Index(i), "Arguments", "arguments")
}

func readQueue(batch reflect.Value) (texts []string) {
	queue := findQueue(batch)
	for i := 0; queue.Kind() == reflect.Slice && i < queue.Len(); i++ {
		if text := field(queue.Index(i), "SQL", "query"); text.Kind() == reflect.String {
			texts = append(texts, text.String())
		}
	}
	return texts
}

// ListArguments returns the arguments for a statement of ListBatch.
func ListArguments(batch Batch, i int) (list []any) {
	args := findArguments(findQueue(reflect.ValueOf(batch)), i)
	for j := 0; args.Kind() == reflect.Slice && j < args.Len(); j++ {
		list = append(list, copyArgument(args.Index(j)))
	}
	return list
}

// copyArgument reads only strings, booleans and named arguments from a private field, because the gate needs no more.
func copyArgument(arg reflect.Value) any {
	if arg.IsValid() && arg.CanInterface() {
		return arg.Interface()
	}
	switch arg.Kind() {
	case reflect.Interface, reflect.Pointer:
		return copyArgument(arg.Elem())
	case reflect.String:
		return arg.String()
	case reflect.Bool:
		return arg.Bool()
	case reflect.Map:
		named := map[string]any{}
		for each := arg.MapRange(); each.Next(); {
			named[each.Key().String()] = copyArgument(each.Value())
		}
		return named
	}
	return nil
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

var rewriters sync.Map // the result of isRewriter for each type with methods

// isRewriter reports whether an argument is a pgx.QueryRewriter, other than those of pgx that only number parameters.
func isRewriter(kind reflect.Type) bool {
	if kind == nil || kind.NumMethod() == 0 {
		return false
	}
	verdict, ok := rewriters.Load(kind)
	if !ok {
		_, hasMethod := kind.MethodByName("RewriteQuery")
		isKnown := kind.PkgPath() == "github.com/jackc/pgx/v5" && (kind.Name() == "NamedArgs" || kind.Name() == "StrictNamedArgs")
		verdict, _ = rewriters.LoadOrStore(kind, hasMethod && !isKnown)
	}
	return verdict.(bool)
}

// MayRewrite reports whether pgx may send other SQL than the text of a call with these arguments.
func MayRewrite(args []any) bool {
	for _, arg := range args {
		if named, ok := arg.(sql.NamedArg); ok {
			arg = named.Value
		}
		if isRewriter(reflect.TypeOf(arg)) {
			return true
		}
	}
	return false
}

// MayRewriteBatch is MayRewrite for a batch that has passed ListBatch.
func MayRewriteBatch(batch Batch) bool {
	queue := findQueue(reflect.ValueOf(batch))
	for i := 0; queue.Kind() == reflect.Slice && i < queue.Len(); i++ {
		args := findArguments(queue, i)
		if !args.IsValid() || args.Type() != reflect.TypeOf([]any{}) {
			return true
		}
		for j := 0; j < args.Len(); j++ {
			if arg := args.Index(j).Elem(); arg.IsValid() && isRewriter(arg.Type()) {
				return true
			}
		}
	}
	return false
}
