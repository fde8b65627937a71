package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// Backup describes an off-site backup. The rows repeat the manifests at the location, so that listing backups sends no
// request there. Their times are wall-clock times. From level 5 on.
type Backup struct {
	ID       string // the UTC time of its start, such as "20260102-150405"
	Snapshot string // the restic snapshot that has the manifest and the state; "" in the manifest itself
	Time     int64
	Finished int64
	Manual   bool           `json:",omitempty"` // a user requested it
	Volumes  []BackupVolume `json:",omitempty"`
	Images   []BackupImage  `json:",omitempty"`

	CreateIndex uint64
	ModifyIndex uint64

	// Writer is the BackupSettings.Writer of the cluster that wrote it. From level 6 on.
	Writer string `json:",omitempty"`
	// Foreign is set if that was neither this cluster nor one that it was restored from. From level 6 on.
	Foreign bool `json:",omitempty"`
	// Repository has Snapshot and the images, if the first repository was damaged. From level 6 on.
	Repository string `json:",omitempty"`
}

// BackupVolume is the state of one volume in a backup.
type BackupVolume struct {
	Key        string
	Namespace  string
	Name       string
	Type       string // "pool", "created" or "named"
	NodeID     string // the node that read it; a named volume has an entry for each of its nodes
	CapacityMB int64  `json:",omitempty"`
	// Incarnation is that of the namespace, see Snapshot.Incarnation.
	Incarnation uint64 `json:",omitempty"`
	// Settings is nil for a named volume.
	Settings *BackupVolumeSettings `json:",omitempty"`

	Repository string // a path below the location
	Snapshot   string `json:",omitempty"` // "" if the volume has never been saved
	Time       int64  `json:",omitempty"` // of Snapshot
	Bytes      int64  `json:",omitempty"` // the size of its files
	Uploaded   int64  `json:",omitempty"` // bytes that this backup added
	Live       bool   `json:",omitempty"` // it was read in place, and tasks may have changed it meanwhile

	// restic does not restore these attributes of the top directory.
	Mode uint32 `json:",omitempty"`
	UID  int    `json:",omitempty"`
	GID  int    `json:",omitempty"`

	// Error is why the volume could not be saved. Snapshot is then that of an earlier backup.
	Error string `json:",omitempty"`

	// Allocated is the disk space of its files, in which holes and further hard links do not count. It is 0 if it is
	// unknown. From level 6 on.
	Allocated int64 `json:",omitempty"`
	// Unit is the same for the volumes of a node that were written together, see Snapshot.VolumeUnits. It is "" if no
	// job wrote to the volume. From level 6 on.
	Unit string `json:",omitempty"`
	// Inconsistent is why the files in Snapshot, or those of its unit, may be from different moments. From level 8 on.
	Inconsistent string `json:",omitempty"`
}

// Consistent reports whether the entry has data that is known to be from one instant. Below level 8, that is never
// known of a directory.
func (v BackupVolume) Consistent() bool { return v.Snapshot != "" && !v.Live && v.Inconsistent == "" }

// Partial reports whether the volume could not be saved, or not at one instant.
func (v BackupVolume) Partial() bool { return v.Error != "" || v.Inconsistent != "" }

// SavedWith reports whether two entries of a backup are known to have data that one backup has saved.
func (v BackupVolume) SavedWith(other BackupVolume) bool {
	return v.Error == "" && other.Error == "" || v.Time == other.Time
}

// Size returns the size of the files, without their holes and further hard links if those are known.
func (v BackupVolume) Size() int64 {
	if v.Allocated == 0 {
		return v.Bytes
	}
	return min(v.Bytes, v.Allocated)
}

// BackupVolumeSettings are given to a volume that a restore creates.
type BackupVolumeSettings struct {
	AccessModes []string     `json:",omitempty"`
	Policy      VolumePolicy `json:",omitzero"`  // of a pool volume
	Grows       bool         `json:",omitempty"` // see PoolVolume.Grows; from level 8 on
}

