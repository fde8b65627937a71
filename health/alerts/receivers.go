package alerts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// heartbeatInterval is the time between two successful heartbeats.
const heartbeatInterval = 30 * time.Second

// receiver is a URL that is in effect.
type receiver struct {
	url    string // "" if none is configured
	server string // the server whose configuration has it; "" if it is stored
}

// receiver returns the stored URL with the given name. The webhook defaults to the one in this server's configuration,
// and then to that of another server.
func (n *Notifier) receiver(name string) (receiver, error) {
	if snap := n.cfg.Cluster.Snapshot(); snap.AlertReceiver(name) != nil {
		return decrypt(snap, snap.AlertReceiver(name))
	}
	if name != state.AlertWebhook {
		return receiver{}, nil
	}

	webhook := n.AgentWebhook()
	if peer := n.peerWebhook.Load(); webhook.URL == "" && peer != nil {
		webhook = *peer
	}
	return receiver{url: webhook.URL, server: webhook.Server}, nil
}

func decrypt(snap *state.Snapshot, r *state.AlertReceiver) (receiver, error) {
	key := cmp.Or(snap.DataKey(r.URL.DataKey), &state.DataKey{})
	text, err := trust.Open(key.Key, r.EncryptionContext(), r.URL.Sealed)
	if err != nil {
		return receiver{}, fmt.Errorf("the stored %s URL is unreadable, so configure it again: %w", r.Name, err)
	}
	return receiver{url: string(text)}, nil
}

// AgentWebhook returns the webhook in this server's configuration.
func (n *Notifier) AgentWebhook() api.AgentWebhook {
	return api.AgentWebhook{Server: n.cfg.Name, URL: n.cfg.URL()}
}

// pollWebhooks fetches the webhook settings of the other servers until ctx is canceled. It remembers that of a server
// that stops responding, so that this failure can be reported too.
func (n *Notifier) pollWebhooks(ctx context.Context) {
	var known map[string]*api.AgentWebhook
	for pause.Aligned(ctx, checkInterval) == nil {
		var current map[string]*api.AgentWebhook
		if n.cfg.URL() == "" {
			current = n.cfg.Cluster.Webhooks(ctx)
		}

		var chosen *api.AgentWebhook
		for _, id := range slices.Sorted(maps.Keys(current)) {
			current[id] = cmp.Or(current[id], known[id], &api.AgentWebhook{})
			if chosen == nil && current[id].URL != "" {
				chosen = current[id]
			}
		}
		known = current
		n.peerWebhook.Store(chosen)
	}
}

func (n *Notifier) receivers() (webhook, heartbeat receiver, err error) {
	webhook, webhookErr := n.receiver(state.AlertWebhook)
	heartbeat, heartbeatErr := n.receiver(state.AlertHeartbeat)
	return webhook, heartbeat, errors.Join(webhookErr, heartbeatErr)
}

// Settings describes the receivers that are in effect.
func (n *Notifier) Settings() (*api.AlertSettings, error) {
	webhook, heartbeat, err := n.receivers()
	if err != nil {
		return nil, err
	}
	return &api.AlertSettings{Webhook: webhook.view(), Heartbeat: heartbeat.view()}, nil
}

func (r receiver) view() *api.AlertReceiver {
	u, err := url.Parse(r.url)
	if err != nil || r.url == "" {
		return nil
	}
	return &api.AlertReceiver{Origin: u.Scheme + "://" + u.Host, Server: r.server}
}

// Test sends a test alert and a heartbeat, and returns a result for each receiver that is configured.
func (n *Notifier) Test(ctx context.Context) (results []api.AlertTestResult, err error) {
	if n.passive() {
		return nil, api.NewError(api.CodeConflict, "unless this is a rehearsal, run `drover backup resume`",
			"a passive cluster sends no alert or heartbeat")
	}

	webhook, heartbeat, err := n.receivers()
	if err != nil {
		return nil, err
	}

	add := func(name string, res response) {
		result := api.AlertTestResult{Receiver: name, Status: res.status, Body: res.body}
		if res.err != nil {
			result.Error = res.err.Error()
		}
		results = append(results, result)
	}
	if webhook.url != "" {
		add(state.AlertWebhook, n.sendTestAlert(ctx, webhook.url))
	}
	if heartbeat.url != "" {
		add(state.AlertHeartbeat, n.sendHeartbeat(ctx, heartbeat.url))
	}
	return results, nil
}

// sendTestAlert fires an alert and resolves it, so that no incident stays open in a pager.
func (n *Notifier) sendTestAlert(ctx context.Context, url string) response {
	now, cluster := time.Now().UnixNano(), cmp.Or(n.cfg.Label(), n.cfg.Overview().Cluster.Name)
	a := &state.Alert{
		Key: fmt.Sprintf("test/cluster//%d", now), Name: "test", Cluster: cluster, StartsAt: now, EndsAt: now,
		Subject: state.Subject{Type: "cluster", Name: cluster},
		Summary: "This is a test alert", Description: "No action is needed.",
	}

	if res := n.post(ctx, url, newMessage(a, n.cfg.Home, false)); res.err != nil {
		return res
	}
	res := n.post(ctx, url, newMessage(a, n.cfg.Home, true))
	if res.err != nil {
		res.err = fmt.Errorf("the alert arrived, but its resolution did not: %w", res.err)
	}
	return res
}

// sendHeartbeats requests the heartbeat URL regularly while this server is the leader, until ctx is canceled.
func (n *Notifier) sendHeartbeats(ctx context.Context) {
	var lastURL string
	var due time.Time
	backoff := pause.Backoff{Initial: checkInterval, Max: heartbeatInterval}
	for pause.Aligned(ctx, checkInterval) == nil {
		heartbeat, err := n.receiver(state.AlertHeartbeat)
		if heartbeat.url == "" || !n.cfg.Leads() || n.passive() {
			n.cfg.Cluster.Observe(state.ConditionHeartbeatFailing, err)
			continue
		}
		if heartbeat.url == lastURL && time.Now().Before(due) {
			continue
		}

		lastURL, due = heartbeat.url, time.Now().Add(heartbeatInterval)
		if err = n.sendHeartbeat(ctx, heartbeat.url).err; err == nil {
			backoff.Reset()
		} else {
			due = time.Now().Add(backoff.Next())
			n.cfg.Log.Warn("heartbeat failed; retrying", "error", err)
		}
		n.cfg.Cluster.Observe(state.ConditionHeartbeatFailing, err)
	}
}

// sendHeartbeat requests a URL if an empty command can be committed. Leadership alone does not show that a quorum can
// write to its disks.
func (n *Notifier) sendHeartbeat(ctx context.Context, url string) response {
	commitCtx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()

	empty := state.UpdateAlerts{Term: n.cfg.Cluster.Snapshot().LeadTerm()}
	if err := n.cfg.Cluster.Commit(commitCtx, empty); err != nil {
		return response{err: fmt.Errorf("no heartbeat was sent, because the cluster cannot commit: %w", err)}
	}
	return n.request(ctx, http.MethodGet, url, nil)
}
