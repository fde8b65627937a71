package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net/http"
	"os"
	"strings"
	"time"
)

const entriesFile = "/data/entries"

func main() {
	if os.Getenv("GUESTBOOK_VERSION") == "2" && os.Getenv("DATABASE_URL") == "" {
		log.Fatal("version 2 requires DATABASE_URL")
	}

	switch strings.Join(os.Args[1:], " ") {
	case "worker":
		work()
	case "report":
		report()
	default:
		serve()
	}
}

// work logs a line every second.
func work() {
	for range time.Tick(time.Second) {
		log.Print("checked the entries for spam")
	}
}

// report prints the number of entries.
func report() {
	entries, err := os.ReadFile(entriesFile)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("entries in the report:", strings.Count(string(entries), "\n"))
}

func serve() {
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", handler(show))
	mux.Handle("POST /{$}", handler(sign))
	log.Print("listening on port 8080")
	srv := &http.Server{Addr: ":8080", Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	log.Fatal(srv.ListenAndServe())
}

// handler responds with status 500 if the function fails.
type handler func(http.ResponseWriter, *http.Request) error

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h(w, r); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func show(w http.ResponseWriter, _ *http.Request) error {
	entries, err := os.ReadFile(entriesFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Version", os.Getenv("GUESTBOOK_VERSION"))
	_, err = fmt.Fprintf(w, "%s\n%s", os.Getenv("GREETING"), entries)
	return err
}

func sign(_ http.ResponseWriter, r *http.Request) error {
	entry, err := io.ReadAll(io.LimitReader(r.Body, 1000))
	if err != nil {
		return err
	}
	if len(entry) == 0 {
		return errors.New("the entry is empty")
	}
	f, err := os.OpenFile(entriesFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(append(entry, '\n'))
	return errors.Join(err, f.Sync(), f.Close())
}
