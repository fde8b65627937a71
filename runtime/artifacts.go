package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/sources"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// DownloadUser is who fetches artifacts where the agent is root: nobody.
const DownloadUser = 65534

// Fetched is the name of a fetched artifact in its directory.
const Fetched = "fetched"

const artifactsName = ".artifacts" // below an allocation's directory; no task is called so

// Download is an artifact to fetch, without expressions.
type Download struct {
	Source   string
	Options  map[string]string
	Headers  map[string]string
	Mode     string // one of the state.Artifact constants
	Insecure bool

	LocalFiles *LocalFiles // that it may come from
}

// fetchArtifacts fetches what the task has not got yet. Each artifact appears at its destination whole, and is then
// recorded: whatever ends the agent, none is missing and none is fetched for nothing but the one that was under way.
func (t *task) fetchArtifacts(ctx context.Context) error {
	rec := t.a.record()
	all := rec.task(t.name).Artifacts
	if t.record().Fetched >= len(all) {
		return nil
	}
	if t.a.r.cfg.Download == nil {
		return fmt.Errorf("this node cannot fetch artifacts: %w", ErrNotRetryable)
	}
	in, err := t.a.input(rec, t.name)
	if err != nil {
		return err
	}
	env, err := in.environment()
	if err != nil {
		return err
	}
	s := newScope(in.node, env)
	for i := t.record().Fetched; i < len(all); i++ {
		if err := t.fetchArtifact(ctx, in, s, &all[i]); err != nil {
			return err
		}
		if err := t.a.save(ctx, t.change(func(tr *taskRecord) { tr.Fetched = i + 1 })); err != nil {
			return err
		}
	}
	return nil
}

func (t *task) fetchArtifact(ctx context.Context, in envInput, s scope, a *state.Artifact) error {
	d, to, err := in.download(s, a)
	if err != nil {
		return err
	}
	shown := sources.Hide(d.Source)
	t.a.note(t.change(nil, event(EventArtifacts, "downloading %s", shown)))
	dir, err := t.downloadDir()
	if err != nil {
		return fmt.Errorf("make a directory for %s: %w", shown, explainDisk(err))
	}
	defer func() {
		if err := os.RemoveAll(dir); err != nil { // goes with the allocation at the latest
			t.a.log.Warn("cannot remove a download", "task", t.name, "error", err)
		}
	}()
	if err := t.a.r.cfg.Download(ctx, dir, d); err != nil {
		return fmt.Errorf("%s: %w", shown, err)
	}
	if !a.Chown {
		if err := handOver(dir, Fetched, 0, 0); err != nil {
			return fmt.Errorf("%s: %w", shown, err)
		}
	}
	if err := t.a.settle(dir, to); err != nil {
		return fmt.Errorf("%s: move it to %s: %w", shown, a.RelativeDest, explainDisk(err))
	}
	return nil
}

// download fills in an artifact's expressions. to is where it goes, below the allocation's directory.
func (in envInput) download(s scope, a *state.Artifact) (d Download, to string, err error) {
	if to, err = in.place(s, a.RelativeDest, a.Place); err != nil {
		return d, "", fmt.Errorf("destination %w", err)
	}
	d = Download{Mode: a.GetterMode, Insecure: a.GetterInsecure, LocalFiles: in.spec.LocalFiles}
	if d.Source, err = s.expand(a.GetterSource); err != nil {
		return d, "", fmt.Errorf("source: %w", err)
	}
	options, err := s.expandAll(a.GetterOptions, "options")
	if err != nil {
		return d, "", err
	}
	headers, err := s.expandAll(a.GetterHeaders, "headers")
	d.Options, _ = options.(map[string]string)
	d.Headers, _ = headers.(map[string]string)
	return d, to, err
}

// downloadDir makes an empty directory for one download, which nobody else uses: the process of an agent that was
// killed may be about to end.
func (t *task) downloadDir() (string, error) {
	own := filepath.Join(t.a.dir, artifactsName, t.name)
	if err := os.RemoveAll(own); err != nil {
		t.a.log.Warn("cannot remove an old download", "task", t.name, "error", err)
	}
	if err := os.MkdirAll(own, 0o711); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(own, "")
	if err == nil && os.Geteuid() == 0 {
		err = os.Chown(dir, DownloadUser, DownloadUser)
	}
	return dir, err
}

