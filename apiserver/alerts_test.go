package apiserver

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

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
		if err != nil || len(alerts) != 0 {
			t.Errorf("another namespace sees %+v, %v", alerts, err)
		}
		if alerts, err := h.as("s1", "viewer").Alerts(t.Context()); err != nil || len(alerts) != 2 {
			t.Errorf("a viewer sees %+v, %v", alerts, err)
		}

		for token, want := range map[string]string{"viewer": "", "management": "https://hooks.test"} {
			settings, err := h.as("s1", token).AlertSettings(t.Context())
			if err != nil || settings.Webhook.Origin != want {
				t.Errorf("%s sees %+v, %v", token, settings, err)
			}
		}
	})
}

func TestAlertsNameNoOtherNamespace(t *testing.T) {
	server, backups := state.Subject{Type: "server", Name: "s1"}, state.Subject{Type: "cluster", Name: "Backups"}
	own := &state.Overview{
		Problems: []state.Problem{{Kind: state.ProblemServer, Subject: server, What: "is down"}},
		Omitted:  []state.Problem{{Kind: state.ProblemBackup, Subject: backups, What: "partial", Why: "shop"}},
	}
	consequences := []state.AlertConsequence{
		{Namespace: "shop"}, {Summary: "Backups: partial"}, {Namespace: "bank"}, {Summary: "bank: is full"},
	}

	all := []state.Alert{
		{Subject: state.Subject{Namespace: "shop"}},
		{Name: state.ProblemServer, Subject: server, Consequences: consequences},
		{Name: state.ProblemBackup, Subject: backups, Description: "bank and shop"},
		{Name: string(state.ConditionRequestsLimited), Subject: server, Description: "a token of bank"},
		{Name: state.ProblemBackup, Subject: state.Subject{Type: "namespace", Name: "bank"}},
		{Subject: state.Subject{Namespace: "bank"}},
	}
	want := []state.Alert{
		all[0],
		{Name: state.ProblemServer, Subject: server, Summary: "s1: is down", Consequences: consequences[:2]},
		{Name: state.ProblemBackup, Subject: backups, Summary: "Backups: partial", Description: "shop"},
	}

	got := visibleAlerts(all, own, func(namespace string) bool { return namespace == "shop" })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestAlertsDoNotNameHiddenJobs(t *testing.T) {
	alert := func(job string) state.Alert {
		subject := state.Subject{Type: "job", Namespace: "shop", ID: job}
		return state.Alert{Name: state.ProblemUnplaced, Subject: subject, Description: "job secret uses 1 MiB"}
	}
	all := []state.Alert{alert("blocked"), alert("resolved")}
	const redacted = "jobs in other namespaces use 1 MiB"
	own := &state.Overview{Problems: []state.Problem{
		{Kind: state.ProblemUnplaced, Subject: all[0].Subject, Why: redacted},
	}}

	got := visibleAlerts(all, own, func(namespace string) bool { return namespace == "shop" })
	if len(got) != 2 || got[0].Description != redacted || got[1].Description != "" {
		t.Errorf("got %+v", got)
	}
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
