package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/sources"
)

// DownloadUser is the UID (nobody) that downloads artifacts when the agent runs as root.
const DownloadUser = 65534

// Fetched is the name of a downloaded artifact within its download directory.
const Fetched = "fetched"

const artifactsName = ".artifacts" // in the allocation's directory; task names cannot start with a dot

// Download describes an artifact to download, after interpolation.
type Download struct {
	Source   string
	Options  map[string]string
	Headers  map[string]string
	Mode     string // one of the state.Artifact constants
	Insecure bool

	LocalFiles *LocalFiles // node files that are allowed as the source
	Namespace  string      // whose share of the node's memory the download uses
}

// fetchArtifacts downloads the artifacts that the task does not have yet. Each artifact is moved to its destination
// when it is complete and is then recorded, so after a crash only the download in progress is repeated.
func (t *task) fetchArtifacts(ctx context.Context) error {
	rec := t.a.record()
	artifacts := rec.task(t.name).Artifacts
	if t.record().Fetched >= len(artifacts) {
		return nil
	}
	if t.a.r.cfg.Download == nil {
		return fmt.Errorf("this node cannot download artifacts: %w", ErrNotRetryable)
	}
	in, err := t.a.envInput(rec, t.name)
	if err != nil {
		return err
	}
	env, err := in.environment()
	if err != nil {
		return err
	}
	s := newScope(in.node, env)
	for i := t.record().Fetched; i < len(artifacts); i++ {
		if err := t.fetchArtifact(ctx, in, s, &artifacts[i]); err != nil {
			return err
		}
		if err := t.a.saveOrFail(ctx, t.change(func(tr *taskRecord) { tr.Fetched = i + 1 })); err != nil {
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
	d.Namespace = t.a.record().Alloc.Namespace
	shown := sources.Redact(d.Source)
	t.a.saveBestEffort(t.change(nil, newEvent(EventArtifacts, "downloading %s", shown)))
	dir, err := t.downloadDir()
	if err != nil {
		return fmt.Errorf("create a download directory for %s: %w", shown, wrapDiskFull(err))
	}
	defer func() {
		if err := safefs.RemoveTree(dir); err != nil { // otherwise it is removed with the allocation
			t.a.log.Warn("cannot remove a download directory", "task", t.name, "error", err)
		}
	}()
	if err := t.a.r.cfg.Download(ctx, dir, d); err != nil {
		return fmt.Errorf("%s: %w", shown, err)
	}

	owner := 0
	if a.Chown {
		owner = DownloadUser // until Give; this still rejects a tree that is too deep to install
	}
	if err := chownDownloaded(dir, Fetched, owner, owner); err != nil {
		return fmt.Errorf("%s: %w", shown, err)
	}
	if err := t.a.installArtifact(dir, to); err != nil {
		return fmt.Errorf("%s: move to %s: %w", shown, a.RelativeDest, wrapDiskFull(err))
	}
	return nil
}

// download interpolates an artifact and returns its destination relative to the allocation's directory.
func (in envInput) download(s scope, a *state.Artifact) (d Download, to string, err error) {
	if to, err = in.resolvePath(s, a.RelativeDest, a.Place); err != nil {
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

// downloadDir creates an empty directory for one download. The name is unique because a download process of a killed
// agent may still be running.
func (t *task) downloadDir() (string, error) {
	own := filepath.Join(t.a.dir, artifactsName, t.name)
	if err := safefs.RemoveTree(own); err != nil {
		t.a.log.Warn("cannot remove an old download directory", "task", t.name, "error", err)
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

// addChownArtifacts adds the artifacts that the task's user should own to the specification. It does so only before the
// first start, because the task may change the ownership afterwards.
func (in *envInput) addChownArtifacts(root string, started bool) error {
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
		to, err := in.resolvePath(s, a.RelativeDest, a.Place)
		if err != nil {
			return err
		}
		in.spec.Files = append(in.spec.Files, TaskFile{Root: root, Path: to, UID: -1, GID: -1, downloaded: true})
	}
	return nil
}

// chownDownloaded changes the owner of the files at or below a path that belong to DownloadUser. It skips other files,
// which a task may have created.
func chownDownloaded(root, rel string, uid, gid int) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return safefs.ReplaceOwner(root, rel, DownloadUser, uid, gid)
}

// installArtifact moves a download to its destination. It merges into existing directories, replaces existing files and
// follows no symbolic links.
func (a *alloc) installArtifact(dir, to string) error {
	if err := checkLogLinks(dir, to); err != nil {
		return err
	}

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
	return moveEntry(from, Fetched, parent, base)
}

// checkLogLinks rejects a download that would put a symbolic link among the logs, which collectors read as root.
func checkLogLinks(dir, to string) error {
	rel, err := filepath.Rel(to, logsName)
	if err != nil || !filepath.IsLocal(rel) {
		return err
	}
	logs, err := safefs.Open(dir, path.Join(Fetched, rel), unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return err
	}
	defer logs.Close()

	entries, err := logs.ReadDir(-1)
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Type() == os.ModeSymlink }) {
		return fmt.Errorf("%s cannot contain symbolic links; choose another destination: %w", logsName, ErrNotRetryable)
	}
	return err
}

func moveEntry(from int, name string, to int, as string) error {
	var dstStat, srcStat unix.Stat_t
	err := unix.Fstatat(to, as, &dstStat, unix.AT_SYMLINK_NOFOLLOW)
	if err == nil {
		err = unix.Fstatat(from, name, &srcStat, unix.AT_SYMLINK_NOFOLLOW)
	}
	isDir := srcStat.Mode&unix.S_IFMT == unix.S_IFDIR
	switch {
	case errors.Is(err, unix.ENOENT):
		return renameOrCopy(from, name, to, as)
	case err != nil:
		return err
	case isDir != (dstStat.Mode&unix.S_IFMT == unix.S_IFDIR):
		return fmt.Errorf("%s already exists, and a file and a directory cannot replace each other: %w", as,
			ErrNotRetryable)
	case !isDir:
		return renameOrCopy(from, name, to, as)
	}
	return mergeDir(from, name, to, as)
}

// mergeDir moves the contents of one directory into another.
func mergeDir(from int, name string, to int, as string) error {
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
		if err := moveEntry(source, name, target, name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// LocalFiles specifies which files of a node a job may use as the source of an artifact or an image. nil allows all.
type LocalFiles = sources.Local

// localFiles returns the node files that a task may use as sources. A task outside a container can read the node's
// files anyway, so only the data directory is denied to it. The same applies to an allocation that was placed before
// the cluster enforced this limit.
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

// inheritedFiles returns the paths that the allocation's namespace used before file sources required the node's
// permission. They stay allowed so that existing jobs can still replace their allocations.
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
