package state

import (
	"fmt"
	"iter"

	"github.com/drover-io/drover/state/feature"
)

const (
	// AlertsLevel is the feature level from which the cluster stores alerts and their settings.
	AlertsLevel = feature.Alerts
	// MaxAlerts limits the stored alerts.
	MaxAlerts = 1000
)

// Alert is one occurrence of a problem or an event. It is stored until it has ended and the webhook has received its
// messages. Its text is that of the moment when it fired, and its times are wall-clock times. From level 5 on.
type Alert struct {
	// FiredAt identifies the alert. It is unique and increasing together with ResolvedAt, which orders all messages.
	FiredAt    int64
	ResolvedAt int64 `json:",omitempty"`
	StartsAt   int64 // when the problem began
	EndsAt     int64 `json:",omitempty"`

	Key     string // the same for all occurrences of a problem
	Name    string // the kind of problem or event, or the code of a condition
	Cluster string // display name of the cluster, which may differ between servers
	Subject Subject
	Event   bool `json:",omitempty"` // it has one message and is never resolved

	Summary          string
	Description      string             `json:",omitempty"`
	Suggestions      []Suggested        `json:",omitempty"`
	Consequences     []AlertConsequence `json:",omitempty"`
	MoreConsequences int                `json:",omitempty"` // number of consequences omitted

	Sent     bool `json:",omitempty"` // the firing message needs no further attempt
	Rejected bool `json:",omitempty"` // the webhook refused that message, although it accepted others

	CreateIndex uint64
	ModifyIndex uint64
}

// AlertConsequence is a problem that the problem of an alert has caused.
type AlertConsequence struct {
	Namespace string `json:",omitempty"`
	Summary   string
}

// Names of alert receivers.
const (
	AlertWebhook   = "webhook"
	AlertHeartbeat = "heartbeat"
)

// AlertReceiver is a URL to which the leader sends alerts or heartbeats. From level 5 on.
type AlertReceiver struct {
	Name        string // AlertWebhook or AlertHeartbeat
	URL         SealedKey
	CreateIndex uint64
	ModifyIndex uint64
}

// EncryptionContext returns the name to which the encrypted URL is bound.
func (r *AlertReceiver) EncryptionContext() string { return "alert receiver " + r.Name }

func alertTable() tableSpec[Alert] {
	return tableSpec[Alert]{
		name: "alerts", key: func(a *Alert) string { return alertKey(a.FiredAt) },
		backup:   backupEncrypted, // a restore must keep the record of what the webhook has received
		indexes:  func(a *Alert) (*uint64, *uint64) { return &a.CreateIndex, &a.ModifyIndex },
		commands: []commandKind{command[UpdateAlerts]()},
	}
}

func alertKey(firedAt int64) string { return fmt.Sprintf("%016x", firedAt) }

func alertReceiverTable() tableSpec[AlertReceiver] {
	return tableSpec[AlertReceiver]{
		name: "alert-receivers", key: func(r *AlertReceiver) string { return r.Name },
		backup:   backupEncrypted, // a copy of a cluster must not send the heartbeats of the original
		indexes:  func(r *AlertReceiver) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		commands: []commandKind{command[ConfigureAlerts]()},
	}
}

// Alert returns the alert that fired at the given time, or nil.
func (s *Snapshot) Alert(firedAt int64) *Alert { return tableOf[Alert](s).get(alertKey(firedAt)) }

// Alerts yields the stored alerts, oldest first.
func (s *Snapshot) Alerts() iter.Seq[*Alert] { return tableOf[Alert](s).all() }

// AlertReceiver returns the named receiver, or nil.
func (s *Snapshot) AlertReceiver(name string) *AlertReceiver {
	return tableOf[AlertReceiver](s).get(name)
}

// UpdateAlerts deletes alerts, and then stores others.
type UpdateAlerts struct {
	Term   uint64
	Delete []int64 `json:",omitempty"` // by FiredAt
	Put    []Alert `json:",omitempty"`
	Time   int64
}

func (c UpdateAlerts) info() commandInfo {
	return commandInfo{kind: "UpdateAlerts", level: AlertsLevel, at: c.Time, leader: true, term: c.Term}
}

func (c UpdateAlerts) apply(t *tx) (any, error) {
	all := tableOf[Alert](t.next)
	for _, firedAt := range c.Delete {
		all.remove(t, alertKey(firedAt))
	}
	for i := range c.Put {
		if _, err := upsert(t, &c.Put[i]); err != nil {
			return nil, err
		}
	}

	if all.count() > MaxAlerts {
		return nil, fmt.Errorf("update alerts: the cluster stores at most %d: %w", MaxAlerts, ErrLimit)
	}
	return Done{Index: t.index}, nil
}

// ConfigureAlerts stores receivers, and removes those that are given without a URL.
type ConfigureAlerts struct {
	RequestID string
	Receivers []AlertReceiver
	Time      int64
}

func (c ConfigureAlerts) info() commandInfo {
	return commandInfo{kind: "ConfigureAlerts", level: AlertsLevel, at: c.Time, request: c.RequestID,
		object: "the alert settings"}
}

func (c ConfigureAlerts) apply(t *tx) (any, error) {
	for _, r := range c.Receivers {
		switch {
		case r.Name != AlertWebhook && r.Name != AlertHeartbeat:
			return nil, fmt.Errorf("configure alerts: unknown receiver: %w", ErrInvalid)
		case len(r.URL.Sealed) == 0:
			tableOf[AlertReceiver](t.next).remove(t, r.Name)
		case t.next.DataKey(r.URL.DataKey) == nil:
			return nil, fmt.Errorf("configure alerts: the %s URL is not encrypted: %w", r.Name, ErrInvalid)
		default:
			if _, err := upsert(t, &r); err != nil {
				return nil, err
			}
		}
	}
	return Done{Index: t.index}, nil
}
