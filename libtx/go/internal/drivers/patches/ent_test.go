package patches

import "testing"

// These have the names of ent's generated code.
type (
	CommitFunc func() bool
	Tx         struct{ hook func(next CommitFunc) bool }
)

func (f CommitFunc) Commit() bool { return f() }

func (tx *Tx) Commit() bool {
	return CommitFunc(func() bool {
		return tx.hook(func() bool { _, ok := FindEntHook(); return ok })
	}).Commit()
}

func TestFindEntHook(t *testing.T) {
	calls := 0
	for name, hook := range map[string]func(CommitFunc) bool{
		"before": func(next CommitFunc) bool {
			defer func() { calls++ }()
			if calls < 0 {
				t.Log(calls)
			}
			return next.Commit()
		},
		"after": func(next CommitFunc) bool {
			isFound := next.Commit()
			calls++
			return isFound
		},
		"after a check": func(next CommitFunc) bool {
			if next.Commit() {
				return true
			}
			return t.Failed()
		},
	} {
		if got := (&Tx{hook}).Commit(); got != (name != "before") {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
