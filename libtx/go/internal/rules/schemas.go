package rules

import "strings"

// This file keeps the statements of one sql.Tx or sql.Conn from running under another's choice of a tenant's schema.
// Each takes the session for its own, but inside a transaction they share one.

// A Session is an sql.Tx or sql.Conn inside a transaction. Its zero value is ready.
type Session struct{ schema string }

// A schemaChoice is the one in force on a connection. Its zero value means that there has been none.
type schemaChoice struct {
	schema string
	by     *Session // or nil
}

// computedSchema stands for the choice of set_config, whose value is usually a parameter. It conflicts with no other.
const computedSchema = "?"

// readSchema returns what the text's last USE, SET search_path or RESET search_path chooses, in one spelling, or "".
func readSchema(text string, isMySQL bool) (schema string) {
	if !isMySQL && strings.Contains(text, "'search_path'") && (lexer{rest: text}).mentions("set_config") {
		return computedSchema
	}
	for l := (lexer{rest: text, isMySQL: isMySQL}); l.rest != ""; {
		first := l.next()
		if first == ";" {
			continue
		}
		if !isMySQL && isOneOf(first, "SET") {
			l.accept("LOCAL", "SESSION")
		}
		if isMySQL && isOneOf(first, "USE") || !isMySQL && isOneOf(first, "SET", "RESET") && l.accept("search_path", "SCHEMA") {
			l.accept("TO", "=")
			schema = ""
			for token := l.next(); token != "" && token != ";"; token = l.next() {
				schema += strings.ToLower(strings.Trim(token, "'\"`"))
			}
			if schema == "" {
				schema = "default"
			}
		} else {
			l.skipStatement(first)
		}
	}
	return schema
}

// ChoosesSchema reports whether the statement has a USE, or sets search_path. Call it after CheckStatement.
func (s *Statement) ChoosesSchema() bool { return s.schema != "" }

// checkSchema returns an error if the statement may reach the tables of another tenant.
func (b *branch) checkSchema(s *Statement) error {
	for _, text := range s.Texts {
		if schema := readSchema(text, s.IsMySQL); schema != "" {
			s.schema = schema
		}
	}
	own, now := s.Session, b.schema
	if s.ChoosesSchema() || own == nil || own.schema == "" || now.by == own || now.schema == "" || now.schema == own.schema ||
		s.isControl() {
		return nil
	}
	return rolledBack(b.name, "an sql.Tx or sql.Conn on "+b.name+" has chosen the schema "+own.schema+", but other code has "+
		"chosen "+now.schema+" on the connection that they share; finish the work for one tenant before you begin the next")
}

// noteSchema records the schema that a successful statement has chosen.
func (b *branch) noteSchema(s *Statement) {
	if !s.ChoosesSchema() {
		return
	}
	if b.schema = (schemaChoice{s.schema, s.Session}); s.schema == computedSchema {
		b.schema = schemaChoice{}
	}
	if s.Session != nil {
		s.Session.schema = b.schema.schema
	}
}
