package main

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"time"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return newServer().ListenAndServe()
	}

	switch {
	case args[0] == "serve" && len(args) == 2:
		srv := newServer()
		srv.Addr = args[1]
		return srv.ListenAndServe()
	case args[0] == "save" && len(args) == 2:
		return save(args[1])
	case args[0] == "eat":
		return eat()
	case args[0] == "leak":
		return leak()
	case args[0] == "ledger" && len(args) == 2:
		return ledger(args[1])
	case args[0] == "fill" && len(args) == 3:
		return fill(args[1], args[2])
	case args[0] == "touch" && len(args) == 3:
		return touch(args[1], args[2])
	}
	return runTransfer(args)
}

// runTransfer runs a command that reads or writes one value.
func runTransfer(args []string) error {
	switch {
	case args[0] == "write" && len(args) == 3:
		return os.WriteFile(args[1], []byte(args[2]), 0o644)
	case args[0] == "read" && len(args) == 2:
		data, err := os.ReadFile(args[1])
		fmt.Print(string(data))
		return err
	case args[0] == "print" && len(args) == 2:
		fmt.Println(os.ExpandEnv(args[1]))
		return nil
	case args[0] == "udp" && len(args) == 3:
		return send(args[1], args[2])
	}
	return fmt.Errorf("unknown arguments %q", args)
}

func newServer() *http.Server {
	return &http.Server{Addr: ":8080", Handler: http.HandlerFunc(echo), ReadHeaderTimeout: time.Minute}
}

// eat allocates 256 MiB of memory. It returns only if the memory limit allows that.
func eat() error {
	data := bytes.Repeat([]byte{1}, 256<<20)
	_, err := fmt.Println("used", len(data), "bytes")
	return err
}

// leak allocates memory until it is killed. It gives up at 4 GiB.
func leak() error {
	var chunks [][]byte
	for range 4096 {
		chunks = append(chunks, bytes.Repeat([]byte{1}, 1<<20))
	}
	return fmt.Errorf("still running with %d MiB", len(chunks))
}

// echo responds without a Content-Type, and with a body from which one could be guessed.
func echo(w http.ResponseWriter, r *http.Request) {
	w.Header()["Content-Type"] = nil
	fmt.Fprintf(w, "<html>\nname %s\npath %s\n", os.Getenv("NAME"), r.RequestURI)
	if err := r.Header.Write(w); err != nil {
		log.Print(err)
	}
}

func send(addr, packet string) error {
	data, err := hex.DecodeString(packet)
	if err != nil {
		return err
	}
	c, err := net.Dial("udp", addr)
	if err != nil {
		return err
	}
	_, err = c.Write(data)
	return errors.Join(err, c.Close())
}
