package pgxlink

// The results in this file pass every call through the turnstile, because pgx's own would read from the connection
// after it has gone to another transaction. Tag stands for pgconn.CommandTag, and Field for the description of a
// column.

import (
	"context"
	"errors"

	"assent/internal/drivers/patches"
	"assent/internal/seam"
)

// Do runs a call that leaves the connection idle.
func Do[T any](ctx context.Context, turnstile seam.Passage, call func(context.Context) (T, error)) (value T, err error) {
	err = turnstile.Do(ctx, func(ctx context.Context) (err error) {
		value, err = call(ctx)
		return err
	})
	return value, err
}

// A reader is a stream that keeps its first error, as pgx's results do.
type reader struct {
	stream   seam.Stream
	err      error
	isClosed bool
}

func open(ctx context.Context, turnstile seam.Passage, call func(context.Context) (func() error, error)) reader {
	stream, err := turnstile.Open(ctx, call)
	return reader{stream, err, err != nil}
}

func (r *reader) do(call func() error) error {
	if r.err == nil {
		if r.err = r.stream.Do(call); r.err != nil {
			_ = r.close()
		}
	}
	return r.err
}

func (r *reader) close() error {
	if !r.isClosed {
		r.isClosed = true
		if err := r.stream.Close(); r.err == nil {
			r.err = err
		}
	}
	return r.err
}

// RawRows is what both versions' pgx.Rows have.
type RawRows[Tag, Field any] interface {
	Scanner
	Close()
	Err() error
	CommandTag() Tag
	FieldDescriptions() []Field
	Next() bool
	Values() ([]any, error)
	RawValues() [][]byte
}

// Rows implements RawRows.
type Rows[Tag, Field any] struct {
	reader
	raw    RawRows[Tag, Field]
	fields []Field
	tag    Tag
}

// Query returns rows even if the query fails, as pgx does. It calls note with their number, inside the turnstile.
func Query[Tag interface{ RowsAffected() int64 }, Field any](ctx context.Context, turnstile seam.Passage, note func(rows int64),
	query func(context.Context) (RawRows[Tag, Field], error)) *Rows[Tag, Field] {
	r := &Rows[Tag, Field]{}
	r.reader = open(ctx, turnstile, func(ctx context.Context) (_ func() error, err error) {
		if r.raw, err = query(ctx); err != nil {
			return nil, err
		}
		r.fields = append(r.fields, r.raw.FieldDescriptions()...) // Copy them, because the connection reuses its slice.
		return func() error {
			r.raw.Close()
			r.tag = r.raw.CommandTag()
			note(r.tag.RowsAffected())
			return r.raw.Err()
		}, nil
	})
	return r
}

func (r *Rows[Tag, Field]) Close()                     { _ = r.close() }
func (r *Rows[Tag, Field]) Err() error                 { return r.err }
func (r *Rows[Tag, Field]) FieldDescriptions() []Field { return r.fields }

// CommandTag reads the tag only after Close, because an abort can write it until then.
func (r *Rows[Tag, Field]) CommandTag() (tag Tag) {
	if r.isClosed {
		tag = r.tag
	}
	return tag
}

func (r *Rows[Tag, Field]) Next() (hasRow bool) {
	if !r.isClosed && r.do(func() error { hasRow = r.raw.Next(); return nil }) == nil && !hasRow {
		r.Close()
	}
	return hasRow
}

func (r *Rows[Tag, Field]) Scan(targets ...any) error {
	return r.do(func() error { return r.raw.Scan(targets...) })
}

func (r *Rows[Tag, Field]) Values() (values []any, err error) {
	err = r.do(func() error { values, err = r.raw.Values(); return err })
	return values, err
}

// RawValues returns copies, because an abort can reuse the connection's buffer at any time.
func (r *Rows[Tag, Field]) RawValues() (values [][]byte) {
	if !r.isClosed {
		_ = r.do(func() error {
			for _, value := range r.raw.RawValues() {
				values = append(values, append(value[:0:0], value...))
			}
			return nil
		})
	}
	return values
}

// Scanner is pgx.Row.
type Scanner interface{ Scan(targets ...any) error }

