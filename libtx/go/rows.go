package assent

import (
	"database/sql"
	"database/sql/driver"
	"io"
	"reflect"

	"assent/internal/seam"
)

const (
	maxBufferBytes = 64 << 20 // for the unread rows of one query
	bytesPerValue  = 32       // beside its text
)

// frontRows presents the rows of one sql.DB as a driver's rows to another.
type frontRows struct {
	stream  seam.Stream
	columns []*sql.ColumnType

	// These are used only inside the stream.
	rows    *sql.Rows
	targets []any
	count   int64       // the rows so far
	hasNext bool        // rows has already advanced to another result set
	sets    []resultSet // after buffer: the rest of the current one, and those that follow
	err     error       // after buffer: what comes after the sets

	isAtNextSet bool // hasNext, as the reader has last seen it
}

type resultSet struct {
	columns []*sql.ColumnType
	rows    [][]driver.Value
}

func (r *frontRows) start(rows *sql.Rows) {
	r.rows = rows
	r.columns, _ = rows.ColumnTypes() // It fails only if the rows have failed, and Next reports that.
}

func (r *frontRows) readRow(values []driver.Value) (hasRow bool, err error) {
	if r.hasNext {
		return false, nil
	}
	if !r.rows.Next() {
		r.hasNext = r.rows.Err() == nil && r.rows.NextResultSet()
		return false, r.rows.Err()
	}
	r.count++
	r.targets = r.targets[:0]
	for i := range values {
		r.targets = append(r.targets, (*any)(&values[i]))
	}
	return true, r.rows.Scan(r.targets...)
}

// buffer reads the remaining rows into memory, to free the connection for another statement. Waiting for the reader
// instead would hang a loop that queries for each row, which works on a pool.
func (r *frontRows) buffer() error {
	r.sets = []resultSet{{}}
	columns, _ := r.rows.ColumnTypes()
	for size := 0; size <= maxBufferBytes; {
		values := make([]driver.Value, len(columns))
		var hasRow bool
		switch hasRow, r.err = r.readRow(values); {
		case r.err != nil, !hasRow && !r.hasNext:
			return r.err
		case hasRow:
			last := &r.sets[len(r.sets)-1]
			last.rows = append(last.rows, values)
			size += measure(values)
		default:
			r.hasNext = false
			columns, _ = r.rows.ColumnTypes()
			r.sets = append(r.sets, resultSet{columns: columns})
		}
	}
	r.sets = []resultSet{{}}
	r.err = invalid("another statement needs the connection, and the unread rows of a query exceed %d MiB; read or "+
		"close them first", maxBufferBytes>>20)
	return r.err
}

func measure(values []driver.Value) int {
	size := bytesPerValue * (1 + len(values))
	for _, value := range values {
		switch v := value.(type) {
		case string:
			size += len(v)
		case []byte:
			size += len(v)
		}
	}
	return size
}

func (r *frontRows) Next(values []driver.Value) error {
	hasRow := false
	err := r.stream.Do(func() (err error) {
		switch {
		case r.sets == nil:
			hasRow, err = r.readRow(values)
			r.isAtNextSet = r.hasNext
		case len(r.sets[0].rows) > 0:
			copy(values, r.sets[0].rows[0])
			hasRow, r.sets[0].rows = true, r.sets[0].rows[1:]
		default:
			if r.isAtNextSet = len(r.sets) > 1; !r.isAtNextSet {
				return r.err
			}
		}
		return err
	})
	if err == nil && !hasRow {
		return io.EOF
	}
	return err
}

func (r *frontRows) HasNextResultSet() bool { return r.isAtNextSet }

func (r *frontRows) NextResultSet() error {
	hasSet := false
	err := r.stream.Do(func() error {
		if r.isAtNextSet = false; r.sets == nil {
			hasSet, r.hasNext = r.hasNext || r.rows.NextResultSet(), false
			r.columns, _ = r.rows.ColumnTypes()
			return r.rows.Err()
		}
		if hasSet = len(r.sets) > 1; !hasSet {
			return r.err
		}
		r.sets = r.sets[1:]
		r.columns = r.sets[0].columns
		return nil
	})
	if err == nil && !hasSet {
		return io.EOF
	}
	return err
}

func (r *frontRows) Columns() []string {
	names := make([]string, len(r.columns))
	for i, column := range r.columns {
		names[i] = column.Name()
	}
	return names
}

func (r *frontRows) Close() error                            { return r.stream.Close() }
func (r *frontRows) ColumnTypeDatabaseTypeName(i int) string { return r.columns[i].DatabaseTypeName() }
func (r *frontRows) ColumnTypeLength(i int) (int64, bool)    { return r.columns[i].Length() }
func (r *frontRows) ColumnTypeNullable(i int) (bool, bool)   { return r.columns[i].Nullable() }
func (r *frontRows) ColumnTypeScanType(i int) reflect.Type   { return r.columns[i].ScanType() }

func (r *frontRows) ColumnTypePrecisionScale(i int) (int64, int64, bool) {
	return r.columns[i].DecimalSize()
}
