package node

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/netnode"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
	"github.com/drover-io/drover/status/condition"
)

// openPods opens the pod network. It is closed with the client.
func (c *Client) openPods() *netnode.Pods {
	dir := filepath.Join(c.cfg.DataDir, "client")
	pods := netnode.OpenPods(netnode.PodsConfig{
		NodeID:           c.cfg.NodeID,
		DataDir:          c.cfg.DataDir,
		HostIP:           c.cfg.HostIP,
		Bound:            c.isBound(),
		Routed:           c.cfg.Network.Transport == config.TransportRouted,
		AgentPorts:       c.agentPorts(),
		KeepWiderRoutes:  c.cfg.Network.AllowOverlap,
		Table:            c.table.Now(),
		Runner:           c.runner,
		Node:             c.current,
		Secured:          c.cfg.Secured,
		Changed:          c.LookAgain,
		RecordForwarding: func() error { return recordForwardingOff(dir) },
		OwnsForwarding:   func() ([]string, bool) { return ownsForwarding(dir, "/") },
		Deferred:         c.cfg.DeferPodNetwork,
		Logger:           c.log.Named("network"),
	})
	c.closers = append(c.closers, pods.Close)
	return pods
}

// openEdge prepares the edge process without starting it. It returns nil if this node cannot run containers.
func (c *Client) openEdge() *netnode.Edge {
	if _, ok := c.drivers["containerd"]; !ok || c.pods == nil {
		return nil
	}
	return netnode.OpenEdge(c.pods, netnode.EdgeConfig{
		NodeID:            c.cfg.NodeID,
		NodeName:          c.cfg.Name,
		DataDir:           c.cfg.DataDir,
		HostIP:            c.cfg.HostIP,
		Ingress:           func() config.Ingress { return c.agent.Config().Ingress },
		MaxConnsPerClient: c.cfg.Limits.IngressMaxConnsPerClient,
		Agent:             c.localAgent,
		LastSync:          c.table.Heard,
		Changed:           c.LookAgain,
		Peers:             c.peers,
		Logger:            c.log.Named("edge"),
	})
}

// watchEdge maintains the conditions that the edge process reports, until ctx is canceled.
func (c *Client) watchEdge(ctx context.Context) error {
	const interval = 5 * time.Second
	for pause.Aligned(ctx, interval) == nil {
		err := condition.Failure(c.edge.AccessLogProblem())
		condition.Observe(ctx, state.ConditionAccessLogFailing, netnode.AccessLog, err)
		c.observeAll(ctx, state.ConditionTrafficLimited, c.edge.LimitsReached())

		gateway := map[string]error{}
		if problem := c.edge.GatewayProblem(); problem != "" {
			gateway[""] = condition.Failure(problem)
		}
		c.observeAll(ctx, state.ConditionGatewayFailing, gateway)
		c.observeAll(ctx, state.ConditionFailoverFailing, c.edge.FailoverProblems())
	}
	return ctx.Err()
}

// AccessLog opens the node's ingress access log.
func (c *Client) AccessLog() (*os.File, error) {
	return os.Open(filepath.Join(c.cfg.DataDir, netnode.AccessLog))
}

// NamesProblem returns why DNS resolution fails on this node, or "" if it works or is not needed.
func (c *Client) NamesProblem() string {
	if c.edge == nil {
		return ""
	}
	return c.edge.Problem()
}

// IngressProblem returns why this node cannot serve some or all ingress traffic, or "" if it can or there are no
// routes.
func (c *Client) IngressProblem() string {
	if c.edge == nil {
		return c.floatingIPHolder.Problem()
	}
	return cmp.Or(c.floatingIPHolder.Problem(), c.edge.WebProblem(), c.edge.CertProblem())
}

// FreePodRange returns an unused pod address range for a cluster that is created on this node.
func FreePodRange(cfg config.Network) string {
	return network.FreeRange(cfg.Transport == config.TransportRouted)
}

// RoutesToAvoid returns the routes that the pod range of a cluster must not contain for this machine to join it. There
// are none if the machine could not have a pod network anyway.
func RoutesToAvoid(cfg config.Network) ([]site.Route, error) {
	const limit = 1000 // the node reports a conflict with any others after it has joined

	if supported := !cfg.AllowOverlap && network.Trouble() == nil; !supported {
		return nil, nil
	}
	return network.ForeignRoutes(cfg.Transport == config.TransportRouted, limit)
}