// A CountedRow calls Note if its statement has returned a row.
type CountedRow struct {
	Row  Scanner
	Note func(rows int64)
}

func (c CountedRow) Scan(targets ...any) error {
	err := c.Row.Scan(targets...)
	if err == nil {
		c.Note(1)
	}
	return err
}

type row struct {
	reader
	raw       Scanner
	noRows    error
	isScanned bool
}

var errNotScanned = errors.New("nobody has seen the result of QueryRow; call its Scan")

// QueryRow runs a query for one row. noRows is pgx.ErrNoRows, which counts as an answer and does not forbid the commit.
func QueryRow(ctx context.Context, turnstile seam.Passage, noRows error, query func(context.Context) Scanner) Scanner {
	r := &row{noRows: noRows}
	r.reader = open(ctx, turnstile, func(ctx context.Context) (func() error, error) {
		r.raw = query(ctx)
		return func() error {
			if r.isScanned {
				return nil
			}
			_ = r.raw.Scan() // Scan anyway, because nothing else frees the connection.
			return errNotScanned
		}, nil
	})
	return r
}

func (r *row) Scan(targets ...any) (answer error) {
	_ = r.do(func() error {
		r.isScanned = true
		if answer = r.raw.Scan(targets...); errors.Is(answer, r.noRows) {
			return nil
		}
		return answer
	})
	if err := r.close(); err != nil {
		return err
	}
	return answer
}

// A Batch is the turnstile for the results of a batch, so Do, Query and QueryRow work for them too.
type Batch struct {
	reader
	turnstile seam.Turnstile

	// The turnstile's lock guards these.
	finishPart func() error // finishes the result that is being read
	texts      []string     // of the results that follow
	text       string       // of the latest one
}

// SendBatch sends a batch through the turnstile. send must return the Close of its pgx.BatchResults.
func SendBatch(ctx context.Context, turnstile seam.Turnstile, batch patches.Batch,
	send func(context.Context) (close func() error)) *Batch {
	texts, err := patches.ListBatch(batch)
	b := &Batch{turnstile: turnstile, texts: texts}
	args := func(text int) []any { return patches.ListArguments(batch, text) }
	b.reader = open(ctx, turnstile.For(texts, args, patches.MayRewriteBatch(batch)), func(ctx context.Context) (func() error, error) {
		if err != nil {
			return nil, err
		}
		closeResults := send(ctx)
		return func() error {
			partErr := b.closePart()
			if err := closeResults(); partErr == nil {
				return err
			}
			return partErr
		}, nil
	})
	return b
}

func (b *Batch) Close() error { return b.close() }

// NoteRows is that of seam.Turnstile, for the result that is being read.
func (b *Batch) NoteRows(n int64) { b.turnstile.NoteRows(b.text, n) }

func (b *Batch) Do(ctx context.Context, call func(context.Context) error) error {
	_, err := b.Open(ctx, func(ctx context.Context) (func() error, error) { return nil, call(ctx) })
	return err
}

func (b *Batch) Open(ctx context.Context, call func(context.Context) (func() error, error)) (seam.Stream, error) {
	p := &part{batch: b}
	return p, b.do(func() error {
		if err := b.closePart(); err != nil {
			return err
		}
		if b.text = ""; len(b.texts) > 0 {
			b.text, b.texts = b.texts[0], b.texts[1:]
		}
		finish, err := call(ctx)
		if err == nil && finish != nil {
			b.finishPart = func() error { p.isFinished = true; return finish() }
		}
		return err
	})
}

func (b *Batch) closePart() error {
	finish := b.finishPart
	if b.finishPart = nil; finish == nil {
		return nil
	}
	return finish()
}

// A part is one result of a batch. pgx's own rows stay closed after the batch has moved on.
type part struct {
	batch      *Batch
	isFinished bool
}

func (p *part) Do(call func() error) error { return p.batch.do(call) }

func (p *part) Close() error {
	if p.batch.isClosed {
		return p.batch.err
	}
	return p.batch.do(func() error {
		if p.isFinished {
			return nil
		}
		return p.batch.closePart()
	})
}
