package assentasynq

import (
	"runtime"
	"sync"
	"weak"

	"assent"
)

// claims are the ids and uniqueness locks that a transaction's tasks will take at the commit. Redis does not have them
// yet, but a second task in the transaction must find them taken.
type claims struct {
	mu   sync.Mutex // held from a task's rehearsal until it is in the branch
	keys map[claim]bool
}

type claim struct{ resource, key string }

var claimsByTx sync.Map // by weak.Pointer[assent.Tx]

func findClaims(t *assent.Tx) *claims {
	key := weak.Make(t)
	found, isKnown := claimsByTx.LoadOrStore(key, &claims{keys: map[claim]bool{}})
	if !isKnown {
		runtime.AddCleanup(t, claimsByTx.Delete, any(key))
	}
	return found.(*claims)
}

// mark returns a digit for each key: 1 if it is claimed, otherwise 0.
func (c *claims) mark(resource string, keys []string) string {
	marks := make([]byte, len(keys))
	for i, key := range keys {
		if marks[i] = '0'; c.keys[claim{resource, key}] {
			marks[i] = '1'
		}
	}
	return string(marks)
}

func (c *claims) add(resource string, keys []string) {
	for _, key := range keys {
		c.keys[claim{resource, key}] = true
	}
}
