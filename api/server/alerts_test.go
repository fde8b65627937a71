package server

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

type alertsFake struct{}

func (alertsFake) List() []state.Alert {
	return []state.Alert{
		{Key: "node", Consequences: []state.AlertConsequence{
			{Summary: "server"}, {Namespace: "default", Summary: "web"},
		}},
		{Key: "job", Subject: state.Subject{Namespace: "default"}},
	}
}

func (alertsFake) Settings() (*api.AlertSettings, error) {
	return &api.AlertSettings{Webhook: &api.AlertReceiver{Origin: "https://hooks.test"}}, nil
}

func (alertsFake) Test(context.Context) ([]api.AlertTestResult, error) {
	return []api.AlertTestResult{{Receiver: state.AlertWebhook, Status: 200}}, nil
}

func (alertsFake) AgentWebhook() api.AgentWebhook { return api.AgentWebhook{} }

// Alerts returns the fixtures of the alert routes.
func (fixtureSets) Alerts() map[string]fixture {
	return map[string]fixture{
		"alert.test": {},
		"alert.configure": {body: func(m *matrix) any {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			return api.AlertSettingsRequest{Webhook: new("https://hooks.test/a")}
		}},
	}
}

func TestAlertsShowOnlyWhatTheCallerMayRead(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		alerts, err := h.as("s1", "elsewhere").Alerts(t.Context())
		if err != nil || len(alerts) != 1 || !slices.Equal(alerts[0].Consequences, []string{"server"}) {
			t.Errorf("another namespace sees %+v, %v", alerts, err)
		}

		for token, want := range map[string]string{"viewer": "", "management": "https://hooks.test"} {
			settings, err := h.as("s1", token).AlertSettings(t.Context())
			if err != nil || settings.Webhook.Origin != want {
				t.Errorf("%s sees %+v, %v", token, settings, err)
			}
		}
	})
}

func TestAlertURLProblem(t *testing.T) {
	for url, want := range map[string]string{
		"https://user:pw@[::1]:8443/a?b=c": "",
		"hooks.test/a":                     "must start with http:// or https://",
		"https://:80/a":                    "has no host",
		"https://hooks.test:70000":         "has a port that is not between 1 and 65535",
		"https://hooks.test/a\n":           "contains a space or a control character",
		"https://hooks.test/%zz":           "is malformed",
		strings.Repeat("a", 2049):          "has 2049 bytes, and the maximum is 2048",
	} {
		if got := alertURLProblem(url); got != want {
			t.Errorf("%.40q: got %q, want %q", url, got, want)
		}
	}
}
