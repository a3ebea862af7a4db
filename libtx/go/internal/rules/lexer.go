package rules

import "strings"

// A lexer splits SQL as a server with default settings does. PostgreSQL manual, "Lexical Structure"; MariaDB manual,
// "Comment Syntax" and "String Literals".
type lexer struct {
	rest       string
	isMySQL    bool
	hasEscapes bool // PostgreSQL with standard_conforming_strings = off
}

func isDigit(c byte) bool  { return '0' <= c && c <= '9' }
func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_' || c >= 0x80 }

// next returns a word, a quoted text with its quotes, or one other character. It returns "" at the end.
func (l *lexer) next() string {
	for l.rest != "" {
		if n := l.measureSpace(); n > 0 {
			l.rest = l.rest[n:]
			continue
		}
		token := l.rest[:l.measureToken()]
		l.rest = l.rest[len(token):]
		return token
	}
	return ""
}

// nextMarked is next, but may first skip tokens that have no semicolon and no underscore. That is far quicker in a bulk
// statement. It stops at whatever may begin a quotation or a comment, or end a comment.
func (l *lexer) nextMarked() string {
	n := strings.IndexAny(l.rest, ";_'\"`$#-/*")
	if n < 0 {
		n = len(l.rest)
	}
	for n > 0 && (isLetter(l.rest[n-1]) || isDigit(l.rest[n-1])) {
		n--
	}
	l.rest = l.rest[n:]
	return l.next()
}

// accept consumes the next token if it is one of the words.
func (l *lexer) accept(words ...string) bool {
	ahead := *l
	if !isOneOf(ahead.next(), words...) {
		return false
	}
	*l = ahead
	return true
}

func isOneOf(token string, words ...string) bool {
	for _, word := range words {
		if strings.EqualFold(token, word) {
			return true
		}
	}
	return false
}

// measureSpace returns the length of a leading space or comment, or 0.
func (l *lexer) measureSpace() int {
	s := l.rest
	switch {
	case s[0] <= ' ':
		return 1
	case l.isMySQL:
		return measureMySQLComment(s)
	case strings.HasPrefix(s, "--"):
		return measureThrough(s[:measureThrough(s, 0, "\n")], 0, "\r")
	case strings.HasPrefix(s, "/*"):
		return measureNestedComment(s)
	}
	return 0
}

func measureMySQLComment(s string) int {
	switch {
	case s[0] == '#', strings.HasPrefix(s, "--") && (len(s) == 2 || s[2] <= ' '):
		return measureThrough(s, 0, "\n")
	case strings.HasPrefix(s, "/*!"), strings.HasPrefix(s, "/*M!"): // The server executes its contents.
		return len(s) - len(strings.TrimLeft(s[measureThrough(s, 0, "!"):], "0123456789"))
	case strings.HasPrefix(s, "*/") && !strings.HasPrefix(s, "*/*"):
		return 2
	case strings.HasPrefix(s, "/*"):
		return measureThrough(s, 2, "*/")
	}
	return 0
}

func measureNestedComment(s string) int {
	for i, depth := 2, 1; i+1 < len(s); i++ {
		switch s[i : i+2] {
		case "/*":
			i, depth = i+1, depth+1
		case "*/":
			if i, depth = i+1, depth-1; depth == 0 {
				return i + 1
			}
		}
	}
	return len(s)
}

// measureThrough returns the position after the first `end` that follows start, or the length of s.
func measureThrough(s string, start int, end string) int {
	if i := strings.Index(s[start:], end); i >= 0 {
		return start + i + len(end)
	}
	return len(s)
}

func (l *lexer) measureToken() int {
	s := l.rest
	switch c := s[0]; {
	case c == '\'', c == '"':
		return measureQuoted(s, l.isMySQL || l.hasEscapes && c == '\'')
	case c == '`' && l.isMySQL:
		return measureQuoted(s, false)
	case c|0x20 == 'e' && strings.HasPrefix(s[1:], "'"):
		return l.measureEscapeString()
	case c == '$' && !l.isMySQL:
		n := measureWord(s, false)
		if strings.HasPrefix(s[n:], "$") && !isDigit(s[1]) {
			return measureThrough(s, n+1, s[:n+1])
		}
		return n
	case isLetter(c), isDigit(c), c == '$':
		return measureWord(s, true)
	}
	return 1
}

// measureEscapeString includes the parts that continue E'…' on further lines, because they have escapes too.
func (l lexer) measureEscapeString() (n int) {
	length := len(l.rest)
	for l.rest = l.rest[1:]; strings.HasPrefix(l.rest, "'"); {
		l.rest = l.rest[measureQuoted(l.rest, true):]
		for n = length - len(l.rest); l.rest != "" && l.measureSpace() > 0; {
			l.rest = l.rest[l.measureSpace():]
		}
	}
	return n
}

func measureWord(s string, allowsDollar bool) int {
	n := 1
	for n < len(s) && (isLetter(s[n]) || isDigit(s[n]) || allowsDollar && s[n] == '$') {
		n++
	}
	return n
}

// measureQuoted jumps from quote to quote, because the values of a bulk statement can have megabytes.
func measureQuoted(s string, hasEscapes bool) int {
	for n := 1; ; n++ {
		length := strings.IndexByte(s[n:], s[0])
		if length < 0 {
			return len(s)
		}
		n += length
		if hasEscapes && (n-len(strings.TrimRight(s[:n], `\`)))%2 == 1 {
			continue
		}
		if n++; n == len(s) || s[n] != s[0] {
			return n
		}
	}
}
