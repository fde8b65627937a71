package agent

import (
	"context"
	"net"
	"net/http"

	"github.com/drover-io/drover/agent/alerts"
)

// alertsConfig returns the configuration of the webhook notifier.
func (a *Agent) alertsConfig() alerts.Config {
	return alerts.Config{
		URL: func() string { return a.Config().Server.Webhook }, Leads: a.IsLeader, Overview: a.api.Overview,
		Label: func() string { return a.Config().UI.Label }, Home: a.URL() + "/ui/",
		Log: a.log.Named("webhook"), Transport: a.alertsTransport(),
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
