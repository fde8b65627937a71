package agenttest

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
)

// offerRenewalInfo makes the CA suggest an hour that starts at the given Unix time, for its first certificate only.
func (ca *yearCA) offerRenewalInfo(start *atomic.Int64) {
	ca.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Connection", "close")
		switch {
		case req.URL.Path == "/directory":
			fmt.Fprintf(w, `{"newNonce": "%s/nonce", "newAccount": "%[1]s/account", "newOrder": "%[1]s/new-order",
				"renewalInfo": "%[1]s/ari"}`, ca.server.URL)
		case strings.HasSuffix(req.URL.Path, ".AQ"):
			w.Header().Set("Retry-After", "120")
			from := time.Unix(start.Load(), 0)
			fmt.Fprintf(w, `{"suggestedWindow": {"start": %q, "end": %q}}`, from.Format(time.RFC3339),
				from.Add(time.Hour).Format(time.RFC3339))
		default:
			ca.ServeHTTP(w, req)
		}
	})
}

func TestRenewalFollowsTheCA(t *testing.T) {
	var start atomic.Int64
	ca := newYearCA(t)
	ca.offerRenewalInfo(&start)
	o := Options{Servers: 1, Config: func(_ int, c *config.Config) { c.Ingress.ACME = ca.settings }}
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		n, now := c.Nodes[0], time.Now()
		expect := func(serial string, nextOrder time.Time) func() error {
			return func() error {
				all, _, err := n.API.APICertificates(t.Context(), api.QueryOptions{})
				if err != nil || len(all) != 1 || all[0].Serial != serial ||
					time.Unix(0, all[0].NextOrder).Sub(nextOrder).Abs() > time.Hour {
					return fmt.Errorf("got %+v, %v; want serial %s until %s", all, err, serial, nextOrder)
				}
				return nil
			}
		}

		// Two thirds of the first certificate's lifetime end in a few minutes, but its window is later.
		ca.date.Store(now.Add(-60*day + 24*time.Minute).Unix())
		start.Store(now.Add(5 * day).Unix())
		c.Eventually(time.Minute, func() error {
			_, err := n.API.AddAPICertificate(t.Context(), "drover.test", api.WriteOptions{})
			return err
		})
		c.Eventually(time.Minute, expect("1", now.Add(5*day)))
		c.Always(5*time.Minute, expect("1", now.Add(5*day)))

		// The CA revokes it, and suggests nothing for the next one.
		ca.date.Store(now.Unix())
		start.Store(now.Add(-day).Unix())
		c.Eventually(3*time.Minute, expect("2", now.Add(60*day)))
		c.Always(2*time.Minute, expect("2", now.Add(60*day)))
	})
}
