package soak

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/state"
)

// Webhook receives a cluster's alerts. Its zero value is ready for use.
type Webhook struct {
	mu    sync.Mutex
	fired []string          // the text of every alert that has fired
	open  map[string]string // the texts of those that have not been resolved, by fingerprint
}

// ServeHTTP reads the fields of an Alertmanager webhook, as a pager does.
func (h *Webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct {
		Text   string
		Alerts []struct {
			Status, Fingerprint string
			Labels              map[string]string
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.open == nil {
		h.open = map[string]string{}
	}
	for _, a := range message.Alerts {
		if a.Status == "resolved" {
			delete(h.open, a.Fingerprint)
			continue
		}

		h.fired = append(h.fired, message.Text)
		if a.Labels["event"] != "true" { // an event, such as a failover, has no resolution
			h.open[a.Fingerprint] = message.Text
		}
	}
}

// alerts returns the alerts that have fired, and those that are still open.
func (h *Webhook) alerts() (fired, open []string) {
	if h == nil {
		return nil, nil
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.fired), slices.Sorted(maps.Values(h.open))
}

// alertsAreResolved checks I37.
func (m *model) alertsAreResolved(ctx context.Context) error {
	return m.eventually(ctx, func() error {
		if _, open := m.Webhook.alerts(); len(open) > 0 {
			return fmt.Errorf("I37: these alerts have not been resolved: %q", open)
		}
		return nil
	})
}

// withoutAlerts runs a round that has no faults, and checks I36.
func (m *model) withoutAlerts(ctx context.Context, round func() error) error {
	if err := m.alertsAreResolved(ctx); err != nil {
		return err
	}

	before, _ := m.Webhook.alerts()
	m.sentBurst = false
	if err := round(); err != nil || m.breaksJob {
		return err
	}

	after, _ := m.Webhook.alerts()
	raised := slices.DeleteFunc(after[len(before):], func(text string) bool {
		return m.sentBurst && strings.Contains(text, string(state.ConditionRequestsLimited))
	})
	if len(raised) > 0 {
		return fmt.Errorf("I36: a round without faults or broken jobs has raised alerts: %q", raised)
	}
	m.counts.quietRounds++
	return nil
}
