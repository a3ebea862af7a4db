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
	HiddenSavepoint // MariaDB and MySQL: a compound statement that may set a savepoint
	HiddenReturn    // MariaDB and MySQL: a compound statement, CALL or EXECUTE that may also return to one
	CertainReturn   // MariaDB: such a statement has returned to this savepoint, unless it has failed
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
		if first == ";" || l.isMySQL && l.skipSetStatement(first) {
			continue
		}
		effect := l.classify(first)
		if l.isMySQL && l.opensBlock(first) {
			if name, ok := l.findCertainReturn(first); ok {
				effects = append(effects, Effect{CertainReturn, name})
			}
			effect = Effect{Verb: l.skipBlock()}
		}
		if effect.Verb != other {
			effects = append(effects, effect)
		}
		l.skipStatement(first)
	}
	return effects
}

// skipSetStatement skips MariaDB's prefix SET STATEMENT … FOR, and reports whether there is one.
func (l *lexer) skipSetStatement(first string) bool {
	if !isOneOf(first, "SET") || !l.accept("STATEMENT") {
		return false
	}
	for !isOneOf(l.next(), "FOR", ";", "") {
	}
	return true
}

// opensBlock reports whether a statement is compound. A colon follows a label.
func (l lexer) opensBlock(first string) bool {
	return isOneOf(first, "IF", "CASE", "LOOP", "WHILE", "REPEAT", "FOR", "DECLARE") || l.accept(":") ||
		isOneOf(first, "BEGIN") && !l.accept("", ";", "WORK")
}

// findCertainReturn looks for a ROLLBACK TO that only ordinary statements precede in its block. No handler or condition
// skips it.
func (l lexer) findCertainReturn(opener string) (name string, ok bool) {
	if !isOneOf(opener, "BEGIN") || !l.accept("NOT") || !l.accept("ATOMIC") {
		return "", false
	}
	for first := l.next(); !isOneOf(first, "", "END") && !l.opensBlock(first); first = l.next() {
		if effect := l.classify(first); effect.Verb != other {
			return effect.Name, effect.Verb == RollbackTo
		}
		l.skipStatement(first)
	}
	return "", false
}

// skipBlock skips through the text's last END. That may include further statements, but never leaves a part of the
// block, whose statements may not run.
func (l *lexer) skipBlock() (verb Verb) {
	ahead, seen := *l, other
	for token := ahead.next(); token != ""; token = ahead.next() {
		switch {
		case isOneOf(token, "END"):
			*l, verb = ahead, seen
		case isOneOf(token, "ROLLBACK", "CALL", "EXECUTE"):
			seen = HiddenReturn
		case isOneOf(token, "SAVEPOINT") && seen == other:
			seen = HiddenSavepoint
		}
	}
	return verb
}

// classify returns the effect of the statement that starts with first. It looks ahead on a copy of the lexer.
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
	case l.isMySQL && isOneOf(first, "CALL", "EXECUTE"):
		return Effect{Verb: HiddenReturn}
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
	if l.isMySQL || !isOneOf(first, "CREATE") {
		for token := l.nextMarked(); token != "" && token != ";"; {
			token = l.nextMarked()
		}
		return
	}
	for token, isInBody := l.next(), false; token != "" && (token != ";" || isInBody); token = l.next() {
		if token == ";" || isOneOf(token, "BEGIN") && l.accept("ATOMIC") {
			isInBody = !l.accept("END")
		}
	}
}

