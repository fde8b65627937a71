package node

import (
	"context"
	"net/http"
	"path/filepath"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/logs/logexport"
	"github.com/drover-io/drover/state"
)

// newLogForwarder returns the forwarder of task logs, and registers its metrics.
func (c *Client) newLogForwarder() *logexport.Forwarder {
	lines := c.cfg.Metrics.Counter("drover_log_forward_lines_total")
	services := func() *state.NetTable { return c.pods.Routable(c.NetTable()) }
	cfg := logexport.Config{
		NodeID: c.cfg.NodeID, NodeName: c.cfg.Name, Source: c.runner, Logger: c.log.Named("otlp"),
		File:    filepath.Join(c.cfg.DataDir, "client", "log-cursors.json"),
		Version: c.logDestinationVersion, Destination: c.logDestination, Services: services, Dial: c.cfg.Dial,
		Accepted: lines.WithLabelValues("accepted"), Rejected: lines.WithLabelValues("rejected"),
		LostBytes: c.cfg.Metrics.Counter("drover_log_forward_lost_bytes_total").WithLabelValues(),
	}
	if c.cfg.Simulated == nil {
		cfg.Proxy = http.ProxyFromEnvironment
	}

	f := logexport.New(cfg)
	c.cfg.Metrics.Gauge("drover_log_forward_backlog_bytes", func() float64 { return float64(f.Backlog()) })
	return f
}

func (l *Link) logDestinationVersion() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logs.destination
}

func (c *Client) logDestination(ctx context.Context) (to *api.LogDestination, err error) {
	err = c.peers.Each(ctx, func(ctx context.Context, peer *api.Client) (err error) {
		to, err = peer.NodeLogDestination(ctx, &api.LogDestinationRequest{NodeID: c.cfg.NodeID})
		return err
	})
	return to, err
}

// drainLogs implements runtime.Config.BeforeRemove.
func (c *Client) drainLogs(ctx context.Context, allocID string) { c.logForwarder.Drain(ctx, allocID) }
