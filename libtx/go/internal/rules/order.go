package rules

import (
	"slices"
	"strings"
	"unicode"
)

// This file chooses the databases that commit last. A row lock may guard data in another database, so the lock's next
// owner must not get it before that one has committed.

// order follows the statements of a transaction's databases. A branch is a guard if it has taken an explicit lock, or
// has changed rows before another branch has read.
type order struct {
	isChosen bool     // by the program
	writers  []string // those that may have written
	changers []string // those that have changed rows, and are no guards yet
	guards   []string // the oldest first

	hasUnseenWriter bool // a service has got a context, or a named statement has run
}

// noteStatement reads no more of the text than can still change the order.
func (o *order) noteStatement(resource string, l lexer) {
	isOther := func(name string) bool { return name != resource }
	if slices.ContainsFunc(o.changers, isOther) && l.readsData() {
		for _, name := range o.changers {
			if isOther(name) {
				o.guards = append(o.guards, name)
			}
		}
		o.changers = slices.DeleteFunc(o.changers, isOther)
	}
	if !slices.Contains(o.writers, resource) && l.mayWrite() {
		o.writers = append(o.writers, resource)
	}
	switch {
	case slices.Contains(o.guards, resource):
	case l.locksRows():
		o.guards = append(o.guards, resource)
		o.changers = slices.DeleteFunc(o.changers, func(name string) bool { return name == resource })
	case !slices.Contains(o.changers, resource) && l.changesRows():
		o.changers = append(o.changers, resource)
	}
}

// noteRemoteStatement reads the text in both dialects, because the resource's kind is unknown. An export has no
// text. A word in capitals is a command for Redis, which commits last anyway. Any other word names a statement.
func (o *order) noteRemoteStatement(resource, text string) {
	if !strings.ContainsFunc(text, unicode.IsSpace) {
		isCommand := text != "" && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsUpper(r) })
		o.hasUnseenWriter = o.hasUnseenWriter || !isCommand
	} else {
		o.noteStatement(resource, lexer{rest: text})
		o.noteStatement(resource, lexer{rest: text, isMySQL: true})
	}
}

// NoteCommitLast notes that the program has chosen the order itself.
func (g *Gate) NoteCommitLast() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.order.isChosen = true
}

// ChooseLast returns the resources to mark before the commit. If several databases write and all are guards, the latest
// one commits first, because the earlier locks cover its work. The caller of a joined transaction counts as a writer.
func (g *Gate) ChooseLast(isJoined bool) (last []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	o := &g.order
	if o.isChosen || len(o.writers) < 2 && !o.hasUnseenWriter && !isJoined {
		return nil
	}
	for _, name := range o.guards {
		if slices.Contains(o.writers, name) {
			last = append(last, name)
		}
	}
	return last[:min(len(last), max(len(o.writers)-1, 1))]
}

// changesRows reports whether a statement is INSERT, UPDATE, DELETE, MERGE or REPLACE, also after WITH.
func (l lexer) changesRows() bool {
	hasWith := false
	for previous, token := ";", l.next(); token != ""; previous, token = token, l.next() {
		isFirst := previous == ";"
		if isFirst {
			hasWith = isOneOf(token, "WITH")
		}
		mayBeVerb := isFirst || hasWith && isOneOf(previous, "(", ")")
		if mayBeVerb && isOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE") || isFirst && isOneOf(token, "REPLACE") {
			return true
		}
		if isFirst && !hasWith && token != ";" {
			l.skipStatement(token)
			token = ";"
		}
	}
	return false
}

// readsData reports whether the text is a query of a table, or of a function that may read one. That leaves out what
// drivers and ORMs ask about the session and the catalog.
func (l lexer) readsData() bool {
	whole, hasTable := l, false
	if !l.accept("SELECT", "WITH", "(") {
		return false
	}
	for token := l.next(); token != ""; token = l.next() {
		if ahead := l; isOneOf(token, "FROM", "JOIN") {
			table := strings.ToLower(ahead.next())
			if !strings.HasPrefix(table, "pg_") && !isOneOf(table, "information_schema", "dual") {
				return true
			}
			hasTable = true
		}
	}
	return !hasTable && whole.mayWrite()
}
