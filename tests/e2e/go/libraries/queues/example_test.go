package queues

import (
	"bufio"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"assent/libraries/internal/stage"
)

var examplePath = os.Getenv("ASSENT_ROOT") + "/examples/go/shop/main.go"

type shop struct {
	*exec.Cmd
	address string
}

func startShop(t *testing.T, program string, environment ...string) shop {
	_, source := stage.Source("bank_a")
	command := exec.CommandContext(t.Context(), program)
	command.Env = append(append(os.Environ(), environment...),
		"DATABASE_URL="+source, "REDIS_URL=redis://"+redisAddress, "LISTEN=127.0.0.1:0")
	command.Stderr = os.Stderr
	output := bufio.NewReader(must(command.StdoutPipe()))
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	return shop{command, strings.TrimSpace(strings.TrimPrefix(must(output.ReadString('\n')), "listening on "))}
}

// order returns the answer's status, or 0 if there is none.
func (s shop) order(item string) int {
	response, err := http.PostForm("http://"+s.address+"/orders", url.Values{"item": {item}})
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

func TestExampleKilledInMidCommit(t *testing.T) {
	program := t.TempDir() + "/shop"
	runGo("build", "-race", "-o", program, examplePath)
	for point, survivors := range map[string]int{"client.all_prepared": 0, "client.decided": 1} {
		t.Run(point, func(t *testing.T) {
			s := newScene(t)
			t.Cleanup(func() { must(s.pool.Exec("DROP TABLE orders")) })
			victim := startShop(t, program, "ASSENT_CRASH="+point+"=kill")
			if status := victim.order("teapot"); status != 0 {
				t.Fatalf("got the status %d from a shop that should have died", status)
			}
			s.says(victim.Wait(), "killed")
			stage.Until(t, "the agents have finished both branches", func() bool {
				return s.ask("SELECT count(*) FROM pg_prepared_xacts") == 0 &&
					must(s.rdb.HLen(t.Context(), "assent:jobs:prepared").Result()) == 0
			})
			if rows, tasks := s.ask("SELECT count(*) FROM orders"), s.list(); rows != survivors || len(tasks) != survivors {
				t.Fatalf("got %d orders and the tasks %q, want %d of each", rows, tasks, survivors)
			}

			successor := startShop(t, program)
			if status := successor.order("cup"); status != http.StatusCreated {
				t.Fatalf("got the status %d", status)
			}
			stage.Until(t, "each order has its receipt", func() bool {
				return s.ask("SELECT count(*) FROM orders WHERE has_receipt") == survivors+1 &&
					must(s.inspector.GetQueueInfo("default")).Size == 0
			})
			s.is(successor.Process.Signal(syscall.SIGTERM), nil)
			s.is(successor.Wait(), nil)
			if runs := must(s.inspector.GetQueueInfo("default")).ProcessedTotal; runs != survivors+1 {
				t.Errorf("%d tasks have run, want %d", runs, survivors+1)
			}
		})
	}
}

func TestManualShowsTheExample(t *testing.T) {
	read := func(path string) string { return string(must(os.ReadFile(path))) }
	squeeze := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	for _, block := range stage.ReadGuideBlocks(t, "Queues") {
		if !strings.Contains(squeeze(read(examplePath)), squeeze(block)) {
			t.Errorf("the example lacks this code of docs/guide/go.md:\n%s", block)
		}
	}
}
