package apiserver

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// Alerts sends the cluster's alerts and heartbeats.
type Alerts interface {
	// List returns the alerts, oldest first.
	List() []state.Alert
	// Settings describes the receivers that are in effect.
	Settings() (*api.AlertSettings, error)
	// Test sends a test request to each receiver.
	Test(ctx context.Context) ([]api.AlertTestResult, error)
	// AgentWebhook returns the webhook in this server's configuration.
	AgentWebhook() api.AgentWebhook
}

func alertHandlers() handlers {
	return handlers{
		"alert.list":      requireAlerts(respond(listAlerts)),
		"alert.settings":  requireAlerts(respond(readAlertSettings)),
		"alert.configure": requireAlerts(withBody(configureAlerts)),
		"alert.test":      requireAlerts(respond(testAlerts)),
		"node-protocol.webhook": requireAlerts(respond(func(c *call) (api.AgentWebhook, error) {
			return c.s.b.Alerts.AgentWebhook(), nil
		})),
	}
}

func requireAlerts(next handler) handler {
	return func(c *call) error {
		if c.s.b.Alerts == nil {
			return api.NewError(api.CodeUnavailable, "use a server", "this agent does not send alerts")
		}
		return next(c)
	}
}

func listAlerts(c *call) ([]api.Alert, error) {
	alerts := c.s.b.Alerts.List()
	if len(alerts) > 0 && !c.canSeeAll() {
		alerts = visibleAlerts(alerts, c.s.overviewOf(c.canSee), c.canSee)
	}

	out := []api.Alert{}
	for _, a := range alerts {
		out = append(out, alertView(&a))
	}
	return out, nil
}

// visibleAlerts returns the alerts for a caller who sees only some namespaces. An alert that belongs to no namespace
// may mention any of them, so it is shown only while the caller's own overview has its problem, and with that text.
func visibleAlerts(all []state.Alert, own *state.Overview, visible func(namespace string) bool) (out []state.Alert) {
	problems := slices.Concat(own.Problems, own.Omitted)
	summary := func(p state.Problem) string { return p.Subject.Name + ": " + p.What }
	hidden := func(c state.AlertConsequence) bool {
		if c.Namespace != "" {
			return !visible(c.Namespace)
		}
		return !slices.ContainsFunc(problems, func(p state.Problem) bool { return summary(p) == c.Summary })
	}

	for _, a := range all {
		i := slices.IndexFunc(problems, func(p state.Problem) bool {
			return p.Subject == a.Subject && condition.AlertName(&p) == a.Name
		})
		switch {
		case a.Subject.Namespace == "" && i >= 0:
			a.Summary, a.Description = summary(problems[i]), problems[i].Why
		case a.Subject.Namespace == "" || !visible(a.Subject.Namespace):
			continue
		case a.Name == state.ProblemUnplaced: // it may name the jobs of other namespaces that have the capacity
			a.Description = ""
			if i >= 0 {
				a.Description = problems[i].Why
			}
		}

		a.Consequences = slices.DeleteFunc(slices.Clone(a.Consequences), hidden)
		out = append(out, a)
	}
	return out
}

func alertView(a *state.Alert) api.Alert {
	v := api.Alert{
		Key: a.Key, Name: a.Name, Status: "firing", Delivery: "delivered",
		Subject: a.Subject, Summary: a.Summary, Description: a.Description, StartsAt: a.StartsAt,
	}
	if a.Event {
		v.Status = "event"
	}

	switch {
	case a.ResolvedAt != 0:
		v.Status, v.Delivery = "resolved", "pending"
	case !a.Sent:
		v.Delivery = "pending"
	case a.Rejected:
		v.Delivery = "rejected"
	}

	for _, consequence := range a.Consequences {
		v.Consequences = append(v.Consequences, consequence.Summary)
	}
	return v
}

func readAlertSettings(c *call) (*api.AlertSettings, error) {
	settings, err := c.s.b.Alerts.Settings()
	if err != nil {
		return nil, err
	}

	for _, r := range []*api.AlertReceiver{settings.Webhook, settings.Heartbeat} {
		if r != nil && !c.grant.Allows(api.CapOperatorWrite, "") {
			r.Origin = "" // some services put the secret into the host name
		}
	}
	return settings, nil
}

func configureAlerts(c *call, req *api.AlertSettingsRequest) (*api.WriteResponse, error) {
	if req.Webhook == nil && req.Heartbeat == nil {
		return nil, api.NewError(api.CodeInvalid, `set Webhook or Heartbeat to a URL, or to "" to remove it`,
			"the request changes no alert setting")
	}

	cmd := state.ConfigureAlerts{RequestID: c.requestID, Time: c.s.b.Now()}
	for _, setting := range []struct {
		name string
		url  *string
	}{{state.AlertWebhook, req.Webhook}, {state.AlertHeartbeat, req.Heartbeat}} {
		if setting.url == nil {
			continue
		}
		r, err := c.sealAlertURL(setting.name, *setting.url)
		if err != nil {
			return nil, err
		}
		cmd.Receivers = append(cmd.Receivers, r)
	}
	return c.commit(cmd)
}

// sealAlertURL validates and encrypts the URL of a receiver, unless it is empty.
func (c *call) sealAlertURL(name, rawURL string) (state.AlertReceiver, error) {
	r := state.AlertReceiver{Name: name}
	if rawURL == "" {
		return r, nil
	}
	if problem := alertURLProblem(rawURL); problem != "" {
		return r, api.NewError(api.CodeInvalid, "use a URL such as https://hooks.example.com/T1/B2",
			"the %s URL %s", name, problem)
	}

	key, err := c.dataKey()
	if err != nil {
		return r, err
	}
	r.URL.DataKey = key.ID
	r.URL.Sealed, err = c.s.b.Seal(key.Key, r.EncryptionContext(), []byte(rawURL))
	return r, err
}

// alertURLProblem returns what is wrong with a URL, without quoting any part of it, or "".
func alertURLProblem(rawURL string) string {
	u, err := url.Parse(rawURL)
	switch {
	case len(rawURL) > api.MaxAlertURL:
		return fmt.Sprintf("has %d bytes, and the maximum is %d", len(rawURL), api.MaxAlertURL)
	case strings.ContainsFunc(rawURL, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }):
		return "contains a space or a control character"
	case err != nil:
		return "is malformed"
	case u.Scheme != "http" && u.Scheme != "https":
		return "must start with http:// or https://"
	case u.Hostname() == "":
		return "has no host"
	}

	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return "has a port that is not between 1 and 65535"
	}
	return ""
}

func testAlerts(c *call) (*api.AlertTestResponse, error) {
	results, err := c.s.b.Alerts.Test(c.ctx)
	if err != nil {
		return nil, err
	}
	if len(results) == 0 {
		return nil, api.NewError(api.CodeConflict, "set one with `drover alert configure --webhook <url>`",
			"no webhook or heartbeat URL is configured")
	}

	c.audit("the alert settings", nil)
	return &api.AlertTestResponse{Server: c.s.self().Name, Results: results}, nil
}
