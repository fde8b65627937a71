package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
)

// Phases of a SnapshotRestore, in order. A restore can be canceled in each of the first three.
const (
	RestorePreparing = "preparing" // nodes fetch the images of the reverted jobs; nothing has stopped
	RestoreStopping  = "stopping"  // the reverted jobs and the users of the volumes stop
	RestoreReplacing = "replacing" // nodes replace the contents of the volumes
	RestoreDone      = "done"
	RestoreCanceled  = "canceled"
)

// SnapshotRestore is the restore of pool volumes from their snapshots, which the leader carries out. The last one of
// each volume is kept. From level 7 on.
type SnapshotRestore struct {
	Volumes []RestoredSnapshot
	Jobs    []RevertedJob `json:",omitempty"` // their new versions run only on the restored data
	// KeepAs names the snapshots that keep the replaced contents. The cluster chooses it if it is empty.
	KeepAs string `json:",omitempty"`
	// Pending has the values that VolumeOwner.Pending gets once a volume may have been replaced, by key. It holds the
	// jobs of a unit that is restored one volume at a time.
	Pending map[string]PendingRestore `json:",omitempty"`
	// Automatic is set if it undoes a failed deployment. Only the users of the volumes then stop.
	Automatic bool `json:",omitempty"`
	// Repeat is the command that reverts Jobs again. Restoring only the volumes would run newer code on older data.
	Repeat string `json:",omitempty"`

	Phase      string `json:",omitempty"`
	Problem    string `json:",omitempty"` // why the last attempt failed, or why it was canceled
	Undecided  bool   `json:",omitempty"` // it was canceled when a node may have replaced a volume
	RequestID  string `json:",omitempty"`
	Version    uint64 `json:",omitempty"` // of the job or stack that a user has reverted to
	Generation uint64 `json:",omitempty"` // Snapshot.Generation when it started
	Started    int64  `json:",omitempty"` // cluster time
	Completed  int64  `json:",omitempty"` // cluster time at which it became RestoreDone

	CreateIndex uint64 // identifies it
	ModifyIndex uint64
}

// RestoredSnapshot is one volume of a SnapshotRestore.
type RestoredSnapshot struct {
	Volume   string // the volume's key
	PoolID   string
	Name     string // of the snapshot
	ID       string
	Time     int64  // the date at which it was taken
	FromNode string `json:",omitempty"` // ID of the node that has it, if the primary does not

	// RestoredIn is the volume's generation in which its primary has restored it. KeptID and KeptTime then describe the
	// snapshot SnapshotRestore.KeepAs.
	RestoredIn uint64 `json:",omitempty"`
	KeptID     string `json:",omitempty"`
	KeptTime   int64  `json:",omitempty"`
}

// RevertedJob is a job that is reverted together with a SnapshotRestore.
type RevertedJob struct {
	Namespace  string
	ID         string
	UndoneFrom uint64 `json:",omitempty"` // the first version whose changes to the data are undone
	Removed    bool   `json:",omitempty"` // the revert of its stack stops it once the data is back
	Migrated   bool   `json:",omitempty"` // the BeforeDeploy command of its new version has run on the restored data
	// Prepare lists what nodes must fetch before anything stops. The cluster sets the version.
	Prepare []Preparation `json:",omitempty"`
	// KeepGroups are the groups that an automatic restore leaves at the failed version.
	KeepGroups []string `json:",omitempty"`
}

func snapshotRestoreTable() tableSpec[SnapshotRestore] {
	return tableSpec[SnapshotRestore]{
		name: "snapshot-restores", key: (*SnapshotRestore).rowKey,
		backup:  backupPlain, // the leader cancels those of another generation
		indexes: func(r *SnapshotRestore) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		times:   func(r *SnapshotRestore) []int64 { return []int64{r.Started, r.Completed} },
		commands: []commandKind{
			command[RestoreSnapshots](), command[AdvanceSnapshotRestore](), command[CancelSnapshotRestore](),
		},
	}
}

// rowKey keeps the restores in progress together, because the scheduler reads them for every job.
func (r *SnapshotRestore) rowKey() string {
	return fmt.Sprintf("%t %016x", r.Ended(), r.CreateIndex)
}

// Ended reports whether the restore is done or canceled.
func (r *SnapshotRestore) Ended() bool { return r.Phase == RestoreDone || r.Phase == RestoreCanceled }

// Blocks reports whether no job may use the volumes now. r may be nil.
func (r *SnapshotRestore) Blocks() bool {
	return r != nil && (r.Phase == RestoreStopping || r.Phase == RestoreReplacing)
}

// Covers reports whether the volume with a key is part of the restore.
func (r *SnapshotRestore) Covers(key string) bool {
	return slices.ContainsFunc(r.Volumes, func(v RestoredSnapshot) bool { return v.Volume == key })
}

