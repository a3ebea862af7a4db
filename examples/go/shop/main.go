// This shop takes orders over HTTP. Each order is a row in PostgreSQL and a task for asynq, which sends the receipt.
// Both exist or neither does, even if the process dies in the middle of the commit.
//
//	DATABASE_URL=postgres://… REDIS_URL=redis://… LISTEN=localhost:8080 go run .
//	curl -d item=teapot localhost:8080/orders
//
// Copy it into a module of your own, as docs/guide/go.md describes. It needs the resources bank_a and jobs, and an agent that
// allows asynq's scripts; see "Allow the scripts" in docs/guide/go.md.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hibiken/asynq"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"assent"
	"assent/assentasynq"
)

// An Order is a row of the table orders.
type Order struct {
	ID         int64
	Item       string
	HasReceipt bool
}

type shop struct {
	client *assent.Client
	db     *gorm.DB
	tasks  *asynq.Client
}

func (s shop) placeOrder(ctx context.Context, order *Order) error {
	return s.client.Do(ctx, func(ctx context.Context) error {
		if err := s.db.WithContext(ctx).Create(order).Error; err != nil {
			return err
		}
		_, err := s.tasks.EnqueueContext(ctx, asynq.NewTask("receipt", fmt.Append(nil, order.ID)))
		return err
	})
}

func (s shop) postOrder(w http.ResponseWriter, r *http.Request) {
	order := Order{Item: r.FormValue("item")}
	if order.Item == "" {
		http.Error(w, "name an item", http.StatusBadRequest)
		return
	}
	err := assent.Retry(r.Context(), func(ctx context.Context) error { return s.placeOrder(ctx, &order) })
	switch {
	case err == nil:
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintln(w, "order", order.ID)
	case errors.Is(err, assent.ErrInDoubt), errors.Is(err, assent.ErrHeuristic), errors.Is(err, assent.ErrHazard):
		log.Print(err)
		http.Error(w, "the order may be placed; wait for its receipt", http.StatusInternalServerError)
	default:
		log.Print(err)
		http.Error(w, "the order is not placed; try again", http.StatusServiceUnavailable)
	}
}

// sendReceipt is an ordinary handler of asynq. The row is always there before the task.
func (s shop) sendReceipt(ctx context.Context, task *asynq.Task) error {
	var order Order
	if err := s.db.WithContext(ctx).First(&order, "id = ?", string(task.Payload())).Error; err != nil {
		return err
	}
	log.Printf("receipt for order %d: %s", order.ID, order.Item)
	return s.db.WithContext(ctx).Model(&order).Update("has_receipt", true).Error
}

func run(ctx context.Context) error {
	pool, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer pool.Close()
	db, err := gorm.Open(postgres.New(postgres.Config{Conn: assent.Open("bank_a", pool)}))
	if err != nil {
		return err
	}
	if err := db.AutoMigrate(&Order{}); err != nil {
		return err
	}
	options, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		return err
	}
	rdb := redis.NewClient(options)
	defer rdb.Close()
	client, err := assent.NewClient(assent.Options{})
	if err != nil {
		return err
	}
	defer client.Close()
	s := shop{client: client, db: db, tasks: assentasynq.NewClient("jobs", rdb)}

	worker := asynq.NewServerFromRedisClient(rdb, asynq.Config{LogLevel: asynq.WarnLevel})
	if err := worker.Start(asynq.HandlerFunc(s.sendReceipt)); err != nil {
		return err
	}
	defer worker.Shutdown()
	return s.serve(ctx, os.Getenv("LISTEN"))
}

// serve answers requests until ctx ends, and then waits for those that have begun.
func (s shop) serve(ctx context.Context, address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Println("listening on", listener.Addr())
	routes := http.NewServeMux()
	routes.HandleFunc("POST /orders", s.postOrder)
	server := http.Server{Handler: routes, ReadTimeout: 10 * time.Second}
	failure := make(chan error, 1)
	go func() { failure <- server.Serve(listener) }()
	select {
	case err := <-failure:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.Background())
	}
}

func main() {
	log.SetFlags(0)
	if os.Getenv("DATABASE_URL") == "" || os.Getenv("REDIS_URL") == "" || os.Getenv("LISTEN") == "" {
		log.Fatal("set DATABASE_URL, REDIS_URL and LISTEN")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	if stop(); err != nil {
		log.Fatal(err)
	}
}
