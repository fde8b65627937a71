package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// save simulates a database that needs time to save its data when it is signaled to stop. It logs its start, every
// signal and the end of the save to alloc/data/log, which survives a reboot.
func save(duration string) error {
	d, err := time.ParseDuration(duration)
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP)
	if os.Getenv("SERVE") != "" {
		srv := newServer()
		var wg sync.WaitGroup
		defer wg.Wait()
		defer srv.Close()
		wg.Go(func() { log.Print(srv.ListenAndServe()) })
	}
	err = record("started")
	var saved <-chan time.Time
	for err == nil {
		select {
		case s := <-signals:
			err = record(s.String())
			if saved == nil {
				saved = time.After(d)
			}
		case <-saved:
			return record("saved")
		}
	}
	return err
}

func record(event string) error {
	path := filepath.Join(os.Getenv("NOMAD_ALLOC_DIR"), "data", "log")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, os.Getenv("NOMAD_TASK_NAME"), event)
	return errors.Join(err, f.Sync(), f.Close())
}
