package rules

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

func TestSharedLocksAndWrites(t *testing.T) {
	for name, rule := range map[string]func(lexer) bool{"locks": lexer.locksRows, "writes": lexer.mayWrite} {
		table, err := os.ReadFile(os.Getenv("ASSENT_ROOT") + "/tests/e2e/drivers/" + name + ".tsv")
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range strings.Split(string(table), "\n") {
			for _, kind := range []string{"postgresql", "mariadb"} {
				columns := strings.Split(line, "\t")
				if columns[0] != kind && columns[0] != "both" {
					continue
				}
				text, err := strconv.Unquote(columns[2])
				want := columns[1] == name
				if err != nil || rule(lexer{rest: text, isMySQL: kind == "mariadb"}) != want || name == "writes" && mayWrite(text) != want {
					t.Errorf("%s on %s: %s", name, kind, line)
				}
			}
		}
	}
}

// Each step is a resource's letter and its statement. The resource r is remote.
func TestChooseLast(t *testing.T) {
	const write, read, lock = "UPDATE t SET n = 1", "SELECT n FROM t", "SELECT n FROM t FOR UPDATE"
	for _, c := range []struct {
		want  string
		steps []string
	}{
		{"", []string{"a" + write, "b" + write}},
		{"", []string{"a" + read, "b" + read, "a" + write, "bSELECT 1", "b" + write}},
		{"", []string{"a" + write, "a" + read, "b" + write}},
		{"", []string{"a" + lock, "a" + write, "b" + read}},
		{"", []string{"a" + lock, "b" + write, "c" + write}},
		{"", []string{"a" + lock, "a" + write, "rRPUSH"}},
		{"", []string{"a" + write, "bSELECT version()", "bSELECT format_type(oid, 0) FROM pg_catalog.pg_type", "b" + write}},
		{"a", []string{"a" + write, "b" + read, "b" + write}},
		{"a", []string{"a/* why */ WITH w AS (DELETE FROM t) SELECT 1", "bSELECT counter()", "b" + write}},
		{"a", []string{"aSET LOCAL x.y = 1; " + write, "bWITH w AS (" + read + ") TABLE w", "b" + write}},
		{"a", []string{"a" + write, "b" + lock, "b" + write, "rRPUSH"}},
		{"a", []string{"a" + lock, "a" + write, "r@credit"}},
		{"b", []string{"a" + read, "b" + lock, "a" + lock, "a" + write, "b" + write}},
		{"r", []string{"r" + lock, "a" + write, "r" + write}},
		{"ab", []string{"a" + write, "b" + lock, "b" + write, "c" + write}},
		// s is a call, and r without a text an export.
		{"", []string{"a" + write, "s"}},
		{"", []string{"a" + lock, "s"}},
		{"a", []string{"a" + lock, "a" + write, "s"}},
		{"a", []string{"r", "a" + lock, "a" + write}},
		{"a", []string{"a" + lock, "a" + write, "b" + lock, "b" + write, "s"}},
	} {
		var g Gate
		for _, step := range c.steps {
			if resource, text := step[:1], step[1:]; resource == "r" {
				g.NoteRemote(resource, text, WroteUnknown)
			} else if resource == "s" {
				g.NoteCall("stock")
			} else if _, err := g.CheckStatement(&Statement{Resource: resource, Texts: []string{text}}); err != nil {
				t.Fatal(err)
			}
		}
		if got := strings.Join(g.ChooseLast(false), ""); got != c.want {
			t.Errorf("%q: got %q, want %q", c.steps, got, c.want)
		}
		if g.NoteCommitLast(); g.ChooseLast(false) != nil {
			t.Errorf("%q: the program's choice does not win", c.steps)
		}
	}
}

