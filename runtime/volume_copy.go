package runtime

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// copyTemplates applies copy_from to the task's volume mount with the index i.
func (t *task) copyTemplates(ctx context.Context, rec *record, spec TaskSpec, i int) error {
	m, from := spec.Volumes[i], rec.task(t.name).VolumeMounts[i].CopyFrom
	if from == "" {
		return nil
	}

	files := copiedFiles(spec, t.name, from, m.SubPath)
	if _, replacesRoot := files["."]; len(files) == 0 || replacesRoot {
		return fmt.Errorf("copy_from: %s must be a directory of templates, or a template's file together with "+
			"sub_path: %w", from, ErrNotRetryable)
	}

	unlock, err := t.a.r.copyLocks.LockContext(ctx, m.Source)
	if err != nil {
		return err
	}
	defer unlock()

	c := volumeCopier{root: m.Source, mounted: path.Clean(m.SubPath)}
	err = c.update(files)
	if len(c.kept) > 0 {
		t.addWarning(fmt.Sprintf("volume %q: the job has removed files, or replaced some that were changed in the "+
			"volume; their former contents are in %s", m.Name, strings.Join(c.kept, ", ")))
	}
	if len(c.adopted) > 0 {
		t.addWarning(fmt.Sprintf("volume %q already has other versions of %s; they are used until you edit the job's",
			m.Name, strings.Join(c.adopted, ", ")))
	}
	return err
}

// copiedFiles returns the rendered templates at or below from, by their paths in the volume.
func copiedFiles(spec TaskSpec, task, from, subPath string) map[string]TaskFile {
	dir, rest, err := state.TaskDir(from)
	if err != nil {
		return nil
	}

	files := map[string]TaskFile{}
	for _, f := range spec.Files {
		if below, ok := strings.CutPrefix(f.Path+"/", path.Join(task, dir, rest)+"/"); ok && !f.downloaded {
			files[path.Join(".", subPath, below)] = f
		}
	}
	return files
}

// volumeCopier brings the files of one mount up to date. A file belongs to the tasks until its template changes.
type volumeCopier struct {
	root    string
	mounted string            // relative to root
	digests map[string]string // of the templates that were last copied, by path
	saved   []byte            // the record in the volume
	kept    []string          // files that hold replaced changes or removed files
	tracked bool              // the mount has had a copy, so a template without a digest is an edit
	adopted []string          // files that were there before the mount's first copy, and differ from their templates
}

func (c *volumeCopier) file(name string) TaskFile {
	return TaskFile{Root: c.root, Path: name, UID: -1, GID: -1}
}

