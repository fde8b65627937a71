package backupapi

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/state"
)

// Viewer determines which parts of the backups a caller sees.
type Viewer struct {
	Operator  bool                   // it sees the settings and the images
	Namespace func(name string) bool // it sees the volumes of this namespace
	// Inherited reports whether a volume is from a deleted namespace. It is called unless Operator is set.
	Inherited func(state.BackupVolume) bool
}

// Everything returns a Viewer without restrictions.
func Everything() Viewer {
	return Viewer{Operator: true, Namespace: func(string) bool { return true }}
}

// Volume is an existing volume of any type.
type Volume struct {
	Type  string // an api.VolumeType constant
	Owner *state.VolumeOwner
	Nodes []string // IDs of the nodes that have its data
}

func namespaceOf(v state.BackupVolume) string { return cmp.Or(v.Namespace, api.DefaultNamespace) }

func (w Viewer) hides(v state.BackupVolume) bool { return !w.Operator && w.Inherited(v) }

// Backup returns the visible part of a backup.
func (w Viewer) Backup(snap *state.Snapshot, b *state.Backup) *api.Backup {
	out := &api.Backup{ID: b.ID, Time: b.Time, Finished: b.Finished, Manual: b.Manual,
		Volumes: []state.BackupVolume{}, Images: []state.BackupImage{}, Writer: b.Writer, Foreign: b.Foreign}

	settings, damaged := snap.BackupSettings(), snap.DamagedRepositories(b)
	for _, v := range b.Volumes {
		if v.Namespace = namespaceOf(v); w.Namespace(v.Namespace) && !w.hides(v) {
			out.Volumes = append(out.Volumes, v)
			out.Bytes += v.Size()
			out.Uploaded += v.Uploaded
			out.Partial = out.Partial || v.Partial()
			out.Unverified = out.Unverified || unverified(settings, v.Repository)
			if slices.Contains(damaged, v.Repository) {
				out.Partial, out.Damaged = true, append(out.Damaged, v.Repository)
			}
		}
	}
	if !w.Operator {
		return out
	}

	out.Partial, out.Damaged = b.Partial() || len(damaged) > 0, damaged
	out.Unverified = out.Unverified || unverified(settings, backup.RepositoryOf(b))
	for _, image := range b.Images {
		out.Images = append(out.Images, image)
		out.Bytes += image.Bytes
	}
	return out
}

// unverified reports whether a repository may have damage that only another copy of the cluster knows of, or that has
// made an operation fail.
func unverified(settings state.BackupSettings, repository string) bool {
	neverRead := settings.Paused && settings.Verification.Time == 0
	return neverRead || slices.Contains(settings.Verification.Suspects, repository)
}

// Verification names the volumes of the damaged repositories. It returns nil if nothing is known yet.
func (w Viewer) Verification(snap *state.Snapshot, v state.BackupVerification) *api.BackupVerification {
	if v.Time == 0 && len(v.Errors) == 0 {
		return nil
	}

	volumes := map[string]state.BackupVolume{}
	for _, b := range snap.Backups() {
		for _, saved := range b.Volumes {
			volumes[saved.Repository] = saved
		}
	}

	out := &api.BackupVerification{Time: v.Time}
	for _, repository := range slices.Sorted(maps.Keys(v.Errors)) {
		e := api.BackupVerifyError{Repository: repository, Error: v.Errors[repository]}
		if volume, ok := volumes[repository]; ok && w.Namespace(namespaceOf(volume)) {
			e.Namespace, e.Volume = namespaceOf(volume), volume.Name
		}
		out.Errors = append(out.Errors, e)
	}
	return out
}

// Status returns the part of the status that the state determines.
func (w Viewer) Status(snap *state.Snapshot, volumes []Volume) *api.BackupStatus {
	settings := snap.BackupSettings()
	out := &api.BackupStatus{Configured: settings.Location != "", Volumes: w.volumes(snap, volumes)}
	if !out.Configured {
		out.Disabled, out.Declined = settings.Writer != "", settings.Declined
		return out
	}

	out.Paused = settings.Paused
	for _, b := range slices.Backward(snap.OwnBackups()) {
		visible := w.Backup(snap, b)
		if out.Last == 0 {
			out.Last, out.Damaged = b.Time, len(visible.Damaged) > 0
		}
		if !visible.Partial {
			out.Complete = b.Time
			break
		}
	}

	if w.Operator {
		out.Settings = new(settingsOf(settings))
		out.Verification = w.Verification(snap, settings.Verification)
	}
	return out
}