// SnapshotRestores returns the restores in progress, followed by those that have ended.
func (s *Snapshot) SnapshotRestores() []*SnapshotRestore {
	return slices.Collect(tableOf[SnapshotRestore](s).all())
}

// ActiveSnapshotRestores returns the restores in progress.
func (s *Snapshot) ActiveSnapshotRestores() []*SnapshotRestore {
	all := tableOf[SnapshotRestore](s)
	if all.count() == 0 {
		return nil
	}
	return slices.Collect(all.prefixed("false "))
}

func (s *Snapshot) activeSnapshotRestore(match func(*SnapshotRestore) bool) *SnapshotRestore {
	for _, r := range s.ActiveSnapshotRestores() {
		if match(r) {
			return r
		}
	}
	return nil
}

// RestoreOf returns the restore in progress of the volume with a key, or nil.
func (s *Snapshot) RestoreOf(key string) *SnapshotRestore {
	return s.activeSnapshotRestore(func(r *SnapshotRestore) bool { return r.Covers(key) })
}

// RestoreHolding returns the restore in progress that a job waits for, or nil. The runs, one-off jobs and scheduled
// groups of a reverted job wait with it.
func (s *Snapshot) RestoreHolding(j *Job) *SnapshotRestore {
	return s.activeSnapshotRestore(func(r *SnapshotRestore) bool { return s.reverts(r, j) })
}

func (s *Snapshot) reverts(r *SnapshotRestore, j *Job) bool {
	if j.ParentID != "" {
		j = cmp.Or(s.Job(j.Namespace, j.ParentID), j)
	}
	return slices.ContainsFunc(r.Jobs, func(reverted RevertedJob) bool {
		return reverted.Namespace == j.Namespace && reverted.ID == cmp.Or(j.ScheduleOf, j.ID)
	})
}

// StoppedByRestore returns the allocations that a restore stops and that may be running: those that mount its volumes,
// and those of the jobs that a user has reverted. It does not wait for the latter on unreachable nodes.
func (s *Snapshot) StoppedByRestore(r *SnapshotRestore) (allocs []*Alloc) {
	for _, restored := range r.Volumes {
		if v := s.Volume(restored.Volume); v != nil && v.Pool != nil {
			allocs = append(allocs, s.PrimaryUsers(v)...)
		}
	}
	if r.Automatic || len(r.Jobs) == 0 {
		return allocs
	}

	for j := range s.JobsByPrefix(r.Jobs[0].Namespace, "") {
		if !s.reverts(r, j) {
			continue
		}
		for a := range s.AllocsByJob(j.Namespace, j.ID) {
			status := s.ClientStatus(a)
			if status == ClientPending || status == ClientRunning || a.IsToRun() {
				allocs = append(allocs, a)
			}
		}
	}
	return allocs
}

// CheckSnapshotRestore returns why the volumes of a restore that has not started cannot be restored now, or nil.
func (s *Snapshot) CheckSnapshotRestore(r *SnapshotRestore) error {
	for _, restored := range r.Volumes {
		err := s.CheckNoRestore(restored.Volume)
		switch v := s.Volume(restored.Volume); {
		case v == nil || v.Deleted || v.Pool == nil || v.Pool.ID != restored.PoolID:
			err = fmt.Errorf("the volume of snapshot %q has been deleted since: %w", restored.Name, ErrConflict)
		case v.Pool.Move != nil:
			err = fmt.Errorf("it is being moved; try again after the move: %w", ErrConflict)
		}
		if err != nil {
			return volumeError("restore", restored.Volume)(err)
		}
	}
	return nil
}

// checkNoSnapshotRestore returns an error while a volume is being restored from a snapshot.
func (s *Snapshot) checkNoSnapshotRestore(key string) error {
	if s.RestoreOf(key) == nil {
		return nil
	}
	return fmt.Errorf("the volume is being restored from a snapshot; wait for that, or run `%s`: %w",
		s.VolumeOwner(key).CancelRestoreCommand(), ErrConflict)
}

// checkNotHeld refuses to change a job whose current version waits for its data.
func (s *Snapshot) checkNotHeld(spec *Job) error {
	r, old := s.RestoreHolding(spec), s.Job(spec.Namespace, spec.ID)
	if r == nil || (old != nil && old.SpecEqual(spec)) {
		return nil
	}
	return fmt.Errorf("register job %q: its data is being restored; wait for that, or run `%s`: %w", spec.ID,
		s.VolumeOwner(r.Volumes[0].Volume).CancelRestoreCommand(), ErrConflict)
}

// CancelRestoreCommand returns the command that cancels the volume's SnapshotRestore.
func (o *VolumeOwner) CancelRestoreCommand() string {
	return wording.Command("volume restore --cancel", o.Namespace, o.Name)
}
