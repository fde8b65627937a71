package apply

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// copiesOf returns the copies of a project's files that its job mounts. j may be nil.
func copiesOf(j *state.Job) (names []string) {
	if j == nil {
		return nil
	}

	for _, use := range j.VolumeUses() {
		if isCopy(use.Name) {
			names = append(names, use.Name)
		}
	}
	return names
}

// checkMounts refuses to replace the project's files in a service with nothing, or with an old copy.
func (o *applyOptions) checkMounts(ctx context.Context, c *api.Client) error {
	j := o.storedProject
	if j == nil {
		return nil
	}

	for _, m := range o.project.Mounts {
		if m.Empty && !isCopy(m.Volume) && mountsProjectFiles(j, m) {
			return fmt.Errorf("nothing was applied because %s is missing or empty, and service %q would lose the "+
				"files in %s\n  Restore or build them. To go without them, remove the mount", m.Path, m.Service,
				m.Target)
		}
		if m.State != compose.CopyAbandoned || j.Stop {
			continue
		}

		v, err := filler{c: c, job: j}.volume(ctx, m.Volume)
		if err != nil {
			return err
		}
		if v != nil && !v.Unfilled && v.Status != api.VolumeDeleting {
			return fmt.Errorf("nothing was applied because service %q would return to the older files in volume %q: "+
				"%s is now writable, unreadable or too large to follow the project\n"+
				"  To start from the project's files, run %s\n  To use the volume's files, first run %s",
				m.Service, m.Volume, m.Path, wording.InlineCommand("volume delete", j.Namespace, m.Volume),
				wording.InlineCommand("job stop", j.Namespace, j.ID))
		}
	}
	return nil
}

// mountsProjectFiles reports whether a stored job has a copy or templates at the target of a mount.
func mountsProjectFiles(j *state.Job, m compose.Mount) bool {
	for _, g := range j.TaskGroups {
		t := g.Task(m.Service)
		if t == nil {
			continue
		}

		hasCopy := func(v state.VolumeMount) bool {
			return v.Destination == m.Target && isCopy(g.Volumes[v.Volume].Source)
		}
		binds, _ := values.List(t.Config["volumes"]) // the conversion writes a list
		return slices.ContainsFunc(t.VolumeMounts, hasCopy) || slices.ContainsFunc(binds, func(bind string) bool {
			source, target, _ := strings.Cut(strings.TrimSuffix(bind, ":ro"), ":")
			return target == m.Target && rendersFiles(t, source)
		})
	}
	return false
}

// rendersFiles reports whether a task's templates render a file, or a directory with more than hidden files.
func rendersFiles(t *state.Task, source string) bool {
	return slices.ContainsFunc(t.Templates, func(f state.Template) bool {
		isHidden := strings.HasPrefix(path.Base(f.DestPath), ".")
		return f.DestPath == source || (strings.HasPrefix(f.DestPath, source+"/") && !isHidden)
	})
}

// warnOfMounts names the mounts that do not get the project's files, and the volumes that are no longer mounted.
func (o *applyOptions) warnOfMounts(a *cli.App) {
	for _, m := range o.project.Mounts {
		switch {
		case m.State == compose.CopyKept && m.Empty:
			o.warn(a, fmt.Sprintf("%s is missing or empty, so service %q keeps the files that it has in %s",
				m.Path, m.Service, m.Target))
		case m.State == compose.CopyNotMade:
			o.warn(a, fmt.Sprintf("edits in %s do not reach service %q, because the token may not create volumes",
				m.Path, m.Service))
		}
	}

	if o.storedProject != nil {
		warnOfDroppedVolumes(a, o.storedProject, o.projectJob)
	}
}

// checkKeptCopies returns an error for the edits of read-only files that the token cannot deliver.
func (o *applyOptions) checkKeptCopies() error {
	if o.project == nil {
		return nil
	}

	var errs []error
	for _, m := range o.project.Mounts {
		if m.State == compose.CopyKept && !m.Empty {
			errs = append(errs, fmt.Errorf("service %q keeps its earlier copy of %s, because the token may not create "+
				"volumes; the other changes are not affected\n  Apply the project with a token that has %s", m.Service,
				m.Path, api.CapVolumeWrite))
		}
	}
	return errors.Join(errs...)
}
