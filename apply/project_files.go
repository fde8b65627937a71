package apply

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// A writable path is copied into its volume once, because its services own the files from then on. Each release
// records the seed, a digest of those files, so that an edit which would not arrive is refused.

// keepsOtherFiles reports whether a volume exists and has files, which the request has not chosen to keep.
func (v *Version) keepsOtherFiles(snap *state.Snapshot, name string) bool {
	key := snap.VolumeKey(v.Job.Namespace, name, false)
	row := snap.Volume(key)
	awaitsFiles := !snap.VolumeExists(key) || (row != nil && (row.Unfilled || row.Deleted))
	return !awaitsFiles && !slices.Contains(v.Project.KeepFiles, name)
}

// mergeSeeds replaces the checkout's seeds with those to record. It refuses an edit that would not reach its volume.
func (v *Version) mergeSeeds(snap *state.Snapshot, old project) error {
	merged := map[string]string{}
	maps.Copy(merged, old.release.Seeds)

	for _, volume := range slices.Sorted(maps.Keys(v.Record.Seeds)) {
		// A checkout that lacks just the files that Git ignores has not changed them.
		seed, earlier := v.Record.Seeds[volume], strings.Split(merged[volume], ",")
		all, _, _ := strings.Cut(seed, ",")
		if all != earlier[0] && slices.Contains(earlier, all) {
			continue
		}

		// The previous release would have recorded the files if the path had had any. Without any record, they may be
		// those of the volume. That is not assumed for the source of a build.
		wasEmpty := old.release.Project.Path != "" && old.uses(volume)
		isEdit := merged[volume] != "" || wasEmpty || slices.Contains(v.Project.BuildSources, volume)
		if all != earlier[0] && isEdit && v.keepsOtherFiles(snap, volume) {
			return v.refuseEdit(volume)
		}
		merged[volume] = seed
	}

	v.Record.Seeds = merged
	return nil
}

func (v *Version) refuseEdit(volume string) error {
	var name string
	var targets []string
	for s := range (project{Job: v.Job}).services() {
		for _, m := range s.VolumeMounts {
			if s.group.Volumes[m.Volume].Source == volume && !slices.Contains(targets, m.Destination) {
				name, targets = strings.TrimPrefix(s.pathOf(m), "./"), append(targets, m.Destination)
			}
		}
	}

	hint := "if the services only read them, add :ro to the mounts and --prune, and each apply delivers them. If the " +
		"image has the same code, remove the mount at " + strings.Join(targets, ", ") + ", which hides that. To keep " +
		"the volume's files, or after you have copied the changes with `drover cp`, add --keep-files " +
		wording.ShellQuote(name) + " (after `--` in `drover stack follow`)"
	return refusal(cause.FilesChanged, hint,
		"the files in %s have changed, and would not reach volume %q, which is filled only once", name, volume)
}

// checkMounts refuses to replace the files that follow the project with a volume that has none, or older ones.
func (v *Version) checkMounts(snap *state.Snapshot, old project) error {
	for s := range (project{Job: v.Job}).services() {
		before, found := old.service(s.Name)
		if !found {
			continue
		}

		was := before.sources(old.ID)
		for _, m := range s.VolumeMounts {
			volume, name := s.group.Volumes[m.Volume].Source, s.pathOf(m)
			stopsFollowing := was[m.Destination] == source{inProject: true} && strings.HasPrefix(name, ".")
			if !stopsFollowing || m.CopyFrom != "" || old.uses(volume) {
				continue
			}

			hasFiles := v.Record.Seeds[volume] != ""
			if !hasFiles && !slices.Contains(v.Project.KeepFiles, volume) {
				return refusal(cause.InputMissing, "restore or build them; to go without them, remove the mount",
					"%s is missing or empty, and service %q would lose the files in %s", name, s.Name, m.Destination)
			}
			if !old.Stop && v.keepsOtherFiles(snap, volume) {
				return refusal(cause.FilesChanged, "to start from the project's files, run "+
					wording.InlineCommand("volume delete", old.Namespace, volume)+"; to use the volume's files, add "+
					"--keep-files "+wording.ShellQuote(name),
					"service %q would return to the older files in volume %q: %s is now writable, unreadable or too "+
						"large to follow the project", s.Name, volume, name)
			}
		}
	}
	return nil
}
