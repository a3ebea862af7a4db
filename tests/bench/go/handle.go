package main

import (
	"context"
	"database/sql"
	"fmt"

	"assent"
)

// A handleRow compares the handles of assent.Open with their pools: in a transfer, and in a read outside of one.
type handleRow struct {
	byConn, byHandle, readOfPool, readOfHandle *variant
}

func newHandleRow(client *assent.Client, r row) *handleRow {
	b := r.ours.banks
	var handles [2]*sql.DB
	for i := range handles {
		handles[i] = assent.Open(b.resources[i], b.readers[i])
	}
	transfer := func(account int) {
		check(client.Do(ctx, func(ctx context.Context) error {
			on := func(db *sql.DB) conn {
				return func(text string, args ...any) { must(db.ExecContext(ctx, text, args...)) }
			}
			b.move(on(handles[0]), on(handles[1]), account)
			return nil
		}))
	}
	reader := func(db *sql.DB) *variant {
		return &variant{banks: b, clients: r.ours.clients, onlyReads: true, transfer: func(account int) {
			var balance int
			check(db.QueryRowContext(ctx, b.read, account).Scan(&balance))
		}}
	}
	return &handleRow{r.ours, &variant{banks: b, clients: r.ours.clients, transfer: transfer},
		reader(b.readers[0]), reader(handles[0])}
}

func printHandleRows(rows []row) {
	fmt.Println("\n| clients | driver | transfers, handle : t.Conn | added CPU µs | reads outside, handle : pool | added CPU µs |")
	fmt.Println("|--:|---|--:|--:|--:|--:|")
	addedUs := func(v, base *variant) float64 { return 1000 * (median(v.cpuMs) - median(base.cpuMs)) }
	for _, r := range rows {
		if h := r.handle; h != nil {
			fmt.Printf("| %2d | %-7s | %.2f | %3.0f | %.2f | %3.0f |\n", h.byConn.clients, r.driver,
				h.byHandle.ratioTo(h.byConn), addedUs(h.byHandle, h.byConn),
				h.readOfHandle.ratioTo(h.readOfPool), addedUs(h.readOfHandle, h.readOfPool))
		}
	}
}
