package agenttest

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
)

// rateLimitedCA starts a CA that rejects every order with a Retry-After of 10 minutes. It runs outside the bubble, and
// virtual time stands still while an agent waits for it.
func rateLimitedCA(t *testing.T, orders *atomic.Int64) config.ACME {
	ca := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Replay-Nonce", "nonce")
		w.Header().Set("Location", "https://"+req.Host+"/account")
		w.Header().Set("Connection", "close")
		switch req.URL.Path {
		case "/order":
			orders.Add(1)
			w.Header().Set("Retry-After", "600")
			http.Error(w, `{"detail": "too many certificates"}`, http.StatusTooManyRequests)
		default:
			fmt.Fprintf(w, `{"newNonce": "https://%s/nonce", "newAccount": "https://%[1]s/account",
				"newOrder": "https://%[1]s/order"}`, req.Host)
		}
	}))
	t.Cleanup(ca.Close)
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Certificate().Raw}),
		0o600); err != nil {
		t.Fatal(err)
	}
	return config.ACME{Directory: ca.URL + "/directory", CAFile: file}
}

func TestRetryAfterSurvivesRestart(t *testing.T) {
	var orders atomic.Int64
	settings := rateLimitedCA(t, &orders)
	o := Options{Servers: 1, Config: func(_ int, c *config.Config) { c.Ingress.ACME = settings }}
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		add := func() error {
			_, err := n.API.AddAPICertificate(t.Context(), "drover.test", api.WriteOptions{})
			return err
		}
		wantOrders := func(want int64) func() error {
			return func() error {
				if got := orders.Load(); got != want {
					return fmt.Errorf("the CA got %d orders, want %d", got, want)
				}
				return nil
			}
		}
		c.Eventually(time.Minute, add)
		c.Eventually(time.Minute, func() error {
			all, _, err := n.API.APICertificates(t.Context(), api.QueryOptions{})
			if err != nil || len(all) != 1 || !strings.Contains(all[0].Waiting, "retry later") ||
				time.Until(time.Unix(0, all[0].NextOrder)) < 9*time.Minute {
				return fmt.Errorf("got %+v, %v", all, err)
			}
			return nil
		})
		n.Crash()
		n.Restart()
		c.Eventually(time.Minute, add)
		c.Always(8*time.Minute, wantOrders(1))
		c.Eventually(3*time.Minute, wantOrders(2))
	})
}
