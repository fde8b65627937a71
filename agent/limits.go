package agent

import (
	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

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

// raiseFileLimit raises the open file limit to the hard limit, because every watcher and every peer holds a socket.
func raiseFileLimit(log hclog.Logger) {
	var lim unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &lim); err != nil {
		log.Warn("cannot read the open file limit", "error", err)
		return
	}
	if lim.Cur >= lim.Max {
		return
	}
	lim.Cur = lim.Max
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &lim); err != nil {
		log.Warn("cannot raise the open file limit", "limit", lim.Max, "error", err)
	}
}