// owned are the artifacts that the task's user is to own: until the task has started, when it may have its own wishes.
func (in *envInput) owned(root string, started bool) error {
	if started || !slices.ContainsFunc(in.task.Artifacts, func(a state.Artifact) bool { return a.Chown }) {
		return nil
	}
	env, err := in.environment()
	if err != nil {
		return err
	}
	s := newScope(in.node, env)
	for i := range in.task.Artifacts {
		a := &in.task.Artifacts[i]
		if !a.Chown {
			continue
		}
		to, err := in.place(s, a.RelativeDest, a.Place)
		if err != nil {
			return err
		}
		in.spec.Files = append(in.spec.Files, TaskFile{Root: root, Path: to, UID: -1, GID: -1, downloaded: true})
	}
	return nil
}

// handOver gives what the download's user has at or below a path to another one. Files of others are left alone: a task
// may have put them there.
func handOver(root, rel string, uid, gid int) error {
	if os.Geteuid() != 0 {
		return nil
	}
	dir, err := os.OpenRoot(root) // no link leads out of it
	if err != nil {
		return err
	}
	defer dir.Close()
	return fs.WalkDir(dir.FS(), rel, func(name string, e fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = e.Info()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		if st, ok := info.Sys().(*syscall.Stat_t); !ok || st.Uid != DownloadUser {
			return nil
		}
		return dir.Lchown(name, uid, gid)
	})
}

// settle moves what was fetched to its place. Directories that are there take it in, files are replaced, and links on
// the way are not followed.
func (a *alloc) settle(dir, to string) error {
	parts := strings.Split(to, "/")
	for i := range parts[1:] {
		if err := safefs.Mkdir(a.dir, path.Join(parts[:i+1]...), 0o755); err != nil {
			return err
		}
	}
	parent, base, err := safefs.OpenParent(a.dir, to)
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	from, err := safefs.Openat(unix.AT_FDCWD, dir, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer unix.Close(from)
	return move(from, Fetched, parent, base)
}

func move(from int, name string, to int, as string) error {
	var old, fresh unix.Stat_t
	err := unix.Fstatat(to, as, &old, unix.AT_SYMLINK_NOFOLLOW)
	if err == nil {
		err = unix.Fstatat(from, name, &fresh, unix.AT_SYMLINK_NOFOLLOW)
	}
	isDir := fresh.Mode&unix.S_IFMT == unix.S_IFDIR
	switch {
	case errors.Is(err, unix.ENOENT):
		return rename(from, name, to, as)
	case err != nil:
		return err
	case isDir != (old.Mode&unix.S_IFMT == unix.S_IFDIR):
		return fmt.Errorf("%s is there already, and one of the two is a directory: %w", as, ErrNotRetryable)
	case !isDir:
		return rename(from, name, to, as)
	}
	return merge(from, name, to, as)
}

// merge moves what is in one directory into another.
func merge(from int, name string, to int, as string) error {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW
	source, err := safefs.Openat(from, name, flags, 0)
	if err != nil {
		return err
	}
	dir := os.NewFile(uintptr(source), name)
	defer dir.Close()
	target, err := safefs.Openat(to, as, flags, 0)
	if err != nil {
		return err
	}
	defer unix.Close(target)
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := move(source, name, target, name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// LocalFiles says which files of a node a job may name as the source of an artifact or an image. nil allows all.
type LocalFiles = sources.Local

// localFiles is what a task may read of the node's files. Only the data directory is withheld from a task that sees
// those files anyway, and from an allocation that was placed before the cluster had such a limit.
func (a *alloc) localFiles(rec *record, inContainer bool) *LocalFiles {
	files := a.r.cfg.LocalFiles
	switch {
	case files == nil:
		return nil
	case inContainer && rec.Volumes != nil:
		return &LocalFiles{Allowed: slices.Concat(files.Allowed, rec.inheritedFiles()), DataDir: files.DataDir}
	}
	return &LocalFiles{Allowed: []string{"/"}, DataDir: files.DataDir}
}

// inheritedFiles are the paths that the allocation's namespace named before file sources needed the node's permission.
// Its stored jobs must still be able to replace their allocations.
func (r *record) inheritedFiles() (paths []string) {
	if r.Images == nil {
		return nil
	}
	for _, text := range r.Images.Inherited {
		if s, err := sources.Parse(text, nil); err == nil && s.URL.Scheme == "file" && !strings.Contains(text, "${") {
			paths = append(paths, s.URL.Path)
		}
	}
	return paths
}
