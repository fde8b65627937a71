package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/rpc"
	"os"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: observer once NAME | serve NAME [PORT] | listen NAME | ask QUERY...")
	}
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func run(mode string, args []string) error {
	if mode == "ask" {
		text, err := answer(strings.Join(args, " "))
		fmt.Println(text)
		return err
	}

	name, port := args[0], append(args, "8080")[1]
	if name == "hostname" {
		name, _ = os.Hostname() // the test reports an empty name as a difference
	}
	if mode == "listen" {
		return listen(name, port)
	}

	conn, err := report(name)
	if err != nil || mode == "once" {
		return err
	}

	if err := rpc.Register(Observer{}); err != nil {
		return err
	}
	go rpc.ServeConn(conn) // ends with the process
	return listen(name, port)
}

func listen(name, port string) error {
	return http.ListenAndServe(":"+port, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, name+":"+port)
	}))
}

// report records the start on the container's volume, if it has one, and waits until the test has recorded it too.
func report(name string) (net.Conn, error) {
	file, err := os.OpenFile("/app/data/starts", os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err == nil {
		_, err = fmt.Fprintln(file, name, os.Getenv("APP_VERSION"))
		err = errors.Join(err, file.Chmod(0o664), file.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	conn, err := net.Dial("tcp", os.Getenv("REPORT_TO"))
	if err != nil {
		return nil, err
	}
	address, _, _ := strings.Cut(conn.LocalAddr().String(), ":")
	err = json.NewEncoder(conn).Encode(map[string]string{"Name": name, "Address": address, "Env": environment(),
		"Namespace": os.Getenv("NAMESPACE"), "Pod": os.Getenv("POD_UID")})
	if err != nil {
		return nil, err
	}

	_, err = conn.Read(make([]byte, 1))
	return conn, err
}

// Observer receives the test's calls.
type Observer struct{}

// Ask answers a query.
func (Observer) Ask(query string, text *string) (err error) {
	*text, err = answer(query)
	return err
}
