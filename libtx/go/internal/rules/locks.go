package rules

import "sync"

// Locks are the client's named locks that the program has taken inside one transaction. The transaction keeps each
// until its own end, because the next owner would otherwise read before the commit. Its goroutines take turns on a kept
// lock, as they would at the coordinator. L is a lock at the coordinator. The zero value is ready.
type Locks[L any] struct {
	mu     sync.Mutex
	byKey  map[LockKey]*KeptLock[L]
	own    map[ownLock]int // counts the calls of Tx.Lock that have not failed
	isOver bool
}

type ownLock struct {
	name     string
	isShared bool
}

// A LockKey identifies a lock.
type LockKey struct {
	Client any
	Name   string
}

// A KeptLock is free for release once neither the program nor the transaction needs it.
type KeptLock[L any] struct {
	LockKey
	Lock      L
	IsGranted bool // Lock is set
	isShared  bool // at the coordinator

	// Replaced is a shared lock without users, or the zero value. It would block the request for this exclusive one.
	Replaced L

	users       int  // the program's handles
	isExclusive bool // for these users
	changed     chan struct{}
}

// Take adds a user to a lock. If that is not granted yet, the caller must release Replaced, ask the coordinator, and
// then call Grant or Leave. If the caller must wait, Take returns only a channel, and must be called again after its
// close. After the transaction's end it returns nothing.
func (l *Locks[L]) Take(key LockKey, isShared bool) (*KeptLock[L], <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.byKey[key]
	switch {
	case l.isOver:
		return nil, nil
	case k == nil:
		if k = (&KeptLock[L]{LockKey: key, isShared: isShared, changed: make(chan struct{})}); l.byKey == nil {
			l.byKey = map[LockKey]*KeptLock[L]{}
		}
		l.byKey[key] = k
	case !k.IsGranted, k.users > 0 && (k.isExclusive || !isShared):
		return nil, k.changed
	case k.isShared && !isShared:
		k = &KeptLock[L]{LockKey: key, Replaced: k.Lock, changed: make(chan struct{})}
		l.byKey[key] = k
	}
	k.users++
	k.isExclusive = !isShared
	return k, nil
}

func (k *KeptLock[L]) wakeWaiters() {
	close(k.changed)
	k.changed = make(chan struct{})
}

// Grant notes the coordinator's lock.
func (l *Locks[L]) Grant(k *KeptLock[L], lock L) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k.Lock, k.IsGranted = lock, true
	k.wakeWaiters()
}

// Leave removes a user, and reports whether the caller must release the lock.
func (l *Locks[L]) Leave(k *KeptLock[L]) (mustRelease bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k.users--; !k.IsGranted {
		delete(l.byKey, k.LockKey)
	}
	k.wakeWaiters()
	return k.IsGranted && k.users == 0 && l.isOver
}

// CountOwn counts the locks of Tx.Lock. Pass 1 before the request, and -1 if that has failed.
func (l *Locks[L]) CountOwn(name string, isShared bool, change int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.own == nil {
		l.own = map[ownLock]int{}
	}
	l.own[ownLock{name, isShared}] += change
}

// IsBlockedByOwn reports whether a request would wait for one of the transaction's own locks.
func (l *Locks[L]) IsBlockedByOwn(name string, isShared bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.own[ownLock{name, false}] > 0 || !isShared && l.own[ownLock{name, true}] > 0
}

// Has reports whether the transaction keeps this lock, or is asking for it.
func (l *Locks[L]) Has(key LockKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byKey[key] != nil
}

// Find returns the kept lock for a request of Tx.Lock, or nil unless it is granted. If it is shared and unused, and the
// request is exclusive, Find forgets it, and the caller must release it, because it would block the request.
func (l *Locks[L]) Find(key LockKey, isShared bool) (k *KeptLock[L], mustRelease bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k = l.byKey[key]; k == nil || !k.IsGranted {
		return nil, false
	}
	if mustRelease = k.isShared && !isShared && k.users == 0; mustRelease {
		delete(l.byKey, key)
	}
	return k, mustRelease
}

// List returns the granted locks.
func (l *Locks[L]) List() (granted []*KeptLock[L]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.byKey {
		if k.IsGranted {
			granted = append(granted, k)
		}
	}
	return granted
}

// End notes the transaction's end, and returns the locks that the caller must release.
func (l *Locks[L]) End() (unused []L) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.byKey {
		if k.wakeWaiters(); k.users == 0 {
			unused = append(unused, k.Lock)
		}
	}
	l.byKey, l.isOver = nil, true
	return unused
}
