// Bench is Go's worker. paths/worker.py describes its orders and answers.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"assent"
)

var servedDriver = flag.String("serve", "", "runs as the service, with this driver and the resource that follows")

type answer struct {
	Seconds   float64     `json:"seconds"`
	Latencies [][]float64 `json:"latencies"`
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func run(transaction func(account int), clients, accounts, count int, seconds float64) answer {
	start, latencies := time.Now(), make([][]float64, clients)
	var running sync.WaitGroup
	for i := range latencies {
		running.Go(func() {
			for began := time.Now(); began.Sub(start).Seconds() < seconds || len(latencies[i]) < count; began = time.Now() {
				transaction(i%accounts + 1)
				latencies[i] = append(latencies[i], time.Since(began).Seconds())
			}
		})
	}
	running.Wait()
	return answer{time.Since(start).Seconds(), latencies}
}

// choose returns the function that makes one transaction.
func choose(client *assent.Client, j *journal, b banks, workload, variant string) func(account int) {
	if strings.HasSuffix(workload, ".script") {
		return b.replay(client, workload, variant)
	}
	switch workload + " " + variant {
	case "write assent", "write selects":
		return func(account int) { b[0].throughAssent(client, b[0].debit, account) }
	case "write plain":
		return func(account int) { b[0].pool.transact(false, b[0].debit, account) }
	case "read assent", "read selects":
		return func(account int) { b[0].throughAssent(client, b[0].read, account) }
	case "read plain":
		return func(account int) { b[0].pool.transact(false, b[0].read, account) }
	case "read_only assent":
		return func(account int) { b[0].throughAssent(client, b[0].read, account, assent.ReadOnly()) }
	case "read_only plain":
		return func(account int) { b[0].pool.transact(true, b[0].read, account) }
	case "read_write assent", "read_write selects":
		return func(account int) { b[0].throughAssent(client, b[0].readAndDebit, account) }
	case "read_write plain":
		return func(account int) { b[0].pool.transact(false, b[0].readAndDebit, account) }
	case "beside_read assent":
		return func(account int) { b.writeBesideRead(client, account) }
	case "beside_read plain":
		return func(account int) {
			b[0].pool.transact(false, b[0].debit, account)
			b[1].pool.transact(false, b[1].read, account)
		}
	case "outside wrapped":
		return func(account int) { b[0].read(sqlConn{ctx, b[0].handle}, account) }
	case "outside plain":
		return func(account int) { b[0].read(sqlConn{ctx, b[0].db}, account) }
	case "transfer assent":
		return func(account int) { b.throughAssent(client, account) }
	case "transfer wrapped":
		return func(account int) { b.throughHandles(client, account) }
	case "transfer in_turn":
		return func(account int) { b.byHand(j, inTurn, account) }
	case "transfer in_parallel":
		return func(account int) { b.byHand(j, inParallel, account) }
	case "call assent":
		s := openService(b[1])
		return func(account int) { s.orderAtomically(client, b[0], account) }
	case "call plain":
		s := openService(b[1])
		return func(account int) { s.orderPlainly(b[0], account) }
	}
	if transaction := b[0].chooseCheckouts(client, workload, variant); transaction != nil {
		return transaction
	}
	panic("there is no variant " + variant + " of " + workload)
}

func describeVersions() string {
	text := "Go " + strings.TrimPrefix(runtime.Version(), "go")
	info, _ := debug.ReadBuildInfo()
	for _, module := range info.Deps {
		if module.Path == "github.com/jackc/pgx/v5" {
			text += ", pgx " + module.Version[1:]
		}
	}
	return text
}

func obeyOrders(client *assent.Client) {
	defer stopServices()
	j, answers := newJournal(), json.NewEncoder(os.Stdout)
	check(answers.Encode(describeVersions()))
	for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
		words := strings.Fields(orders.Text())
		var b banks
		for _, resource := range words[7:] {
			b = append(b, openBank(words[0], resource))
		}
		var clients, accounts, count int
		must(fmt.Sscan(strings.Join(words[3:6], " "), &clients, &accounts, &count))
		transaction := choose(client, j, b, words[1], words[2])
		check(answers.Encode(run(transaction, clients, accounts, count, must(strconv.ParseFloat(words[6], 64)))))
	}
}

func main() {
	log.SetFlags(0)
	flag.Parse()
	client := must(assent.NewClient(assent.Options{}))
	defer client.Close()
	if *servedDriver != "" {
		serve(client, openBank(*servedDriver, flag.Arg(0)))
	} else {
		obeyOrders(client)
	}
}
