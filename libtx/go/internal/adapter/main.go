// Adapter runs the commands of tests/e2e/drivers/README.md with the driver that its argument names. The second
// argument "testing" selects the client of assenttest.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"assent"
	"assent/assenttest"
	"assent/internal/seam"
)

type execute func(statement string) error

type pool interface {
	enlist(ctx context.Context, t *assent.Tx, resource string) (execute, error)
	close()
}

// drivers has a function for each name. It returns a pool that is connected already.
var drivers = map[string]func(port string) (pool, error){}

var (
	ctx         = context.Background()
	input       = bufio.NewScanner(os.Stdin)
	errRollback = errors.New("the scenario rolls back")
)

func read() (command string, words []string) {
	if !input.Scan() {
		os.Exit(1)
	}
	words = strings.Fields(input.Text())
	return words[0], words[1:]
}

func answer(text string, err error) {
	var code assent.Code
	if err != nil {
		code, text = assent.ErrStatement, err.Error()
	}
	var e *assent.Error
	if errors.As(err, &e) {
		code = e.Code
	}
	fmt.Printf("%d %.200s\n", int(code), strings.Join(strings.Fields(text), " "))
}

func number(word string) int {
	n, err := strconv.Atoi(word)
	if err != nil {
		panic(err)
	}
	return n
}

// The public interface has no gap between two requests, so strayLink adds one.
type strayLink struct {
	seam.Link
	resource string
}

var stray struct {
	execute             execute // the program's own connection
	resource, statement string
	countdown           int
	isArmed             bool
}

func (l strayLink) Run(ctx context.Context, text string, isScript bool) seam.Reply {
	if stray.isArmed && l.resource == stray.resource {
		if stray.countdown--; stray.countdown == 0 {
			l.executeStray(ctx)
		}
	}
	return l.Link.Run(ctx, text, isScript)
}

// executeStray uses the program's connection on PostgreSQL, because libtx relies on its refusal. Otherwise it goes past that.
func (l strayLink) executeStray(ctx context.Context) {
	if strings.HasPrefix(os.Args[1], "mysql") {
		l.Link.Run(ctx, stray.statement, true)
	} else if err := stray.execute(stray.statement); !errors.Is(err, assent.ErrInvalid) {
		panic(fmt.Sprint("a statement during the commit has the result ", err))
	}
}

// serveTransaction answers `begin`, and all later commands except the one that ends the transaction.
func serveTransaction(ctx context.Context, pools map[string]pool, resources []string) error {
	t := assent.FromContext(ctx)
	branches := map[string]execute{}
	for command, words := "enlist", resources; ; command, words = read() {
		var text string
		var err error
		switch command {
		case "enlist":
			for i := 0; i < len(words) && err == nil; i++ {
				branches[words[i]], err = pools[words[i]].enlist(ctx, t, words[i])
			}
		case "sql":
			if err = branches[words[0]](strings.Join(words[1:], " ")); err != nil && !errors.Is(err, assent.ErrDeadlock) {
				err = errors.New(err.Error())
			}
		case "last":
			err = t.CommitLast(words[0])
		case "id":
			text = t.ID()
		case "stray":
			stray.resource, stray.countdown, stray.statement = words[0], number(words[1]), strings.Join(words[2:], " ")
			stray.execute, stray.isArmed = branches[words[0]], true
		case "commit":
			return nil
		case "rollback":
			return errRollback
		default:
			panic("unexpected in a transaction: " + command)
		}
		answer(text, err)
	}
}

// isPlainRollback includes the error with which Do reports that a retry can succeed.
func isPlainRollback(err error) bool {
	var e *assent.Error
	return errors.Is(err, errRollback) && (!errors.As(err, &e) || e.Code == assent.ErrRolledBack)
}

// endlessTest lasts as long as the process.
type endlessTest struct{ testing.TB }

func (endlessTest) Helper()        {}
func (endlessTest) Cleanup(func()) {}

func openClient(sessionTimeout, connectTimeout time.Duration) (*assent.Client, error) {
	if os.Args[len(os.Args)-1] == "testing" {
		return assenttest.New(endlessTest{}).Client, nil
	}
	return assent.NewClient(assent.Options{SessionTimeout: sessionTimeout, ConnectTimeout: connectTimeout})
}

func main() {
	seam.Intercept = func(resource string, link seam.Link) seam.Link { return strayLink{link, resource} }
	var client *assent.Client
	var options []assent.TxOption
	pools := map[string]pool{}
	for {
		var text string
		var err error
		switch command, words := read(); command {
		case "open":
			client, err = openClient(time.Duration(number(words[0]))*time.Millisecond, time.Duration(number(words[1]))*time.Millisecond)
		case "connect":
			if old := pools[words[0]]; old != nil {
				old.close()
			}
			pools[words[0]], err = drivers[os.Args[1]](words[1])
		case "plan":
			options = append(options, assent.NoWait())
		case "begin":
			err = client.Do(ctx, func(ctx context.Context) error { return serveTransaction(ctx, pools, words) }, options...)
			if options = nil; isPlainRollback(err) {
				err = nil
			}
		case "strayed":
			if text, stray.isArmed = "no", false; stray.countdown <= 0 {
				text = "yes"
			}
		case "close":
			for resource, p := range pools {
				p.close()
				delete(pools, resource)
			}
			client.Close()
		case "quit":
			return
		default:
			panic("unexpected outside of a transaction: " + command)
		}
		answer(text, err)
	}
}