// update records the new digests last, so that the next call completes an interrupted one.
func (c *volumeCopier) update(files map[string]TaskFile) error {
	before, err := c.file(taskconfig.CopyRecordName).read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if json.Unmarshal(before, &c.digests) != nil || c.digests == nil {
		c.digests = map[string]string{}
	}

	var gone []string
	for name := range c.digests {
		below := c.mounted == "." || strings.HasPrefix(name, c.mounted+"/")
		c.tracked = c.tracked || below || name == c.mounted
		if _, current := files[name]; below && !current {
			gone = append(gone, name)
		}
	}
	c.saved = before
	if err := c.markPending(files, gone); err != nil {
		return err
	}

	for _, name := range gone {
		if err := c.remove(name); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	for name, from := range files {
		if err := c.copy(name, from); err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
	}
	return c.save()
}

// pendingMark precedes the digest of a file whose update may have been interrupted.
const pendingMark = "?"

// markPending records which files are about to change. Otherwise a job that is reverted after an interrupted update
// would take new, missing or half-written files for changes by its tasks, and keep them.
func (c *volumeCopier) markPending(files map[string]TaskFile, gone []string) error {
	if !c.tracked {
		return nil
	}

	for _, name := range gone {
		c.digests[name] = pendingMark + c.lastDigest(name)
	}
	for name, from := range files {
		text, err := from.read()
		if err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
		if digest := taskconfig.CopyDigest(text); digest != c.digests[name] {
			c.digests[name] = pendingMark + cmp.Or(c.lastDigest(name), digest)
		}
	}
	return c.save()
}

func (c *volumeCopier) lastDigest(name string) string {
	return strings.TrimPrefix(c.digests[name], pendingMark)
}

// save writes the record if it has changed.
func (c *volumeCopier) save() error {
	text, err := json.Marshal(c.digests)
	if err != nil || bytes.Equal(c.saved, text) {
		return err
	}
	c.saved = text
	return writeSynced(c.file(taskconfig.CopyRecordName), text, 0o644)
}

// remove hides a file whose template is gone, unless a task has changed it. The volume may have its only copy.
func (c *volumeCopier) remove(name string) error {
	defer delete(c.digests, name)
	if text, err := c.file(name).read(); err == nil && taskconfig.CopyDigest(text) == c.lastDigest(name) {
		if err := c.keep(name); err != nil {
			return err
		}
		return unlinkBelow(c.root, name, 0)
	}
	return nil
}

func (c *volumeCopier) copy(name string, from TaskFile) error {
	text, readErr := from.read()
	info, statErr := os.Lstat(path.Join(from.Root, from.Path))
	if err := errs.First(readErr, statErr); err != nil {
		return err
	}

	to := TaskFile{Root: c.root, Path: name, UID: from.UID, GID: from.GID}
	current, err := to.read()
	existing := to.regularMode()
	missing, last := errors.Is(err, fs.ErrNotExist), c.digests[name]
	c.digests[name] = taskconfig.CopyDigest(text)

	switch {
	case missing && name == c.mounted: // the task cannot start without it
	case c.digests[name] == last, err == nil && bytes.Equal(current, text):
		return nil
	case !c.tracked && existing != 0:
		c.adopted = append(c.adopted, name)
		return nil
	case !missing && taskconfig.CopyDigest(current) != strings.TrimPrefix(last, pendingMark):
		if err := c.keep(name); err != nil {
			return err
		}
	}

	// Templates usually have one of these two modes, which must not undo the permissions that the file was given.
	mode := uint32(info.Mode().Perm())
	if existing != 0 && (mode == 0o644 || mode == 0o755) {
		mode = existing&0o777 | mode&0o111&(existing>>2)
	}
	return writeSynced(to, text, mode)
}

// regularMode returns the type and the mode of a regular file, or 0.
func (f TaskFile) regularMode() uint32 {
	parent, base, err := safefs.OpenParent(f.Root, f.Path)
	if err != nil {
		return 0
	}
	defer unix.Close(parent)

	var st unix.Stat_t
	if unix.Fstatat(parent, base, &st, unix.AT_SYMLINK_NOFOLLOW) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return 0
	}
	return st.Mode
}

// keep saves a file that is about to be replaced under a hidden name.
func (c *volumeCopier) keep(name string) error {
	parent, base, err := safefs.OpenParent(c.root, name)
	if err != nil {
		return err
	}
	defer unix.Close(parent)

	kept := fmt.Sprintf(".%.200s.%s", base, time.Now().UTC().Format("20060102-150405.000000"))
	if text, readErr := c.file(name).read(); readErr == nil {
		err = writeSynced(c.file(path.Join(path.Dir(name), kept)), text, c.file(name).regularMode()&0o777)
	} else { // a directory, a link or a large file
		err = unix.Renameat(parent, base, parent, kept)
	}
	if err != nil {
		return err
	}
	c.kept = append(c.kept, path.Join(path.Dir(name), kept))
	return nil
}

// writeSynced writes a file so that it survives a power cut. It does so in place if it can, because a running task that
// has mounted the file would otherwise go on writing to a deleted one.
func writeSynced(f TaskFile, text []byte, mode uint32) error {
	write := f.overwrite
	if f.Path == taskconfig.CopyRecordName || f.UID >= 0 || f.GID >= 0 {
		write = f.write
	}
	if err := write(text, mode); err != nil {
		return err
	}

	for _, name := range []string{f.Path, path.Dir(f.Path)} {
		file, err := openInVolume(f.Root, name)
		if err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// openInVolume opens a file or directory without following links. name may be ".".
func openInVolume(root, name string) (*os.File, error) {
	if name == "." {
		return os.Open(root)
	}
	return safefs.Open(root, name, unix.O_RDONLY, 0)
}
