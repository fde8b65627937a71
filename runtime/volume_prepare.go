package runtime

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/runtime/internal/seed"
	"github.com/drover-io/drover/state"
)

// prepareVolumes fills the empty volumes of a task that is about to start, applies volume.group and creates sub-paths.
func (t *task) prepareVolumes(ctx context.Context, spec *TaskSpec) error {
	rec := t.a.record()
	order := make([]int, len(rec.task(t.name).VolumeMounts))
	for i := range order {
		order[i] = i
	}
	// A directory is no longer empty once a sub-path has been created in it.
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Compare(spec.Volumes[a].SubPath, spec.Volumes[b].SubPath)
	})

	for _, i := range order {
		if err := t.prepareVolume(ctx, rec, *spec, i); err != nil {
			return withoutErrorClass(fmt.Errorf("volume %q: %w", spec.Volumes[i].Name, err))
		}
	}
	spec.VolumeFiles = rec.volumeFiles(t.name, *spec)
	return nil
}

// prepareVolume prepares the task's volume mount with the index i.
func (t *task) prepareVolume(ctx context.Context, rec *record, spec TaskSpec, i int) error {
	m, declared := spec.Volumes[i], rec.task(t.name).VolumeMounts[i]
	if m.SubPath != "" && !filepath.IsLocal(m.SubPath) {
		return fmt.Errorf("sub_path %q is outside the volume: %w", m.SubPath, ErrNotRetryable)
	}

	request := rec.group().Volumes[declared.Volume]
	key := rec.volumeKey(&request)
	if !rec.group().Writes(declared.Volume) || t.a.r.cfg.Node().HostVolumes[key].ReadOnly {
		return nil
	}
	unlock, err := t.a.volumeLocks.LockContext(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()

	kind, group := rec.Volumes.Type(key), request.Group
	if kind == state.VolumeTypeNFS || kind == state.VolumeTypeSMB {
		group = nil // the server decides on owners
	}
	byDefault := spec.ImageDefaults && t.a.isClusterVolume(rec, key)
	fill := func(due bool) error {
		if !due || !*cmp.Or(declared.CopyFromImage, &byDefault) {
			return nil
		}
		return t.fillVolume(ctx, spec, m, group)
	}

	if m.ForImage {
		if err := t.adoptDirectory(ctx, rec, spec, m); err != nil {
			return err
		}
	}
	if err := fill(m.SubPath == ""); err != nil {
		return err
	}
	if err := t.copyTemplates(ctx, rec, spec, i); err != nil {
		return err
	}
	if err := t.a.prepareDirectory(ctx, key, kind, m, group); err != nil {
		return wrapDiskFull(err)
	}
	return fill(m.SubPath != "")
}

// isClusterVolume reports whether a volume is not a host_volume of the agent, whose directory is the operator's.
func (a *alloc) isClusterVolume(rec *record, key string) bool {
	return rec.Volumes.Type(key) != "" || a.r.cfg.Volume != nil && a.r.cfg.Volume(key) != ""
}

// fillVolume copies the image's files into the mounted directory if that is empty.
func (t *task) fillVolume(ctx context.Context, spec TaskSpec, m VolumeMount, group *int) error {
	images, ok := t.driver.driver.(ImageReader)
	if !ok {
		return nil
	}

	v := seed.Volume{Root: m.Source, SubPath: m.SubPath, Target: m.Destination, Group: group, NodeID: t.a.r.cfg.NodeID}
	err := v.Fill(ctx, func(read func(root string) error) error { return images.ReadImage(ctx, spec, read) })

	const skip = "set copy_from_image = false in its volume_mount"
	switch {
	case errors.Is(err, seed.ErrRefused):
		t.warn(fmt.Sprintf("volume %q: %v; give root access to the storage, or %s", m.Name, err, skip))
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return fmt.Errorf("no space for the image's files in %s; enlarge the volume, or %s", m.Destination, skip)
	case err != nil:
		return fmt.Errorf("copy %s from the image (to skip this, %s): %w", m.Destination, skip, err)
	}
	return nil
}

// prepareDirectory applies volume.group and creates the sub-path of a mount.
func (a *alloc) prepareDirectory(ctx context.Context, key, kind string, m VolumeMount, group *int) (err error) {
	switch {
	case group != nil:
		err = a.setVolumeGroup(ctx, key, m.Source, *group)
	case a.record().followsDocker(): // the modes are those that Docker gives
	case kind == state.VolumeTypePool && (m.SubPath != "" || a.record().Pod != nil):
		// With a sub-path in it, Give does not recognize it as new. The containers of a pod have different users.
		err = changeNewVolume(m.Source, func(root *os.File) error { return root.Chmod(0o777) })
	}
	if err != nil || m.SubPath == "" {
		return err
	}

	mkdir := safefs.MkdirLikeRoot
	if a.record().Pod != nil {
		mkdir = safefs.MkdirWithRootMode
	}
	if err := mkdir(m.Source, m.SubPath); err != nil {
		return fmt.Errorf("create sub_path %s: %w", m.SubPath, err)
	}
	return nil
}

// setVolumeGroup applies volume.group once per allocation, so that it does not undo what an earlier task has set.
func (a *alloc) setVolumeGroup(ctx context.Context, key, root string, gid int) error {
	done := filepath.Join(a.dir, fmt.Sprintf(".group-%x", sha256.Sum256([]byte(key))))
	if _, err := os.Stat(done); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	set := safefs.SetGroup
	if p := a.record().Pod; p != nil && p.FSGroupChange != state.FSGroupOnRootMismatch {
		set = safefs.ResetGroup
	}
	if err := set(ctx, root, gid); err != nil {
		return fmt.Errorf("change the group to %d: %w", gid, err)
	}
	return os.WriteFile(done, nil, 0o600)
}
