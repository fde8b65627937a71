package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/upper/soak/workload"
)

func main() {
	if len(os.Args) > 1 { // a job's action
		fmt.Println(strings.Join(os.Args[1:], " "))
		return
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
	env := map[string]string{}
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	p, err := workload.Start(env, func(path string) string { return path })
	if err != nil {
		log.Fatal(err)
	}
	if p == nil {
		return
	}
	for addr, handler := range p.Handlers() {
		ln, err := net.Listen("tcp4", addr)
		if err != nil {
			log.Fatal(err)
		}
		server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
		go func() { log.Fatal(server.Serve(ln)) }() // exits with the process
	}
	for <-signals == syscall.SIGHUP {
		p.Reload()
	}
}
