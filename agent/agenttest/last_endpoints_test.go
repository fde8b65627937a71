package agenttest

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestBusyServiceKeepsItsEndpoint checks that timeouts and flap damping leave a service its only endpoint, that a
// failing status does not, and that a task that stays slow becomes a problem.
func TestBusyServiceKeepsItsEndpoint(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		ln, err := n.Host.Listen(t.Context(), ":8080")
		if err != nil {
			t.Fatal(err)
		}
		var status atomic.Int32 // 0 for no response
		status.Store(http.StatusOK)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if code := status.Load(); code != 0 {
				w.WriteHeader(int(code))
				return
			}
			<-r.Context().Done()
		})}
		go server.Serve(ln) // ends with Close
		defer server.Close()

		j := serviceJob("web", 1)
		check := &j.TaskGroups[0].Services[0].Checks[0]
		check.Type, check.Path = state.CheckHTTP, "/"
		if err := c.Run(n, j); err != nil {
			t.Fatal(err)
		}
		c.waitDeployment(n, "web", time.Minute)

		serves := func(code int32, d time.Duration) {
			t.Helper()
			status.Store(code)
			c.Always(d, func() error {
				if len(endpointNodes(n, "web")) == 0 {
					return fmt.Errorf("no endpoint with the status %d", code)
				}
				return nil
			})
		}
		wantHealth := func(problems int) {
			t.Helper()
			o, err := n.API.Overview(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if len(o.Problems) != problems || !strings.Contains(fmt.Sprint(o.Warnings), "keeps its traffic") {
				t.Errorf("got %+v, want a warning and %d problems", o, problems)
			}
		}

		serves(0, 20*time.Second)
		wantHealth(0)
		for range 3 {
			serves(http.StatusOK, 4*time.Second)
			serves(0, 4*time.Second)
		}
		serves(0, 70*time.Second)
		wantHealth(1)

		status.Store(http.StatusServiceUnavailable)
		c.waitEndpoints("web", nil, 5*time.Second, n)
		status.Store(http.StatusOK)
		c.waitEndpoints("web", c.Nodes, 5*time.Second, n)
	})
}