// source identifies the data that one repository receives.
type source struct{ namespace, key, nodeID string }

func sourceOf(namespace, key, kind, nodeID string) source {
	if kind != api.VolumeTypeNamed {
		nodeID = ""
	}
	return source{namespace, key, nodeID}
}

// history summarizes the backups of a source.
type history struct {
	newest state.BackupVolume
	since  int64 // time of the oldest snapshot
}

func histories(backups []*state.Backup) map[source]history {
	all := map[source]history{}
	for _, b := range backups {
		for _, v := range b.Volumes {
			s := sourceOf(namespaceOf(v), v.Key, v.Type, v.NodeID)
			all[s] = history{newest: v, since: cmp.Or(all[s].since, v.Time)}
		}
	}
	return all
}

// volumes returns the status of the existing volumes, and of those that exist only in backups.
func (w Viewer) volumes(snap *state.Snapshot, existing []Volume) []api.BackupVolumeStatus {
	saved := histories(snap.OwnBackups())
	maps.DeleteFunc(saved, func(_ source, h history) bool { return w.hides(h.newest) })
	followRestores(snap, saved)

	out := []api.BackupVolumeStatus{}
	for _, v := range existing {
		row := api.BackupVolumeStatus{Key: v.Owner.Key, Namespace: v.Owner.Namespaces()[0], Name: v.Owner.Name,
			Type: v.Type, Coverage: coverage(snap, v)}
		if row.Coverage == api.BackupNotCovered {
			out = append(out, row)
			continue
		}

		for _, nodeID := range v.Nodes {
			s := sourceOf(row.Namespace, row.Key, v.Type, nodeID)
			out = append(out, saved[s].describe(snap, row, nodeID))
			delete(saved, s)
		}
	}

	for s, h := range saved {
		if h.newest.Snapshot != "" {
			row := api.BackupVolumeStatus{Key: s.key, Namespace: s.namespace, Name: h.newest.Name, Type: h.newest.Type,
				Coverage: api.BackupDeleted}
			out = append(out, h.describe(snap, row, s.nodeID))
		}
	}

	out = slices.DeleteFunc(out, func(v api.BackupVolumeStatus) bool { return !w.Namespace(v.Namespace) })
	slices.SortFunc(out, func(a, b api.BackupVolumeStatus) int {
		return slices.Compare([]string{a.Name, a.Namespace, a.Node, a.Coverage, a.Key},
			[]string{b.Name, b.Namespace, b.Node, b.Coverage, b.Key})
	})
	return out
}

func coverage(snap *state.Snapshot, v Volume) string {
	switch {
	case !slices.Contains([]string{api.VolumeTypePool, api.VolumeTypeCreated, api.VolumeTypeNamed}, v.Type):
		return api.BackupNotCovered
	case !snap.BacksUp(v.Owner.Key):
		return api.BackupExcluded
	case v.Type == api.VolumeTypePool:
		return api.BackupFromSnapshot
	}
	return api.BackupLive
}

// describe completes the status of a volume.
func (h history) describe(snap *state.Snapshot, row api.BackupVolumeStatus, nodeID string) api.BackupVolumeStatus {
	row.Node = cmp.Or(snap.Node(nodeID), &state.Node{Name: nodeID[:min(8, len(nodeID))]}).Name
	row.Time, row.Bytes = h.newest.Time, h.newest.Size()
	if row.Coverage == api.BackupFromSnapshot || row.Coverage == api.BackupLive {
		row.Error, row.Inconsistent = h.newest.Error, h.newest.Inconsistent
	}

	verification := snap.BackupSettings().Verification
	row.VerifyError = verification.Errors[h.newest.Repository]
	existed := h.since != 0 && h.since <= verification.Time
	if existed || row.VerifyError != "" {
		row.VerifiedAt = verification.Time
	}
	return row
}
