package agenttest

import (
	"context"
	"net/http"

	"github.com/drover-io/drover/internal/testing/alertsink"
)

// alertsURL returns the URL of Cluster.Alerts on the simulated network.
func (c *Cluster) alertsURL() string { return "http://" + c.opts.Subnet + ".254/hooks/s3cret" }

// serveAlerts starts Cluster.Alerts on a separate host.
func (c *Cluster) serveAlerts() {
	host := c.Net.Host(c.opts.Subnet + ".254")
	l, err := host.Listen(context.Background(), host.IP()+":80")
	if err != nil {
		c.t.Fatal(err)
	}

	c.Alerts = &alertsink.Sink{}
	go func() { _ = http.Serve(l, c.Alerts) }() // ends when the network is closed
}
