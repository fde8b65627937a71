package state

import (
	"fmt"

	"github.com/drover-io/drover/state/feature"
)

// LogSettings determine where the output of tasks is copied to. The zero value is the default. From level 5 on.
type LogSettings struct {
	RetentionOff bool `json:",omitempty"` // servers keep no recent output

	Endpoint string               `json:",omitempty"` // the OTLP/HTTP URL to which nodes forward output; "" for none
	CACert   string               `json:",omitempty"` // PEM certificates that replace the system's roots for Endpoint
	Headers  map[string]SealedKey `json:",omitempty"` // values of request headers, by canonical name

	CreateIndex uint64
	ModifyIndex uint64
}

// logSettingsKey is the key of the table's single row.
const logSettingsKey = "logs"

func logSettingsTable() tableSpec[LogSettings] {
	return tableSpec[LogSettings]{
		name: "log-settings", key: func(*LogSettings) string { return logSettingsKey },
		backup:   backupEncrypted, // a restore must not send logs to a former destination
		indexes:  func(s *LogSettings) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
		commands: []commandKind{command[SetLogSettings]()},
	}
}

// LogSettings returns the cluster's log settings.
func (s *Snapshot) LogSettings() LogSettings {
	if row := tableOf[LogSettings](s).get(logSettingsKey); row != nil {
		return *row
	}
	return LogSettings{}
}

// RetainsLogs reports whether servers may keep the recent output of tasks.
func (s *Snapshot) RetainsLogs() bool { return !s.LogSettings().RetentionOff }

// SetLogSettings replaces the log settings.
type SetLogSettings struct {
	RequestID string
	After     uint64 // ModifyIndex of the settings that it replaces
	Settings  LogSettings
	Time      int64
}

func (c SetLogSettings) info() commandInfo {
	return commandInfo{kind: "SetLogSettings", level: feature.LogSettings, at: c.Time, request: c.RequestID,
		object: "the log settings"}
}

func (c SetLogSettings) apply(t *tx) (any, error) {
	if t.next.LogSettings().ModifyIndex != c.After {
		return nil, fmt.Errorf("set the log settings: another request has changed them, so try again: %w", ErrConflict)
	}
	return upsert(t, &c.Settings)
}