// impliesCommit reports whether the text starts with BEGIN or is one DDL statement. MariaDB and MySQL need an implicit
// commit for both.
func impliesCommit(text string) bool {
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

// IsLockFreeRead is IsRead for a query that also locks no rows. It uses MySQL's syntax only to rule a lock out,
// because the session's backslash mode and the server's version are unknown.
func IsLockFreeRead(text string, isMySQL bool) bool {
	return IsRead(text) && (!(lexer{rest: text}).locksRows() || isMySQL && isLockFreeInMySQL(text))
}

// isLockFreeInMySQL returns false if a string swallows the added semicolon, which suggests NO_BACKSLASH_ESCAPES.
func isLockFreeInMySQL(text string) bool {
	l := lexer{rest: text + "\n;", isMySQL: true}
	return !l.locksRows() && l.mentions(";")
}

func (l lexer) locksRows() bool {
	for previous, token := ";", l.next(); token != ""; previous, token = token, l.next() {
		if isOneOf(token, "FOR") && l.accept("UPDATE", "SHARE", "NO", "KEY") ||
			isOneOf(token, "LOCK") && (previous == ";" || l.accept("IN")) ||
			token == "(" && strings.Contains(strings.ToLower(previous), "advisory_xact_lock") {
			return true
		}
	}
	return false
}

func (l lexer) isRead() bool {
	hasWith := l.accept("WITH")
	if !hasWith && !l.accept("SELECT", "SHOW") {
		return false
	}
	for before, previous, token := "", "select", l.next(); token != ""; before, previous, token = previous, token, l.next() {
		if previous == ";" || isOneOf(token, "INTO") || hasWith && isOneOf(token, "UPDATE", "DELETE") ||
			token == "(" && (before == "." || !Harmless[strings.ToLower(previous)]) {
			return false
		}
	}
	return true
}

func isOnly(text string, isMySQL bool, verbs ...string) bool {
	l := lexer{rest: text, isMySQL: isMySQL}
	first := l.next()
	l.skipStatement(first)
	return isOneOf(first, verbs...) && l.next() == ""
}

func (l lexer) mentions(words ...string) bool {
	for l.rest != "" {
		if isOneOf(l.next(), words...) {
			return true
		}
	}
	return false
}

// mentionsFunction is a quicker mentions, for names that have an underscore.
func (l lexer) mentionsFunction(names ...string) bool {
	for l.rest != "" {
		if isOneOf(l.nextMarked(), names...) {
			return true
		}
	}
	return false
}

// IsSavepointControl reports whether the text is exactly one SAVEPOINT, RELEASE or ROLLBACK TO.
func IsSavepointControl(text string, isMySQL bool) bool {
	if !isOnly(text, isMySQL, "SAVEPOINT", "RELEASE", "ROLLBACK") {
		return false
	}
	return Scan(text, isMySQL)[0].Verb != End
}

// listSavepoints returns the name after each SAVEPOINT, also in a compound statement.
func listSavepoints(text string) (names []string) {
	for l := (lexer{rest: text, isMySQL: true}); l.rest != ""; {
		if isOneOf(l.next(), "SAVEPOINT") {
			names = append(names, l.readName())
		}
	}
	return names
}

// rowUse is what a call may do to a connection's rows.
type rowUse struct {
	isWork      bool // it is more than a read without locks
	writes      bool
	changes     bool // it may change or lock rows that exist, which SQL that cannot be read may too
	locks       bool // it asks for row locks
	skipsLocked bool // it would not wait for them
	showsRows   bool
}

func readRowUse(texts []string, isMySQL bool) (use rowUse) {
	for _, text := range texts {
		l := lexer{rest: text, isMySQL: isMySQL}
		writes := !l.isRead()
		onlyAdds := isOnly(text, isMySQL, "INSERT", "COPY", "SET", "NOTIFY") && !l.mentions("UPDATE")
		use.writes, use.changes = use.writes || writes, use.changes || writes && !onlyAdds
		use.locks, use.skipsLocked = use.locks || l.locksRows(), use.skipsLocked || l.mentions("NOWAIT", "LOCKED")
		use.showsRows = use.showsRows || l.mentions("RETURNING") || l.accept("SELECT", "WITH", "CALL", "FETCH", "EXECUTE", "(")
	}
	use.isWork = use.writes || use.locks
	return use
}

// IsVersionQuery reports whether the text is the query that ORMs send at their start.
func IsVersionQuery(text string) bool { return strings.EqualFold(text, "SELECT version()") }

// mayWrite reports whether the text may do more than read, control the transaction and change the session, on any
// database.
func mayWrite(text string) bool {
	return lexer{rest: text}.mayWrite() || lexer{rest: text, isMySQL: true}.mayWrite()
}

// mayWrite takes an empty text for SQL that cannot be read.
func (l lexer) mayWrite() bool {
	if l.rest == "" {
		return true
	}
	for first := l.next(); first != ""; first = l.next() {
		if first == ";" || l.skipSetStatement(first) {
			continue
		}
		if !l.isPassive(first) {
			return true
		}
		l.skipStatement(first)
	}
	return false
}

func (l lexer) isPassive(first string) bool {
	ahead := l
	second, third := strings.ToLower(ahead.next()), ahead.next()
	switch {
	case isOneOf(first, "SET", "RESET", "START", "COMMIT", "ROLLBACK") && LastingObjects[second] && third != ".":
		return false
	case isOneOf(first, "BEGIN"):
		return isOneOf(second, "", ";", "WORK", "TRANSACTION", "ISOLATION", "READ", "DEFERRABLE") || isOneOf(third, "DEFERRABLE")
	case isOneOf(first, "DO") && (isOneOf(second, "LANGUAGE", "U") || strings.ContainsAny(second, "'$")): // PostgreSQL's block
		return false
	case isOneOf(first, "SELECT", "WITH", "SHOW", "SET", "DO"):
		return l.callsOnlyForSession(isOneOf(first, "WITH"))
	}
	return PassiveVerbs[strings.ToLower(first)] && second != ":" || isOneOf(first, "DROP") && second == "temporary"
}

// callsOnlyForSession reports whether the rest of a statement only reads and calls the functions for a session.
func (l lexer) callsOnlyForSession(hasWith bool) bool {
	mayOpen := true
	for before, previous, token := "", "", l.next(); !isOneOf(token, "", ";"); before, previous, token = previous, token, l.next() {
		if isOneOf(token, "INTO") || hasWith && isOneOf(token, "UPDATE", "DELETE") || token == "(" && !mayOpen {
			return false
		}
		word := strings.ToLower(token)
		mayOpen = (previous != "." || isOneOf(before, "pg_catalog")) && (Harmless[word] || SessionCalls[word])
	}
	return true
}

// mayEndPlainTx reports whether the text may commit or end a driver's own transaction, on any database.
func mayEndPlainTx(text string) bool {
	s := Statement{Effects: append(Scan(text, false), Scan(text, true)...)}
	return s.Has(End) || s.Has(HiddenReturn) || impliesCommit(text)
}

// touchesSession reports whether the text may change the session beyond the transaction's end, or undo such a change.
func touchesSession(text string, isMySQL bool) bool {
	for l := (lexer{rest: text, isMySQL: isMySQL}); l.rest != ""; {
		start := l
		switch first := l.next(); {
		case first == ";":
			continue
		case isOneOf(first, "SELECT") && !start.isRead(), isMySQL && l.opensBlock(first),
			isOneOf(first, "SET") && (isMySQL || !l.accept("LOCAL", "TRANSACTION", "CONSTRAINTS")),
			isOneOf(first, "RESET", "USE", "CREATE", "DROP", "DISCARD", "PREPARE", "DEALLOCATE", "LOCK", "UNLOCK",
				"DECLARE", "CLOSE", "HANDLER", "UNLISTEN", "DO", "CALL", "EXECUTE"):
			return true
		}
		l.skipStatement("")
	}
	return (lexer{rest: text, isMySQL: isMySQL}).mentionsFunction("GET_LOCK", "pg_advisory_lock", "pg_try_advisory_lock")
}

// notifies reports whether the text has PostgreSQL send or await a notification.
func notifies(text string) bool {
	for l := (lexer{rest: text}); l.rest != ""; l.skipStatement("") {
		if l.accept("NOTIFY", "LISTEN") {
			return true
		}
	}
	return lexer{rest: text}.mentionsFunction("pg_notify")
}
