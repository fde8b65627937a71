package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

const jobWithPort = `job "ported" {
  group "g" {
    network {
      port "http" {}
    }
    task "t" {
      driver = "fake"
    }
  }
}`

// TestPortForward checks that local connections are forwarded to an allocation's port, in both directions, until the
// command is interrupted. It runs in real time, because the command and the node use real sockets for the port.
func TestPortForward(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	h.must("job", "run", "--detach", h.file("ported.hcl", jobWithPort))
	h.waitAllocs("ported", 1, "running")
	allocs, _, err := h.api.JobAllocations(t.Context(), "ported", api.QueryOptions{})
	if err != nil || len(allocs) != 1 || len(allocs[0].Ports) != 1 {
		t.Fatalf("allocations %+v, %v", allocs, err)
	}
	p := allocs[0].Ports[0]
	l, err := net.Listen("tcp", fmt.Sprintf("%s:%d", p.HostIP, p.HostPort)) // stands in for the fake task
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer func() { _ = l.Close() }()
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			line, _ := bufio.NewReader(conn).ReadString('\n') // the response echoes the request
			_, _ = fmt.Fprintf(conn, "echo %s", line)
			_ = conn.Close()
		}
	})
	for _, name := range [][]string{{"alloc", "port-forward"}, {"port-forward"}} {
		ctx, cancel := context.WithCancel(t.Context())
		var out, errOut lockedBuffer
		code := make(chan int, 1)
		wg.Go(func() {
			code <- execute(ctx, h.app(strings.NewReader(""), &out, &errOut), append(name, "ported", "0:http"))
		})
		h.waitFor(&out, "Forwarding ")
		at := regexp.MustCompile(`Forwarding (\S+) to port "http"`).FindStringSubmatch(out.String())
		if at == nil {
			t.Fatalf("unexpected output %q", out.String())
		}
		conn, err := net.Dial("tcp", at[1])
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte("hello\n")); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || line != "echo hello\n" {
			t.Errorf("response %q, %v; standard error %q", line, err, errOut.String())
		}
		_ = conn.Close()
		cancel()
		if c := <-code; c != 0 && c != cli.ExitInterrupted {
			t.Errorf("exit %d: %s", c, errOut.String())
		}
	}
}

// The ports of a stopped allocation may belong to another one.
func TestPortForwardRefusesStoppedAllocation(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", "--detach", h.file("ported.hcl", jobWithPort))
		h.waitAllocs("ported", 1, "running")
		h.must("job", "stop", "--detach", "ported")
		h.waitAllocs("ported", 1, "ended")
		allocs, _, err := h.api.JobAllocations(t.Context(), "ported", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}

		conn, other := net.Pipe()
		defer other.Close()
		if err := h.api.ForwardPort(t.Context(), allocs[0].ID, "http", conn); !errors.Is(err, api.ErrConflict) {
			t.Errorf("got %v, want a conflict", err)
		}
	})
}
