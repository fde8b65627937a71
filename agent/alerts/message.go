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

// patience bounds one message.
const patience = 10 * time.Second

// Message is what the webhook gets: a text for chats, and the fields of Alertmanager's webhook for pagers.
type Message struct {
	Text    string `json:"text"`    // where Slack, Mattermost, Rocket.Chat and Teams look
	Content string `json:"content"` // where Discord looks

	Version           string            `json:"version"` // of Alertmanager's format
	Receiver          string            `json:"receiver"`
	Status            string            `json:"status"`   // firing or resolved
	GroupKey          string            `json:"groupKey"` // the same for one problem from its beginning to its end
	TruncatedAlerts   int               `json:"truncatedAlerts"`
	GroupLabels       map[string]string `json:"groupLabels"`
	CommonLabels      map[string]string `json:"commonLabels"`
	CommonAnnotations map[string]string `json:"commonAnnotations"`
	ExternalURL       string            `json:"externalURL"`
	Alerts            []Alert           `json:"alerts"` // one
}

// Alert is the problem of a Message.
type Alert struct {
	Status       string            `json:"status"`
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"` // the year 1 while it lasts
	GeneratorURL string            `json:"generatorURL"`
	Fingerprint  string            `json:"fingerprint"`
}

// message says that a problem is there, or that it is over.
func (w *watch) message(k string, p *problem, o *state.Overview, over bool) Message {
	cluster := o.Cluster.Name
	if label := w.Label(); label != "" {
		cluster = label
	}
	began := p.first
	if p.Since > 0 {
		began = time.Unix(0, p.Since)
	}
	a := Alert{
		Status: "firing", StartsAt: began.UTC(), GeneratorURL: w.Home + page(&p.Subject), Fingerprint: k,
		Labels: map[string]string{"alertname": p.Kind, "cluster": cluster, p.Subject.Type: p.Subject.Name},
	}
	if p.Subject.Namespace != "" {
		a.Labels["namespace"] = p.Subject.Namespace
	}
	summary := p.Subject.Name + ": " + p.What
	text := fmt.Sprintf("[%s] %s. %s", cluster, summary, p.Why)
	for _, s := range p.Suggestions {
		text += fmt.Sprintf("\n%s: %s", s.Text, s.Command)
	}
	if over {
		a.Status, a.EndsAt = "resolved", p.last.UTC()
		text = fmt.Sprintf("[%s] Over after %s: %s.", cluster, p.last.Sub(began).Round(time.Second), summary)
	}
	a.Annotations = map[string]string{"summary": summary, "description": p.Why}
	text += "\n" + a.GeneratorURL
	return Message{
		Text: text, Content: text, Version: "4", Receiver: "drover", Status: a.Status, GroupKey: cluster + "/" + k,
		GroupLabels: a.Labels, CommonLabels: a.Labels, CommonAnnotations: a.Annotations, ExternalURL: w.Home,
		Alerts: []Alert{a},
	}
}

// page is where the web UI shows a subject.
func page(s *state.Subject) string {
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

// send posts a message. Errors do not name the URL, which may hold a secret.
func (w *watch) send(ctx context.Context, m Message) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL(), bytes.NewReader(body))
	if err != nil {
		return errors.New("its URL is not valid")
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
	defer func() { _ = res.Body.Close() }() // only read
	if res.StatusCode >= 300 {
		said, _ := io.ReadAll(io.LimitReader(res.Body, 200)) // as much as there is
		return fmt.Errorf("it answers %s: %s", res.Status, strings.TrimSpace(string(said)))
	}
	return nil
}
