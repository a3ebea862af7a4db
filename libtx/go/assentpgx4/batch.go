package assentpgx4

import (
	"context"

	"github.com/jackc/pgconn"
	"github.com/jackc/pgx/v4"

	"assent/internal/drivers/pgxlink"
)

// QueryFunc exists only in pgx 4.
func (b *batchResults) QueryFunc(scans []any, f func(pgx.QueryFuncRow) error) (pgconn.CommandTag, error) {
	return pgxlink.Do(b.ctx, b.turnstile, func(context.Context) (pgconn.CommandTag, error) {
		return b.BatchResults.QueryFunc(scans, f)
	})
}
