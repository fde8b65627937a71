package main

import (
	"log"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// addRestrictedRoutes adds the routes that make a container of the restricted team misbehave.
func addRestrictedRoutes(mux *http.ServeMux, canary string) {
	log.Println("started") // gives the node something to write to a log

	var hanging atomic.Bool
	mux.HandleFunc("GET /hang", func(_ http.ResponseWriter, r *http.Request) {
		hanging.Store(true)
		<-r.Context().Done()
	})
	mux.HandleFunc("GET /hanging", func(w http.ResponseWriter, _ *http.Request) {
		if !hanging.Load() {
			http.Error(w, "no check has arrived", http.StatusServiceUnavailable)
		}
	})

	mux.HandleFunc("PUT /links", func(w http.ResponseWriter, _ *http.Request) {
		if plantLinks(canary) == 0 {
			http.Error(w, "no directory could be replaced", http.StatusInternalServerError)
		}
	})
	mux.HandleFunc("PUT /fill/{bytes}", func(w http.ResponseWriter, r *http.Request) {
		if err := fill(r.PathValue("bytes")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	mux.HandleFunc("PUT /crash", func(http.ResponseWriter, *http.Request) { os.Exit(1) })
}

// plantLinks keeps swapping the task's directories with links to target, and returns how many allow that. The image's
// links may have moved the mount of /alloc to /var.
func plantLinks(target string) (planted int) {
	for _, dir := range []string{
		"/alloc/logs", "/alloc/data", "/var/logs", "/var/data", "/local/conf", "/secrets/conf",
	} {
		link := dir + ".link"
		swap := func() error { return unix.Renameat2(unix.AT_FDCWD, dir, unix.AT_FDCWD, link, unix.RENAME_EXCHANGE) }
		if os.Symlink(target, link) != nil || swap() != nil {
			continue
		}

		planted++
		go func() { // exits with the process
			for range time.Tick(20 * time.Millisecond) {
				_ = swap() // the agent may have removed the link
			}
		}()
	}
	return planted
}

// fill allocates space without writing it, so that the image of the machine's disk stays sparse.
func fill(bytes string) error {
	size, err := strconv.ParseInt(bytes, 10, 64)
	if err != nil {
		return err
	}
	f, err := os.Create("/local/filler")
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fallocate(int(f.Fd()), 0, 0, size)
}
