package alerts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// sendTimeout limits the delivery of one message.
const sendTimeout = 10 * time.Second

// Message is the webhook payload. It holds a text for chat services and Alertmanager's webhook fields for pagers.
type Message struct {
	Text    string `json:"text"`    // read by Slack, Mattermost, Rocket.Chat and Teams
	Content string `json:"content"` // read by Discord

	Version           string            `json:"version"` // Alertmanager format version
	Receiver          string            `json:"receiver"`
	Status            string            `json:"status"`   // firing or resolved
	GroupKey          string            `json:"groupKey"` // stable for the lifetime of a problem
	TruncatedAlerts   int               `json:"truncatedAlerts"`
	GroupLabels       map[string]string `json:"groupLabels"`
	CommonLabels      map[string]string `json:"commonLabels"`
	CommonAnnotations map[string]string `json:"commonAnnotations"`
	ExternalURL       string            `json:"externalURL"`
	Alerts            []Alert           `json:"alerts"` // always one element
}

// Alert describes the problem that a Message reports.
type Alert struct {
	Status       string            `json:"status"`
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"` // the zero time while firing
	GeneratorURL string            `json:"generatorURL"`
	Fingerprint  string            `json:"fingerprint"`
}

// message builds the firing or resolved notification for a problem.
func (w *watcher) message(k string, p *problem, o *state.Overview, resolved bool) Message {
	cluster := o.Cluster.Name
	if label := w.Label(); label != "" {
		cluster = label
	}
	start := p.first
	if p.Since > 0 {
		start = time.Unix(0, p.Since)
	}
	a := Alert{
		Status: "firing", StartsAt: start.UTC(), GeneratorURL: w.Home + uiPath(&p.Subject), Fingerprint: k,
		Labels: map[string]string{
			"alertname": alertName(&p.Problem), "cluster": cluster, p.Subject.Type: stableName(&p.Problem),
		},
	}
	if p.Subject.Namespace != "" {
		a.Labels["namespace"] = p.Subject.Namespace
	}
	summary := p.Subject.Name + ": " + p.What
	text := fmt.Sprintf("[%s] %s. %s", cluster, summary, p.Why)
	for _, s := range p.Suggestions {
		text += fmt.Sprintf("\n%s: %s", s.Text, s.Command)
	}
	if resolved {
		a.Status, a.EndsAt = "resolved", p.last.UTC()
		text = fmt.Sprintf("[%s] Resolved after %s: %s.", cluster, p.last.Sub(start).Round(time.Second), summary)
	}
	a.Annotations = map[string]string{"summary": summary, "description": p.Why}
	text += "\n" + a.GeneratorURL
	return Message{
		Text: text, Content: text, Version: "4", Receiver: "drover", Status: a.Status, GroupKey: cluster + "/" + k,
		GroupLabels: a.Labels, CommonLabels: a.Labels, CommonAnnotations: a.Annotations, ExternalURL: w.Home,
		Alerts: []Alert{a},
	}
}

// uiPath returns the path of a subject's page in the web UI.
func uiPath(s *state.Subject) string {
	switch s.Type {
	case "job":
		return "jobs/" + url.PathEscape(s.ID) + "@" + url.PathEscape(s.Namespace)
	case "service":
		return "services/" + url.PathEscape(s.ID) + "@" + url.PathEscape(s.Namespace)
	case "node":
		return "clients/" + url.PathEscape(s.ID)
	}
	return ""
}

// send posts a message to the webhook. Errors omit the URL, which may contain a secret.
func (w *watcher) send(ctx context.Context, m Message) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL(), bytes.NewReader(body))
	if err != nil {
		return errors.New("the webhook URL is invalid")
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "drover")
	res, err := (&http.Client{Transport: w.Transport}).Do(req)
	if err != nil {
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err
		}
		return err
	}
	defer func() { _ = res.Body.Close() }() // the body is only read
	if res.StatusCode >= 300 {
		detail, _ := io.ReadAll(io.LimitReader(res.Body, 200)) // best effort
		return fmt.Errorf("the webhook responded with %s: %s", res.Status, strings.TrimSpace(string(detail)))
	}
	return nil
}
