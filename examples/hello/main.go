package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// response is the JSON body of every response.
type response struct {
	Alloc   string
	Index   string
	Node    string
	Version string
	PID     int
	Started time.Time
	Sent    int64          `json:",omitempty"` // size of the request body in bytes
	Asked   map[string]any `json:",omitempty"` // the response or error of each address in HELLO_ASK
}

func main() {
	var err error
	if len(os.Args) == 3 && os.Args[1] == "check" {
		_, err = query(context.Background(), os.Args[2])
	} else {
		err = run()
	}
	if err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	info := response{
		Alloc: os.Getenv("DROVER_ALLOC_ID"), Index: os.Getenv("DROVER_ALLOC_INDEX"), Node: os.Getenv("HELLO_NODE"),
		Version: env("HELLO_VERSION", "1"), PID: os.Getpid(), Started: time.Now(),
	}
	addr := env("HELLO_ADDR", ":"+env("DROVER_PORT_http", "8080"))
	fmt.Printf("hello version %s: alloc %s on %s listens on %s\n", info.Version, info.Alloc, info.Node, addr)

	tick, err := envDuration("HELLO_TICK")
	if err != nil {
		return err
	}
	crash, err := envDuration("HELLO_CRASH")
	if err != nil {
		return err
	}
	if crash > 0 {
		time.AfterFunc(crash, func() { log.Fatalf("simulated crash after %s (HELLO_CRASH)", crash) })
	}
	work, err := envDuration("HELLO_WORK")
	if err != nil {
		return err
	}
	mib, err := strconv.ParseUint(env("HELLO_MEMORY", "0"), 10, 16)
	if err != nil {
		return fmt.Errorf("HELLO_MEMORY: %w", err)
	}
	defer runtime.KeepAlive(strings.Repeat("x", int(mib)<<20))

	var wg sync.WaitGroup
	defer wg.Wait()
	if tick > 0 {
		wg.Go(func() { printLines(ctx, tick) })
	}
	srv := &http.Server{Addr: addr, ReadHeaderTimeout: 5 * time.Second, Handler: info}
	if work > 0 {
		srv.Handler = oneAtATime(info, work)
	}
	wg.Go(func() {
		<-ctx.Done()
		if err := srv.Shutdown(context.Background()); err != nil { // waits for open requests
			log.Print(err)
		}
	})
	defer stop()
	if err := srv.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	fmt.Println("hello: asked to stop, goodbye")
	return nil
}

// ServeHTTP responds with resp as JSON. A client that requests server-sent events gets three, half a second apart.
func (resp response) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Accept") == "text/event-stream" {
		w.Header().Set("Content-Type", "text/event-stream")
		for n := 1; n <= 3; n++ {
			fmt.Fprintf(w, "data: event %d\n\n", n)
			if err := http.NewResponseController(w).Flush(); err != nil {
				return // the client has disconnected
			}
			time.Sleep(500 * time.Millisecond)
		}
		return
	}
	var err error
	if resp.Sent, err = io.Copy(io.Discard, r.Body); err != nil {
		log.Print(err)
	}
	resp.Asked = queryAll(r.Context(), strings.Fields(os.Getenv("HELLO_ASK")))
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(resp); err != nil {
		log.Print(err)
	}
}

// oneAtATime returns a handler with a fixed capacity that needs no CPU: requests queue, and each takes the time work.
func oneAtATime(next http.Handler, work time.Duration) http.Handler {
	busy := make(chan struct{}, 1)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case busy <- struct{}{}:
			time.Sleep(work)
			<-busy
			next.ServeHTTP(w, r)
		case <-r.Context().Done(): // the client has given up
		}
	})
}

// queryAll queries each address in turn, and returns the response or error message of each.
func queryAll(ctx context.Context, addrs []string) map[string]any {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	results := map[string]any{}
	for _, addr := range addrs {
		if reply, err := query(ctx, addr); err != nil {
			results[addr] = err.Error()
		} else {
			results[addr] = reply
		}
	}
	return results
}

// query returns the response of the hello server at addr.
func query(ctx context.Context, addr string) (reply response, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/", nil)
	if err != nil {
		return reply, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return reply, err
	}
	defer func() { _ = res.Body.Close() }() // nothing was written, so the error is irrelevant
	return reply, json.NewDecoder(res.Body).Decode(&reply)
}

// envDuration returns the duration in an environment variable, or 0 if the variable is empty.
func envDuration(name string) (time.Duration, error) {
	text := os.Getenv(name)
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("parse %s %q: want a duration such as 50ms", name, text)
	}
	return d, nil
}

// printLines prints numbered lines until ctx is done. The numbers let tests detect gaps in a log.
func printLines(ctx context.Context, interval time.Duration) {
	t := time.NewTicker(interval)
	defer t.Stop()
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			fmt.Printf("line %d\n", n)
		}
	}
}

// env returns the value of an environment variable, or def if it is empty.
func env(name, def string) string {
	if v := os.Getenv(name); v != "" {
		return v
	}
	return def
}
