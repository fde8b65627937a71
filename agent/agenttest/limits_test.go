package agenttest

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// dialFrom connects from an address to a port of the first node, and sends text.
func dialFrom(t *testing.T, c *Cluster, from string, port int, text string) net.Conn {
	t.Helper()
	conn, err := c.Net.Host(from).Dial(t.Context(), fmt.Sprint(c.Nodes[0].Host.IP(), ":", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	fmt.Fprint(conn, text) // the agent may have closed the connection
	return conn
}

// readStatus returns the status of the response on conn, or 0 if none arrives within a second.
func readStatus(conn net.Conn) int {
	_ = conn.SetReadDeadline(time.Now().Add(time.Second))
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0
	}
	defer r.Body.Close()
	return r.StatusCode
}

func TestOneClientCannotTakeAllConnections(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := New(t, t.TempDir(), Options{Servers: 1, Config: func(_ int, cfg *config.Config) {
			cfg.Limits.HTTPMaxConnsPerClient = 5
			cfg.Limits.RPCMaxConnsPerClient = 5
		}})
		defer c.Close()
		c.WaitReady(time.Minute)
		const request = "GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n"
		served := 0
		for range 8 {
			dialFrom(t, c, "192.0.2.1", 4647, "")
			if readStatus(dialFrom(t, c, "192.0.2.1", 4646, request)) == http.StatusOK {
				served++
			}
		}
		if other := readStatus(dialFrom(t, c, "192.0.2.2", 4646, request)); served != 5 || other != http.StatusOK {
			t.Errorf("served %d connections, and another client with status %d", served, other)
		}
		view, err := c.Nodes[0].API.Metrics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		rejected := map[string]float64{}
		for _, v := range view.Counters {
			if v.Name == "drover_connections_rejected_total" {
				rejected[v.Labels["listener"]] = v.Value
			}
		}
		if rejected["http"] != 3 || rejected["rpc"] != 3 {
			t.Errorf("rejected %v, want 3 of each", rejected)
		}
	})
}

func TestSlowBodiesOfOneClientDoNotBlockARoute(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := New(t, t.TempDir(), Options{Servers: 1})
		defer c.Close()
		c.WaitReady(time.Minute)
		const head = "PUT /v1/jobs HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n"
		for range 300 {
			dialFrom(t, c, "192.0.2.1", 4646, head)
		}
		time.Sleep(time.Second)
		if status := readStatus(dialFrom(t, c, "192.0.2.2", 4646, head+"{}")); status != http.StatusBadRequest {
			t.Errorf("another client got status %d, want 400 for the missing job", status)
		}
	})
}
