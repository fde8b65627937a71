package runtime

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// prepareVolumes applies volume.group and creates the sub-paths of a task that is about to start.
func (t *task) prepareVolumes(ctx context.Context, spec TaskSpec) error {
	rec := t.a.record()
	for i, m := range rec.task(t.name).VolumeMounts {
		if m.SubPath == "" && rec.group().Volumes[m.Volume].Group == nil {
			continue
		}
		if err := t.a.prepareVolume(ctx, rec, m.Volume, spec.Volumes[i]); err != nil {
			return withoutErrorClass(fmt.Errorf("volume %q: %w", spec.Volumes[i].Name, wrapDiskFull(err)))
		}
	}
	return nil
}

func (a *alloc) prepareVolume(ctx context.Context, rec *record, label string, m VolumeMount) error {
	if m.SubPath != "" && !filepath.IsLocal(m.SubPath) {
		return fmt.Errorf("sub_path %q is outside the volume: %w", m.SubPath, ErrNotRetryable)
	}

	request := rec.group().Volumes[label]
	key := rec.volumeKey(&request)
	if !rec.group().Writes(label) || a.r.cfg.Node().HostVolumes[key].ReadOnly {
		return nil
	}
	unlock, err := a.volumeLocks.LockContext(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()

	kind := rec.Volumes.Type(key)
	switch {
	case slices.Contains([]string{state.VolumeTypeNFS, state.VolumeTypeSMB}, kind): // the server decides on owners
	case request.Group != nil:
		err = a.setVolumeGroup(ctx, key, m.Source, *request.Group)
	case kind == state.VolumeTypePool: // with a sub-path in it, Give no longer recognizes the volume as new
		err = changeNewVolume(m.Source, func(root *os.File) error { return root.Chmod(0o777) })
	}
	if err != nil || m.SubPath == "" {
		return err
	}

	if err := safefs.MkdirLikeRoot(m.Source, m.SubPath); err != nil {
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

	if err := safefs.SetGroup(ctx, root, gid); err != nil {
		return fmt.Errorf("change the group to %d: %w", gid, err)
	}
	return os.WriteFile(done, nil, 0o600)
}
