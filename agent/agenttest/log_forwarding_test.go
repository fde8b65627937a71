package agenttest

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// serveLogReceiver starts a receiver on a separate host, and returns its URL.
func (c *Cluster) serveLogReceiver(receiver http.Handler) string {
	host := c.Net.Host(c.opts.Subnet + ".253")
	l, err := host.Listen(c.t.Context(), host.IP()+":80")
	if err != nil {
		c.t.Fatal(err)
	}
	go func() { _ = http.Serve(l, receiver) }() // ends when the network is closed
	return "http://" + host.IP()
}

func TestLogForwardingSurvivesAWrongPasswordAndARestart(t *testing.T) {
	tier.Slow(t, "restarts every agent")
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		const line = "a line of output"
		var lines atomic.Int64
		receiver := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			in, err := gzip.NewReader(r.Body)
			if err != nil || r.Header.Get("Authorization") != "right" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			body, _ := io.ReadAll(in) // the count shows an error
			lines.Add(int64(bytes.Count(body, []byte(line))))
			w.WriteHeader(http.StatusNoContent)
		})
		url := c.serveLogReceiver(receiver)

		configure := func(password string) {
			req := &api.LogConfigRequest{
				Endpoint: &url, Headers: map[string]string{"authorization": password},
			}
			c.Eventually(10*time.Second, func() error { // until the feature level has risen
				_, err := c.Nodes[1].API.SetLogConfig(t.Context(), req, api.WriteOptions{})
				return err
			})
		}
		run := func(id string) {
			j := Job(id, 2)
			j.TaskGroups[0].Tasks[0].Config = map[string]any{"stdout": line}
			c.submit(c.Leader(), j)
		}
		received := func(want int64) func() error {
			return func() error {
				if got := lines.Load(); got != want {
					return fmt.Errorf("received %d lines, want %d", got, want)
				}
				return nil
			}
		}

		configure("wrong")
		run("web")
		time.Sleep(25 * time.Second)
		c.Eventually(0, hasConditions(t, c.Leader(), 0, "Cluster LogForwardingFailing"))

		configure("right")
		c.Eventually(5*time.Second, received(2))
		time.Sleep(6 * time.Second)
		c.Eventually(0, hasConditions(t, c.Leader(), 0))

		c.Nodes[1].Crash()
		c.Nodes[1].Restart()
		c.crashAndRestartServers()
		c.Always(10*time.Second, received(2))

		run("brief")
		time.Sleep(500 * time.Millisecond)
		c.purgeJob("brief")
		c.Eventually(15*time.Second, received(4))
	})
}
