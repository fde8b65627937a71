package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	switch {
	case len(args) > 2 && args[0] == "trace":
		return supervise(args[1], args[2:])
	case len(args) == 1 && args[0] == "batch":
		return countRun()
	case len(args) == 1 && args[0] == "service":
		stop := make(chan os.Signal, 1)
		signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
		if err := countRun(); err != nil {
			return err
		}
		<-stop
		return nil
	}
	return fmt.Errorf("unknown arguments %q", args)
}

// countRun appends one byte to a file in the allocation's directory.
func countRun() error {
	path := filepath.Join(os.Getenv("DROVER_ALLOC_DIR"), "data", "runs")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}

	_, err = f.WriteString("x")
	return errors.Join(err, f.Close())
}