// BackupImage is an imported image in a backup.
type BackupImage struct {
	Digest   string
	Snapshot string `json:",omitempty"` // in the cluster's repository; shared by all backups that have the image
	Bytes    int64  `json:",omitempty"`
	Error    string `json:",omitempty"` // why it could not be saved
}

// Partial reports whether a volume or an image could not be saved, or a volume is inconsistent.
func (b *Backup) Partial() bool {
	return slices.ContainsFunc(b.Volumes, BackupVolume.Partial) ||
		slices.ContainsFunc(b.Images, func(i BackupImage) bool { return i.Error != "" })
}

// DamagedRepositories returns the repositories that have data of a backup and are known to be damaged.
func (s *Snapshot) DamagedRepositories(b *Backup) (damaged []string) {
	found := s.BackupSettings().Verification.Errors
	if repository := cmp.Or(b.Repository, "cluster"); found[repository] != "" {
		damaged = append(damaged, repository)
	}

	for _, v := range b.Volumes {
		if v.Snapshot != "" && found[v.Repository] != "" {
			damaged = append(damaged, v.Repository)
		}
	}
	return damaged
}

func backupTable() tableSpec[Backup] {
	return tableSpec[Backup]{
		name: "backups", key: func(b *Backup) string { return b.ID },
		backup:   backupEncrypted, // the rows belong to the location of BackupSettings
		indexes:  func(b *Backup) (*uint64, *uint64) { return &b.CreateIndex, &b.ModifyIndex },
		commands: []commandKind{command[ChangeBackups]()},
	}
}

// Backups returns the off-site backups, oldest first.
func (s *Snapshot) Backups() []*Backup {
	return s.misdatedFirst(slices.Collect(tableOf[Backup](s).all()))
}

// Incarnation tells a namespace from deleted ones of the same name, which may have belonged to other teams.
func (s *Snapshot) Incarnation(namespace string) uint64 {
	if n := s.Namespace(namespace); n != nil && namespace != NamespaceDefault {
		return n.CreateIndex
	}
	return 0
}

// OfDeletedNamespace reports whether the namespace of a saved volume has been deleted since.
func (s *Snapshot) OfDeletedNamespace(v BackupVolume) bool {
	return v.Incarnation != s.Incarnation(v.Namespace)
}

// ChangeBackups records that a backup has been written, or that some have expired.
type ChangeBackups struct {
	Term     uint64
	Location string
	Add      *Backup  `json:",omitempty"`
	Remove   []string `json:",omitempty"`
	Time     int64
}

func (c ChangeBackups) info() commandInfo {
	level := feature.Backups
	if c.Add != nil && c.Add.Writer != "" {
		level = feature.BackupWriters
	}
	if c.Add != nil && c.Add.Repository != "" {
		level = feature.BackupRepair
	}
	if c.Add != nil && slices.ContainsFunc(c.Add.Volumes, func(v BackupVolume) bool { return v.Inconsistent != "" }) {
		level = feature.ConsistentBackups
	}
	return commandInfo{kind: "ChangeBackups", level: level, at: c.Time, leader: true, term: c.Term}
}

func (c ChangeBackups) apply(t *tx) (any, error) {
	if t.next.BackupSettings().Location != c.Location {
		return nil, fmt.Errorf("record the backup: the location has changed: %w", ErrConflict)
	}

	for _, id := range c.Remove {
		tableOf[Backup](t.next).remove(t, id)
	}
	if c.Add == nil {
		return Done{Index: t.index}, nil
	}
	return upsert(t, c.Add)
}

// OwnBackups is like Backups, but omits those that another copy of the cluster wrote.
func (s *Snapshot) OwnBackups() []*Backup {
	return slices.DeleteFunc(s.Backups(), func(b *Backup) bool { return b.Foreign })
}

// Selectable reports whether a restore to a time, or 0 for the newest backup, may use b. A foreign backup must be
// requested by the second of its start.
func (b *Backup) Selectable(at int64) bool {
	return !b.Foreign || at != 0 && at/int64(time.Second) == b.Time/int64(time.Second)
}
