package runtime

import (
	"context"
	"errors"
	"io"
	"path"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// The leader has a node create a volume while that node starts the allocation. A task reports that it is waiting only
// after creationWait.
const creationWait, creationPoll = 5 * time.Second, 50 * time.Millisecond

// awaitNewVolumes waits for the directories of a task's volumes that are being created. An older directory of the same
// name does not count, because the new one replaces it. It returns errors like mountVolumes.
func (a *alloc) awaitNewVolumes(ctx context.Context, rec *record, task string) (string, error) {
	if rec.Volumes == nil || len(rec.Volumes.NewDirs) == 0 || a.r.cfg.Volume == nil {
		return "", nil
	}

	ctx, cancel := context.WithTimeout(ctx, creationWait)
	defer cancel()
	for _, key := range rec.taskVolumeKeys(rec.task(task)) {
		for dir := rec.Volumes.NewDirs[key]; dir != "" && filepath.Base(a.r.cfg.Volume(key)) != dir; {
			if pause.For(ctx, creationPoll) != nil {
				_, name := state.SplitVolumeKey(key)
				return mountFailure(VolumeUse{Name: name}, errors.New("it is not created yet; see `drover health`"))
			}
		}
	}
	return "", nil
}

// volumeFiles returns TaskSpec.VolumeFiles: what copy_from has copied, and the empty directories of volume.create that
// get no owner from the image.
func (r *record) volumeFiles(task string, spec TaskSpec) (files []TaskFile) {
	for i, declared := range r.task(task).VolumeMounts {
		m := spec.Volumes[i]
		mounted := TaskFile{Root: m.Source, Path: path.Clean(m.SubPath)}
		ignoresImage := declared.CopyFromImage != nil && !*declared.CopyFromImage

		switch {
		case m.ReadOnly:
		case declared.CopyFrom != "":
			copied := copiedFiles(spec, task, declared.CopyFrom, m.SubPath)
			if _, isFile := copied[mounted.Path]; !isFile {
				files = append(files, mounted)
			}
			for name, from := range copied {
				if from.UID < 0 {
					files = append(files, TaskFile{Root: m.Source, Path: name})
				}
			}
		case ignoresImage && r.group().Volumes[declared.Volume].Create && mounted.isEmptyDir():
			files = append(files, mounted)
		}
	}
	return files
}

func (f TaskFile) isEmptyDir() bool {
	dir, err := openInVolume(f.Root, f.Path)
	if err != nil {
		return false
	}
	defer dir.Close() // read-only

	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// giveVolumeFile changes the owner of one of TaskSpec.VolumeFiles, if it still belongs to root.
func giveVolumeFile(f TaskFile, uid, gid int) error {
	file, err := openInVolume(f.Root, f.Path)
	if err != nil {
		return nil // a task has deleted it, or replaced it with a link
	}
	defer file.Close() // read-only

	var st unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &st); err != nil || st.Uid != 0 || st.Gid != 0 {
		return err
	}
	return file.Chown(uid, gid)
}
