package state

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// BackupSettings determine where and when the cluster is backed up. From level 5 on.
type BackupSettings struct {
	Location    string    // "s3:URL" or an absolute path; "" once backups have been disabled
	Region      string    `json:",omitempty"`
	CACert      string    `json:",omitempty"` // PEM certificates that replace the system's roots for Location
	Credentials SealedKey `json:",omitzero"`

	Every       time.Duration `json:",omitempty"` // 0 takes backups only on request
	Retention   BackupRetention
	UploadLimit int64 `json:",omitempty"` // bytes per second for the whole cluster; 0 for none

	// Seed is the secret from which the names and passwords of the volumes' repositories are derived.
	Seed SealedKey
	// Password is the recovery code that opens the cluster's repository. It follows a rotation of the code.
	Password SealedKey
	// OldKeys is set while an earlier recovery code may still open the cluster's repository.
	OldKeys bool `json:",omitempty"`
	// Writer is a random ID that is also stored at the location. Only the cluster that has it writes there.
	Writer string
	// Paused is set in a restored cluster, which only reads from the location until a user resumes backups.
	Paused bool `json:",omitempty"`

	Since        int64              // wall-clock time at which backups to Location were configured or resumed
	PrunedAt     int64              `json:",omitempty"` // wall-clock time
	Verification BackupVerification `json:",omitzero"`

	CreateIndex uint64
	ModifyIndex uint64

	// MarkerPending is set while the location has been too full to store Writer. From level 6 on.
	MarkerPending bool `json:",omitempty"`
	// FormerDamage has Verification.Errors of the locations that the cluster has left. From level 6 on.
	FormerDamage map[string]map[string]string `json:",omitempty"`

	// Declined is set once a user has disabled backups, and so accepted that the data has none. From level 8 on.
	Declined bool `json:",omitempty"`
	// Needed has the wall-clock time since which the data of each volume has needed a backup. The leader chooses the
	// keys. From level 8 on.
	Needed map[string]int64 `json:",omitempty"`
}

// The names under which the secrets of BackupSettings are encrypted. The credentials are JSON.
const (
	SealedBackupCredentials = "backup\x00credentials"
	SealedBackupSeed        = "backup\x00seed"
	SealedBackupPassword    = "backup\x00password"
)

// BackupRetention is the number of hours, days and months of which the newest backup is kept.
type BackupRetention struct {
	Hourly  int
	Daily   int
	Monthly int
}

// BackupVerification is the result of reading a part of the stored data.
type BackupVerification struct {
	Time   int64             // wall-clock time
	Part   int               `json:",omitempty"` // the part that was read
	Errors map[string]string `json:",omitempty"` // by repository

	// Suspects has the repositories that must be read before their next backup. From level 6 on.
	Suspects []string `json:",omitempty"`
}

// backupSettingsKey is the key of the table's single row.
const backupSettingsKey = "backup"

func backupSettingsTable() tableSpec[BackupSettings] {
	return tableSpec[BackupSettings]{
		name: "backup-settings", key: func(*BackupSettings) string { return backupSettingsKey },
		backup:   backupEncrypted,
		indexes:  func(s *BackupSettings) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
		commands: []commandKind{command[SetBackupSettings]()},
	}
}

// BackupSettings returns the settings of off-site backups, or the zero value.
func (s *Snapshot) BackupSettings() BackupSettings {
	if row := tableOf[BackupSettings](s).get(backupSettingsKey); row != nil {
		return *row
	}
	return BackupSettings{}
}

// SetBackupSettings replaces the backup settings. A new location empties the list of backups.
type SetBackupSettings struct {
	RequestID string
	After     uint64 // ModifyIndex of the settings that it replaces
	Settings  BackupSettings
	Time      int64
}

func (c SetBackupSettings) info() commandInfo {
	level := feature.Backups
	if s := c.Settings; len(s.Verification.Suspects) > 0 || s.MarkerPending || len(s.FormerDamage) > 0 {
		level = feature.BackupRepair
	}
	if c.Settings.Declined || len(c.Settings.Needed) > 0 {
		level = feature.BackupDefaults
	}
	return commandInfo{kind: "SetBackupSettings", level: level, at: c.Time, request: c.RequestID,
		object: "the backup settings"}
}

func (c SetBackupSettings) apply(t *tx) (any, error) {
	old := t.next.BackupSettings()
	if old.ModifyIndex != c.After {
		return nil, fmt.Errorf("set the backup settings: another request has changed them, so try again: %w",
			ErrConflict)
	}
	if err := t.next.CheckBackupLocation(c.Settings.Location); err != nil {
		return nil, err
	}

	if old.Location != c.Settings.Location {
		for _, b := range t.next.Backups() {
			tableOf[Backup](t.next).remove(t, b.ID)
		}
	}
	return upsert(t, &c.Settings)
}
