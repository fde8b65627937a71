package runtime

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	continuity "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/seed"
	"github.com/drover-io/drover/state"
)

// VolumeInspector is implemented by drivers whose images can declare VOLUME directories.
type VolumeInspector interface {
	// ImportedVolumes returns those of an imported image that the node holds.
	ImportedVolumes(ctx context.Context, digest string) ([]string, error)
	// TaskVolumes returns those of a task that the driver has.
	TaskVolumes(ctx context.Context, id TaskID) ([]string, error)
}

// ImageVolumeDir returns the directory below TaskSpec.ImageVolumes for a path in which links are resolved.
func ImageVolumeDir(imageVolumes, resolved string) string {
	return filepath.Join(imageVolumes, fmt.Sprintf("%.16x", sha256.Sum256([]byte(resolved))))
}

// adoptDirectory copies the directory that the task's last run has for a VOLUME into the empty volume that replaces it.
// The directory stays with its allocation, so a crash loses nothing, and a fallback to the old version finds it.
func (t *task) adoptDirectory(ctx context.Context, rec *record, spec TaskSpec, m VolumeMount) error {
	if rec.Moved || rec.Tasks[t.name].State.StartedAt != 0 {
		return nil
	}

	earlier := t.a.r.predecessors(rec)
	hasDirectories := func(a *alloc) bool {
		_, err := os.Lstat(filepath.Join(a.dir, volumesName, t.name))
		return !errors.Is(err, fs.ErrNotExist)
	}
	i := slices.IndexFunc(earlier, func(a *alloc) bool {
		old := a.record()
		return old.Tasks[t.name].State.StartedAt != 0 || (hasDirectories(a) && !old.requests(m.Name))
	})
	if i < 0 || !hasDirectories(earlier[i]) || earlier[i].record().requests(m.Name) {
		return nil
	}

	dir, err := t.findDirectory(ctx, spec, filepath.Join(earlier[i].dir, volumesName, t.name), m.Destination)
	if dir == "" {
		return err
	}

	if !earlier[i].record().Ended { // its order to stop has not arrived yet
		return fmt.Errorf("allocation %.8s still writes to %s: %w", earlier[i].id, m.Destination, ErrUnavailable)
	}

	// After a fallback, the volume has an older copy. Registering the job again selects a new volume.
	wroteVolume := func(a *alloc) bool {
		old := a.record()
		return old.requests(m.Name) && old.Tasks[t.name].Runs > 0 && earlier[i].record().succeeds(old)
	}
	if slices.ContainsFunc(earlier, wroteVolume) {
		return fmt.Errorf("allocation %.8s has newer data in %s; to copy it to a new volume, run the job again: %w",
			earlier[i].id, m.Destination, ErrNotRetryable)
	}

	v := seed.Volume{Root: m.Source, Target: "/", NodeID: t.a.r.cfg.NodeID}
	switch err := v.Fill(ctx, seed.Mounted(dir)); {
	case errors.Is(err, unix.ENOSPC): // a volume that cannot grow while it is mounted is larger at the next attempt
		return fmt.Errorf("no space yet for %s of allocation %.8s: %w", m.Destination, earlier[i].id, ErrUnavailable)
	case err != nil:
		return fmt.Errorf("copy %s from allocation %.8s: %w", m.Destination, earlier[i].id, err)
	}
	return nil
}

// findDirectory returns the directory below imageVolumes that was mounted at a path of the task's image, or "".
func (t *task) findDirectory(ctx context.Context, spec TaskSpec, imageVolumes, target string) (string, error) {
	existing := func(resolved string) (string, error) {
		dir := ImageVolumeDir(imageVolumes, resolved)
		if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
			return "", nil
		} else if err != nil {
			return "", err
		}
		return dir, nil
	}

	images, hasImage := t.driver.driver.(ImageReader)
	if dir, err := existing(target); dir != "" || err != nil || !hasImage {
		return dir, err
	}

	err := images.ReadImage(ctx, spec, func(root string) error {
		resolved, err := continuity.RootPath(root, target)
		target = path.Join("/", strings.TrimPrefix(resolved, root))
		return err
	})
	if err != nil {
		return "", err
	}
	return existing(target)
}

// requests reports whether the allocation has the volume with a name.
func (r *record) requests(name string) bool {
	return slices.ContainsFunc(r.volumeRequests(), func(v state.VolumeRequest) bool {
		return v.SourceOf(r.Alloc.Index) == name
	})
}
