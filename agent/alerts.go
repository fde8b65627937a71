package agent

import (
	"context"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health/alerts"
	"github.com/drover-io/drover/state"
)

// alertsConfig returns the configuration of the webhook notifier.
func (a *Agent) alertsConfig() alerts.Config {
	return alerts.Config{
		URL: func() string { return a.Config().Server.Webhook }, Leads: a.sendsAlerts,
		Overview: func() *state.Overview { return a.api.Overview() }, // a.api is set later
		Label:    func() string { return a.Config().UI.Label }, Home: a.URL() + "/ui/",
		Log: a.log.Named("webhook"), Transport: a.alertsTransport(), Name: a.cfg.Name, Cluster: alertsCluster{a},
	}
}

// alertsTransport returns the transport that reaches the receivers of alerts.
func (a *Agent) alertsTransport() http.RoundTripper {
	if _, isHost := a.network.(hostNetwork); isHost {
		return http.DefaultTransport
	}
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return a.network.Dial(ctx, addr)
		},
		DisableKeepAlives: true,
	}
}

// sendsAlerts reports whether this server is the leader, or was the last one until its Raft log failed. If no other
// server can take over, it is the only one that can report that.
func (a *Agent) sendsAlerts() bool {
	if a.IsLeader() {
		return true
	}

	leader, _, known := a.Leader()
	hasSuccessor := known && leader != a.NodeID() || a.server.Store().Snapshot().LeadNode() != a.NodeID()
	return !hasSuccessor && slices.ContainsFunc(a.conditions.List(), func(c state.Condition) bool {
		return c.Code == state.ConditionRaftLogFailing
	})
}

// alertsCluster implements alerts.Cluster.
type alertsCluster struct{ a *Agent }

func (c alertsCluster) Snapshot() *state.Snapshot { return c.a.server.Store().Snapshot() }

func (c alertsCluster) Observe(code state.ConditionCode, err error) {
	c.a.conditions.Observe(code, "", err)
}

func (c alertsCluster) Commit(ctx context.Context, cmd state.UpdateAlerts) error {
	cmd.Time = c.a.server.Now()
	_, _, err := c.a.server.Propose(ctx, cmd)
	return err
}

func (c alertsCluster) Webhooks(ctx context.Context) map[string]*api.AgentWebhook {
	const timeout = 2 * time.Second

	webhooks := map[string]*api.AgentWebhook{}
	for _, p := range c.a.RaftPeers() {
		if p.ID == c.a.NodeID() {
			continue
		}

		ctx, cancel := context.WithTimeout(ctx, timeout)
		webhook, err := c.a.peers.Server(p.Address).AgentWebhook(ctx)
		cancel()
		if err != nil { // it is reported as unreachable
			webhook = nil
		}
		webhooks[p.ID] = webhook
	}
	return webhooks
}