func TestScanOfCompoundStatements(t *testing.T) {
	for text, want := range map[string][]Verb{
		"BEGIN NOT ATOMIC DO 1; COMMIT; END":                            nil,
		"BEGIN NOT ATOMIC DO 1; ROLLBACK; END":                          {HiddenReturn},
		"again: LOOP DO 1; SAVEPOINT s; LEAVE again; END LOOP again":    {HiddenSavepoint},
		"WHILE 1 DO IF 1 THEN DO 1; END IF; ROLLBACK TO s; END WHILE":   {HiddenReturn},
		"SAVEPOINT s; IF 1 THEN CALL p(); END IF; RELEASE SAVEPOINT s":  {Savepoint, HiddenReturn, Release},
		"CASE 1 WHEN 1 THEN SELECT 'ROLLBACK'; END CASE; COMMIT":        {End},
		"SET STATEMENT max_statement_time = 1 FOR EXECUTE p":            {HiddenReturn},
		"SET STATEMENT max_statement_time = 1 FOR ROLLBACK TO s; BEGIN": {RollbackTo, Begin},
	} {
		var got []Verb
		for _, effect := range Scan(text, true) {
			got = append(got, effect.Verb)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}

// send reports a statement that succeeds on the connection "a".
func send(t *testing.T, g *Gate, owner *Nested, text string) {
	s := &Statement{Resource: "a", Texts: []string{text}, Effects: Scan(text, false), Owner: owner, IsOwn: true,
		Goroutine: func() int64 { return 1 }}
	wait := g.FindWait(s, nil)
	if _, err := g.CheckStatement(s); err != nil || wait != nil || g.NoteResult(s, nil, false) != nil {
		t.Fatalf("%s is refused", text)
	}
}

func TestRemoteTexts(t *testing.T) {
	for _, c := range []struct {
		texts      []string
		wrote      Wrote
		isStranded bool
	}{
		{[]string{"SELECT count(*) FROM t"}, WroteUnknown, false},
		{[]string{"SELECT price(1)"}, WroteUnknown, true},
		{[]string{"SELECT price(1)"}, WroteNothing, false},
		{[]string{"SELECT * FROM writing_view"}, WroteSomething, true},
		{[]string{"DELETE FROM t; SAVEPOINT r"}, WroteUnknown, true},
		{[]string{"SAVEPOINT r", "DELETE FROM t", "ROLLBACK TO r"}, WroteUnknown, false},
		{[]string{"SAVEPOINT r", "BEGIN NOT ATOMIC DELETE FROM t; SAVEPOINT r; END", "ROLLBACK TO r"}, WroteUnknown, true},
	} {
		var g Gate
		send(t, &g, nil, "SAVEPOINT s")
		for _, text := range c.texts {
			g.NoteRemote("r", text, c.wrote)
		}
		if send(t, &g, nil, "ROLLBACK TO s"); (g.of("r").strandedBy != "") != c.isStranded {
			t.Errorf("%q with the report %d: want stranded = %v", c.texts, c.wrote, c.isStranded)
		}
	}
}

// TestUnreleasedSavepoints is also the workload of a test that counts the executed statements.
func TestUnreleasedSavepoints(t *testing.T) {
	rounds, _ := strconv.Atoi(os.Getenv("SAVEPOINT_ROUNDS"))
	var g Gate
	n, begin := g.PlanNested("a", false)
	send(t, &g, n, begin)
	send(t, &g, n, "SAVEPOINT first")
	for i := 0; i <= rounds; i++ {
		for _, name := range []string{"same", fmt.Sprintf("sp%05d", i)} {
			g.NoteRemote("r", "SAVEPOINT "+name, WroteUnknown)
			g.NoteRemote("r", "INCR", WroteUnknown)
			g.AddHook(func(context.Context) {}, true)
			send(t, &g, n, "SAVEPOINT "+name)
			send(t, &g, n, "UPDATE t")
			send(t, &g, n, "ROLLBACK TO "+name)
		}
		send(t, &g, n, "RELEASE unknown")
	}
	if len(g.Hooks()) != 2*(rounds+1) || g.of("r").strandedBy != "" {
		t.Errorf("the returns have undone too much")
	}
	for i := 0; i <= rounds; i++ {
		send(t, &g, n, "ROLLBACK TO first")
	}
	if len(g.Hooks()) != 0 || g.of("r").strandedBy != "a" {
		t.Errorf("the return has undone too little")
	}
}
