package rules

// This file reads enough of a program's SQL to know what it does to the transaction.

import (
	"strconv"
	"strings"
)

// A Verb is a kind of statement.
type Verb int

const (
	other Verb = iota
	End        // commits, prepares or rolls back the transaction
	Begin      // MariaDB and MySQL: implies a commit, so the server refuses it in a branch
	Savepoint
	RollbackTo
	Release
)

// An Effect is a statement that controls the transaction.
type Effect struct {
	Verb Verb
	Name string // the savepoint, without quotes and in the case in which the server compares it
}

// Scan returns the effects of a string of statements, in order.
func Scan(text string, isMySQL bool) []Effect { return lexer{rest: text, isMySQL: isMySQL}.scan() }

// ScanWithEscapes is Scan for PostgreSQL with standard_conforming_strings = off.
func ScanWithEscapes(text string) []Effect { return lexer{rest: text, hasEscapes: true}.scan() }

func (l lexer) scan() (effects []Effect) {
	for l.rest != "" {
		first := l.next()
		if first == ";" || l.isMySQL && isOneOf(first, "BEGIN") && l.accept("NOT") && l.accept("ATOMIC") {
			continue
		}
		if effect := l.classify(first); effect.Verb != other {
			effects = append(effects, effect)
		}
		l.skipStatement(first)
	}
	return effects
}

// classify looks ahead on a copy of the lexer.
func (l lexer) classify(first string) Effect {
	ends := isOneOf(first, "COMMIT", "ROLLBACK")
	switch {
	case isOneOf(first, "SAVEPOINT"):
		return Effect{Savepoint, l.readName()}
	case isOneOf(first, "RELEASE"):
		return Effect{Release, l.readName()}
	case ends:
		if l.accept("WORK", "TRANSACTION"); l.accept("TO") {
			return Effect{RollbackTo, l.readName()}
		}
	case l.isMySQL:
		if isOneOf(first, "BEGIN") && l.accept("", ";", "WORK") || isOneOf(first, "START") && l.accept("TRANSACTION") {
			return Effect{Verb: Begin}
		}
		ends = isOneOf(first, "XA") && !l.accept("RECOVER")
	default:
		ends = isOneOf(first, "END", "ABORT") || isOneOf(first, "PREPARE") && l.accept("TRANSACTION") && !l.accept("AS", "(")
	}
	if ends {
		return Effect{Verb: End}
	}
	return Effect{}
}

func (l *lexer) readName() string {
	name := l.next()
	if isOneOf(name, "SAVEPOINT") && !l.accept("", ";") {
		name = l.next()
	}
	if l.isMySQL || !strings.HasPrefix(name, `"`) {
		name = strings.ToLower(name)
	}
	return strings.Trim(name, "\"`")
}

// skipStatement also skips the statements in PostgreSQL's CREATE FUNCTION … BEGIN ATOMIC …; END.
func (l *lexer) skipStatement(first string) {
	if !strings.Contains(l.rest, ";") {
		l.rest = ""
	}
	mayHaveBody, isInBody := !l.isMySQL && isOneOf(first, "CREATE"), false
	for token := l.next(); token != "" && (token != ";" || isInBody); token = l.next() {
		if token == ";" || mayHaveBody && isOneOf(token, "BEGIN") && l.accept("ATOMIC") {
			isInBody = !l.accept("END")
		}
	}
}

// ImpliesCommit reports whether the text starts with BEGIN or is one DDL statement. MariaDB and MySQL need an implicit
// commit for both.
func ImpliesCommit(text string) bool {
	l := lexer{rest: text, isMySQL: true}
	if first := l.next(); l.classify(first).Verb == Begin {
		return true
	}
	return isOnly(text, true, "ALTER", "ANALYZE", "CHECK", "CREATE", "DROP", "FLUSH", "GRANT", "LOCK",
		"OPTIMIZE", "RENAME", "REPAIR", "REVOKE", "TRUNCATE")
}

// HasParameter reports whether the text has PostgreSQL's $n.
func HasParameter(text string, n int) bool {
	for l, name := (lexer{rest: text}), "$"+strconv.Itoa(n); l.rest != ""; {
		if l.next() == name {
			return true
		}
	}
	return false
}

// IsPreparable reports whether PostgreSQL's PREPARE takes the statement.
func IsPreparable(text string) bool {
	l := lexer{rest: text}
	return l.accept("SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "VALUES", "WITH", "(")
}

// IsWrite reports whether the text is one statement whose rows are those that it has written.
func IsWrite(text string, isMySQL bool) bool {
	return isOnly(text, isMySQL, "INSERT", "UPDATE", "DELETE", "MERGE")
}

// AnnouncesWrite reports whether the text, as the first of a branch on MariaDB or MySQL, makes it a writer even if no
// row changes.
func AnnouncesWrite(text string) bool {
	l := lexer{rest: text, isMySQL: true}
	return l.accept("INSERT", "UPDATE", "DELETE", "REPLACE")
}

// IsRead reports whether the text is one query that writes nothing, by the rules of every database.
func IsRead(text string) bool {
	return lexer{rest: text}.isRead() && lexer{rest: text, isMySQL: true}.isRead()
}

// IsLockFreeRead is IsRead for a query that also locks no rows.
func IsLockFreeRead(text string) bool {
	if !IsRead(text) {
		return false
	}
	for l := (lexer{rest: text}); l.rest != ""; {
		if token := l.next(); isOneOf(token, "FOR") && l.accept("UPDATE", "SHARE", "NO", "KEY") || isOneOf(token, "LOCK") && l.accept("IN") {
			return false
		}
	}
	return true
}

func (l lexer) isRead() bool {
	hasWith := l.accept("WITH")
	if !hasWith && !l.accept("SELECT", "SHOW") {
		return false
	}
	previous, mayOpen := "", true
	for token := l.next(); token != ""; previous, token = token, l.next() {
		if previous == ";" || isOneOf(token, "INTO") || hasWith && isOneOf(token, "UPDATE", "DELETE") || token == "(" && !mayOpen {
			return false
		}
		mayOpen = previous != "." && Harmless[strings.ToLower(token)]
	}
	return true
}

func isOnly(text string, isMySQL bool, verbs ...string) bool {
	l := lexer{rest: text, isMySQL: isMySQL}
	first := l.next()
	l.skipStatement(first)
	return isOneOf(first, verbs...) && l.next() == ""
}
