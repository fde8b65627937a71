package agent

import (
	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/runtime"
)

// rejections counts and logs connections that are closed because their client exceeded its limit.
type rejections struct {
	count   *prometheus.CounterVec
	log     hclog.Logger
	entries limit.Log
}

func newRejections(m *metrics.Registry, log hclog.Logger) *rejections {
	return &rejections{count: m.Counter("drover_connections_rejected_total", "http", "rpc"), log: log}
}

func (r *rejections) add(listener, client string) {
	r.count.WithLabelValues(listener).Inc()
	r.entries.Write(r.log, hclog.Warn,
		"closed a connection because the client exceeded its connection limit; see the limits block",
		"listener", listener, "client", client)
}

func (a *Agent) apiLimits() apiserver.Limits {
	l := apiserver.DefaultLimits()
	l.MaxConnsPerClient = a.cfg.Limits.HTTPMaxConnsPerClient
	l.MaxPeerConnsPerClient = a.cfg.Limits.RPCMaxConnsPerClient
	l.MaxCommands = runtime.MaxCommands
	l.MaxJobMemory = capped.JobShare()
	l.MaxNamespaceImages = int64(a.cfg.Limits.NamespaceImagesMB) << 20
	return l
}
