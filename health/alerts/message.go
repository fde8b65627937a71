package alerts

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/drover-io/drover/state"
)

// maxContentBytes is Discord's limit on a message.
const maxContentBytes = 2000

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

// newMessage builds the firing or resolved message of an alert. home is the URL of the web UI.
func newMessage(alert *state.Alert, home string, resolved bool) Message {
	subject := &alert.Subject
	a := Alert{
		Status: "firing", StartsAt: time.Unix(0, alert.StartsAt).UTC(),
		GeneratorURL: home + uiPath(subject), Fingerprint: alert.Key,
		Labels: map[string]string{
			"alertname": alert.Name, "cluster": alert.Cluster, subject.Type: stableName(alert.Name, subject),
		},
		Annotations: map[string]string{"summary": alert.Summary, "description": alert.Description},
	}
	if subject.Namespace != "" {
		a.Labels["namespace"] = subject.Namespace
	}
	if alert.Event {
		a.Labels["event"] = "true"
	}

	text := oneLine(fmt.Sprintf("[%s] %s. %s", alert.Cluster, alert.Summary, alert.Description))
	for _, s := range alert.Suggestions {
		text += "\n" + oneLine(s.Text+": "+s.Command)
	}
	if list := listConsequences(alert); list != "" {
		a.Annotations["consequences"] = list
		text += "\nConsequences:\n" + list
	}
	if resolved {
		a.Status, a.EndsAt = "resolved", time.Unix(0, alert.EndsAt).UTC()
		lasted := a.EndsAt.Sub(a.StartsAt).Round(time.Second)
		text = oneLine(fmt.Sprintf("[%s] Resolved after %s: %s.", alert.Cluster, lasted, alert.Summary))
	}
	text = disableMarkup(text) + "\n" + a.GeneratorURL

	return Message{
		Text:    strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(text),
		Content: truncate(text, maxContentBytes),
		Version: "4", Receiver: "drover", Status: a.Status, GroupKey: alert.Cluster + "/" + alert.Key,
		GroupLabels: a.Labels, CommonLabels: a.Labels, CommonAnnotations: a.Annotations, ExternalURL: home,
		Alerts: []Alert{a},
	}
}

func listConsequences(alert *state.Alert) string {
	var lines []string
	for _, c := range alert.Consequences {
		line := "- " + c.Summary
		if c.Namespace != "" && c.Namespace != "default" {
			line += " (namespace " + c.Namespace + ")"
		}
		lines = append(lines, oneLine(line))
	}
	if alert.MoreConsequences > 0 {
		lines = append(lines, fmt.Sprintf("- and %d more", alert.MoreConsequences))
	}
	return strings.Join(lines, "\n")
}

// oneLine replaces line breaks and other control characters, so that a task's output cannot pose as another message.
func oneLine(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			return ' '
		}
		return r
	}, text)
}

var mentionStart = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[^a-zA-Z0-9]@+`) })

// disableMarkup inserts zero-width spaces into mentions and Markdown links, for which chat services share no escape.
func disableMarkup(text string) string {
	text = mentionStart().ReplaceAllString(text, "${0}\u200b")
	return strings.ReplaceAll(text, "](", "]\u200b(")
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
