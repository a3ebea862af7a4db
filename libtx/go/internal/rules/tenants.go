package rules

import "strings"

// This file keeps the statements of one sql.Tx or sql.Conn from running under another's choice of a tenant: the schema,
// or PostgreSQL's role and parameters with a dot. Each takes the session for its own, but inside a transaction they share
// one. If their choices overlap, PostgreSQL reports the values, because the text shows no argument and no rollback.

const schemaSetting = "search_path" // also stands for the database of MariaDB and MySQL

// A Session is an sql.Tx or sql.Conn inside a transaction. Its zero value is ready.
type Session struct{ choices choices }

// choices has the latest choice for each setting.
type choices map[string]*choice

type choice struct {
	value     string
	isPending bool    // the server must report the value before other code replaces it
	scope     *Nested // the sql.Tx with which the program expects it to end, or nil
}

func (c *choice) isLive() bool { return c != nil && (c.scope == nil || !c.scope.isOver) }

func (c *choices) put(name string, latest *choice) {
	if *c == nil {
		*c = choices{}
	}
	(*c)[name] = latest
}

// readUse returns the database of the text's last USE, or "".
func readUse(text string) (database string) {
	for l := (lexer{rest: text, isMySQL: true}); l.rest != ""; {
		if first := l.next(); isOneOf(first, "USE") {
			database = strings.ToLower(strings.Trim(l.next(), "'\"`"))
		} else if first != ";" {
			l.skipStatement(first)
		}
	}
	return database
}

func (s *Statement) readChoices(text string) {
	if s.IsMySQL {
		if database := readUse(text); database != "" {
			s.choices.put(schemaSetting, &choice{value: database})
		}
		return
	}
	for _, set := range readSettings(text) {
		if set.name == schemaSetting || set.name == "role" || strings.Contains(set.name, ".") {
			c := &choice{isPending: s.Session != nil}
			if set.isLocal {
				c.scope = s.Owner
			}
			s.choices.put(set.name, c)
		}
	}
}

// ChoosesSchema reports whether the statement has a USE, or sets search_path. Call it after CheckStatement.
func (s *Statement) ChoosesSchema() bool { return s.choices[schemaSetting] != nil }

// planChoices returns the settings whose values PostgreSQL must report before the statement.
func (b *branch) planChoices(s *Statement) (names []string, err error) {
	for _, text := range s.Texts {
		s.readChoices(text)
	}
	if b.choices == nil || s.isControl() || b.abortedBy != nil {
		return nil, nil
	}
	// Let a session renew its choices one by one.
	onlyChooses := s.choices != nil && len(s.Texts) == 1 && isOnly(s.Texts[0], s.IsMySQL, "SET", "RESET", "SELECT")
	for name, latest := range b.choices {
		var own *choice
		if s.Session != nil {
			own = s.Session.choices[name]
		}
		switch {
		case own == latest:
		case s.choices[name] != nil:
			if latest.isPending && latest.isLive() {
				names = append(names, name)
			}
		case !own.isLive() || own.isPending || onlyChooses:
		case s.IsMySQL:
			return nil, b.checkChoice(name, own.value, latest.value)
		default:
			names = append(names, name)
		}
	}
	return names, nil
}

// NoteChoice takes the answer to AskSetting for one of Plan.Choices. It returns an error if the statement must not be sent.
func (g *Gate) NoteChoice(s *Statement, name, value string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.of(s.Resource)
	if name == schemaSetting { // Use one spelling, because set_config keeps the program's.
		value = strings.NewReplacer(`"`, "", " ", "").Replace(strings.ToLower(value))
	}
	if s.choices[name] == nil {
		return g.stop(b.checkChoice(name, s.Session.choices[name].value, value))
	}
	b.choices[name].value, b.choices[name].isPending = value, false
	return nil
}

func (b *branch) checkChoice(name, own, now string) error {
	if own == now {
		return nil
	}
	if name == schemaSetting {
		name = "schema"
	} else if name != "role" { // Leave the values out, because a program may keep a secret in such a parameter.
		own, now = "that it needs", "another"
	}
	return rolledBack(b.name, "an sql.Tx or sql.Conn on "+b.name+" has chosen the "+name+" "+own+", but other code has "+
		"chosen "+now+" on the connection that they share; finish the work for one tenant before you begin the next")
}

// noteChoices records what a successful statement has chosen.
func (b *branch) noteChoices(s *Statement) {
	for name, c := range s.choices {
		if b.choices.put(name, c); s.Session != nil {
			s.Session.choices.put(name, c)
		}
	}
}
