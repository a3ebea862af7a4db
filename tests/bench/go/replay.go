package main

// This file replays the scripts that paths/worker.py describes.

import (
	"fmt"
	"os"
	"strings"

	"assent"
)

type statement struct {
	index int // of its resource
	text  string
}

var scripts [maxClients + 1]map[string][][]statement // by client and workload

func readScript(workload string, number int) [][]statement {
	if scripts[number] == nil {
		scripts[number] = map[string][][]statement{}
	}
	script := scripts[number][workload]
	if script != nil {
		return script
	}
	file := must(os.ReadFile(fmt.Sprintf("%s/%s.%d", os.Getenv("BENCH_FOLDER"), workload, number)))
	for line := range strings.Lines(string(file)) {
		var statements []statement
		for field := range strings.SplitSeq(strings.TrimSuffix(line, "\n"), "\t") {
			statements = append(statements, statement{int(field[0] - '0'), field[2:]})
		}
		script = append(script, statements)
	}
	scripts[number][workload] = script
	return script
}

func execute(statements []statement, begin func(index int) conn) {
	var conns [2]conn
	for _, s := range statements {
		if conns[s.index] == nil {
			conns[s.index] = begin(s.index)
		}
		if strings.HasPrefix(s.text, "SELECT") {
			conns[s.index].readRows(s.text)
		} else {
			conns[s.index].exec(s.text)
		}
	}
}

func (b banks) executePlainly(statements []statement) {
	var ends []func()
	execute(statements, func(index int) conn {
		c, release := b[index].pool.acquire()
		c.exec("BEGIN")
		ends = append(ends, func() { c.exec("COMMIT") }, release)
		return c
	})
	for _, end := range ends {
		end()
	}
}

// replay returns the function that makes a client's next transaction in one run.
func (b banks) replay(client *assent.Client, workload, variant string) func(number int) {
	var counts [maxClients + 1]int
	return func(number int) {
		statements := readScript(workload, number)[counts[number]]
		counts[number]++
		if variant == "plain" {
			b.executePlainly(statements)
			return
		}
		check(client.Transact(ctx, func(t *assent.Tx) error {
			if variant == "agents" {
				for _, s := range statements {
					must(t.Exec(ctx, b[s.index].resource, s.text))
				}
			} else {
				execute(statements, func(index int) conn { return b[index].pool.enlist(t, b[index].resource) })
			}
			return nil
		}))
	}
}
