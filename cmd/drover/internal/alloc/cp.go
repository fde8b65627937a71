package alloc

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/archive"
)

// NewCpCommand returns the `alloc cp` command.
func NewCpCommand(a *cli.App) *cobra.Command {
	var task string
	var container bool
	cmd := &cobra.Command{
		Use:   "cp <allocation|job>:<path> <local> | <local> <allocation|job>:<path>",
		Short: "Copy files to or from an allocation",
		Long: "Copy a file or directory between an allocation and the local file system.\n\n" + pathsHelp + `

The writable locations are alloc/data and each task's local and tmp directories.
Copied files are owned by the owner of the destination directory.

With --container, the path is any path in a running task's container, including
its volumes. The destination must be an existing directory, and the image must
have tar. Files are read and written as the task's user.`,
		Example: `  drover alloc cp hello:alloc/data/report.txt .
  drover alloc cp ./conf 8f3c:/local/conf
  drover alloc cp 8f3c:web/local/cache /tmp/cache
  drover alloc cp --container --task web shop:/etc/nginx .`,
		SuggestFor: []string{"copy", "scp"},
		Args:       cli.RangeArgs(2, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			from, to := parseLocations(args[0], args[1])
			switch {
			case from.ref == "" && to.ref == "":
				return errors.New("one of the paths must specify an allocation or job, such as hello:alloc/data/x.txt")
			case from.ref != "" && to.ref != "":
				return errors.New("one of the paths must be local; to copy between allocations, copy to a local path " +
					"first")
			}
			resolve := a.ResolveAlloc
			if to.ref != "" || container {
				resolve = a.ResolveAllocForWrite
			}
			x, err := resolve(ctx, c, from.ref+to.ref, false)
			if err != nil {
				return err
			}
			cp := copier{app: a, client: c, base: api.FileRequest{AllocID: x.ID, Task: task}}
			download, upload := cp.download, cp.upload
			if container {
				a.ReportChoice(ctx, c, from.ref+to.ref, x)
				download, upload = cp.downloadFromContainer, cp.uploadToContainer
			}

			if from.ref != "" {
				return download(ctx, from.path, to.path)
			}
			return upload(ctx, from.path, to.path)
		}),
	}
	cmd.Flags().StringVar(&task, "task", "", "`task` whose /local and /tmp to use, if the allocation has several tasks")
	cmd.Flags().BoolVar(&container, "container", false, "use a path in the task's container")
	return cmd
}

// location is the source or destination of a copy. ref names an allocation or job, and is empty for a local path.
type location struct{ ref, path string }

// parseLocations parses the source and destination of a copy, such as "hello:path" and "file". An argument with a slash
// before the colon is normally a local path. Job IDs can also contain slashes, so if both arguments look local and only
// one could name a job, that one is treated as remote.
func parseLocations(a, b string) (from, to location) {
	from, to = parseLocation(a), parseLocation(b)
	maybeRemote := func(s string) bool {
		return strings.Contains(s, ":") && !strings.ContainsAny(s[:1], "./:") && !filepath.IsAbs(s)
	}
	switch {
	case from.ref != "" || to.ref != "" || maybeRemote(a) == maybeRemote(b):
	case maybeRemote(a):
		from = remoteLocation(a)
	default:
		to = remoteLocation(b)
	}
	return from, to
}

func parseLocation(s string) location {
	ref, _, ok := strings.Cut(s, ":")
	isPath := strings.Contains(ref, "/") || filepath.IsAbs(s) // on Windows, the colon may follow a drive letter
	if !ok || ref == "" || isPath || ref == "." || ref == ".." {
		return location{path: s}
	}
	return remoteLocation(s)
}

func remoteLocation(s string) location {
	ref, rest, _ := strings.Cut(s, ":")
	return location{ref: ref, path: cmp.Or(rest, "/")}
}

// copier copies files to and from one allocation.
type copier struct {
	app    *cli.App
	client *api.Client
	base   api.FileRequest
	copied int // number of files copied
}

func (cp *copier) request(p string) api.FileRequest {
	r := cp.base
	r.Path = p
	return r
}

// download copies files from the allocation. Like cp -r, it copies into the destination if that is a directory, and
// otherwise uses the destination as the new name.
func (cp *copier) download(ctx context.Context, from, to string) error {
	info, err := cp.client.StatFile(ctx, cp.request(from))
	if err != nil {
		return withListHint(err, cli.ShortID(cp.base.AllocID, false))
	}
	if local, err := os.Stat(to); err == nil && local.IsDir() || strings.HasSuffix(filepath.ToSlash(to), "/") {
		to = filepath.Join(to, path.Base(path.Clean("/"+from)))
	}
	dir, name := to, ""
	if info.IsDir {
		err = makeDir(to, parsePerm(info.FileMode))
	} else {
		dir, name = filepath.Split(to)
	}
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(cmp.Or(dir, "."))
	if err != nil {
		return err
	}
	defer root.Close()
	body, err := cp.client.PackFiles(ctx, cp.request(from))
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read-only, so the error is irrelevant
	if err := cp.unpack(root, name, body); err != nil {
		return fmt.Errorf("copy from the allocation: %w", err)
	}
	fmt.Fprintf(cp.app.Out, "Copied %s to %s.\n", cli.Plural(cp.copied, "file"), to)
	return nil
}

// makeDir creates a directory unless it exists. Missing parents get the default mode.
func makeDir(name string, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(filepath.Clean(name)), 0o755); err != nil {
		return err
	}
	return os.MkdirAll(name, archive.DirMode(mode))
}

// parsePerm returns the permissions in a mode such as "drwxr-x---".
func parsePerm(mode string) (perm fs.FileMode) {
	for _, c := range mode {
		perm <<= 1
		if c != '-' {
			perm |= 1
		}
	}
	return perm.Perm()
}

// unpack extracts a tar archive under root, which no entry can escape. If name is set, it replaces the name of the
// archive's only file.
func (cp *copier) unpack(root *os.Root, name string, r io.Reader) error {
	return archive.Walk(archive.NewReader(r, archive.Limits{}), func(h *tar.Header, content io.Reader) error {
		if h.Typeflag == tar.TypeLink { // agents send none
			return nil
		}
		return cp.extractEntry(root, cmp.Or(name, h.Name), h, content)
	})
}

// extractEntry extracts an entry under the name to. It skips devices, named pipes and the links that lead out of root.
func (cp *copier) extractEntry(root *os.Root, to string, h *tar.Header, r io.Reader) error {
	renamed := *h
	renamed.Name = filepath.Clean(to)
	if !filepath.IsLocal(renamed.Name) {
		return fmt.Errorf("archive entry %q is outside the target directory", h.Name)
	}
	if h.Typeflag == tar.TypeSymlink && linksOutside(renamed.Name, h.Linkname) {
		fmt.Fprintf(cp.app.Err, "Warning: skipped link %s: its target %s is outside the copied directory\n",
			cli.OneLine(h.Name), cli.OneLine(h.Linkname))
		return nil
	}

	x := archive.Extractor{Root: root, Overwrite: archive.InPlace, Perm: archive.Perm}
	switch err := x.Extract(&renamed, r); {
	case errors.Is(err, archive.ErrType):
		return nil
	case err != nil && h.Typeflag == tar.TypeSymlink && runtime.GOOS == "windows": // most users may not create links
		fmt.Fprintf(cp.app.Err, "Warning: skipped link %s: %s\n", cli.OneLine(h.Name), cli.OneLine(err.Error()))
		return nil
	case err != nil, h.Typeflag == tar.TypeDir:
		return err
	}

	cp.copied++
	if h.Typeflag == tar.TypeSymlink || h.Typeflag == tar.TypeLink {
		return nil
	}
	return root.Chtimes(renamed.Name, h.ModTime, h.ModTime)
}

// linksOutside reports whether the target of a link is outside the directory to which the link's name is relative.
func linksOutside(name, target string) bool {
	absolute := path.IsAbs(filepath.ToSlash(target)) || filepath.VolumeName(target) != ""
	return absolute || !filepath.IsLocal(filepath.Join(filepath.Dir(name), target))
}

// uploadPerm returns the permissions of a local file in the allocation. Windows reports every file as writable by all
// and as not executable, so its files get the mode that Docker gives them.
func uploadPerm(info fs.FileInfo) fs.FileMode {
	if runtime.GOOS == "windows" {
		return 0o755
	}
	return info.Mode().Perm()
}

// upload copies files to the allocation, with the same destination rules as cp -r.
func (cp *copier) upload(ctx context.Context, from, to string) error {
	local, err := os.Stat(from)
	if err != nil {
		return err
	}
	dir, name := path.Split(path.Clean("/" + to))
	info, err := cp.client.StatFile(ctx, cp.request(to))
	switch {
	case err == nil && info.IsDir:
		dir, name = to, filepath.Base(filepath.Clean(from))
	case err == nil && local.IsDir():
		return fmt.Errorf("cannot overwrite file %s in the allocation with directory %s", to, from)
	case err != nil && !cli.IsNotFound(err):
		return err
	case err != nil && strings.HasSuffix(to, "/"):
		return fmt.Errorf("directory %s does not exist in the allocation", to)
	}
	if name == "." || name == ".." {
		abs, err := filepath.Abs(from)
		if err != nil {
			return err
		}
		name = filepath.Base(abs)
	}
	if from, err = filepath.EvalSymlinks(from); err != nil {
		return err
	}
	r, w := io.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() { _ = w.CloseWithError(cp.pack(w, from, name)) }) // CloseWithError always returns nil
	err = cp.client.UnpackFiles(ctx, cp.request(dir), r)
	_ = r.Close() // unblocks the writer
	wg.Wait()
	if err != nil {
		return err
	}
	fmt.Fprintf(cp.app.Out, "Copied %s to %s.\n", cli.Plural(cp.copied, "file"), path.Join(dir, name))
	return nil
}

// pack writes the file or directory at from to a tar archive, under the given name.
func (cp *copier) pack(w io.Writer, from, name string) error {
	tw := tar.NewWriter(w)
	err := filepath.WalkDir(from, func(p string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, p)
		if err != nil {
			return err
		}
		return cp.packEntry(tw, p, path.Join(name, filepath.ToSlash(rel)), info)
	})
	if err != nil {
		return err // without a trailer, so that the node rejects the archive
	}
	return tw.Close()
}

func (cp *copier) packEntry(tw *tar.Writer, p, name string, info fs.FileInfo) error {
	h := &tar.Header{Name: name, Mode: int64(uploadPerm(info)), ModTime: info.ModTime()}
	switch {
	case info.IsDir():
		h.Typeflag, h.Name = tar.TypeDir, name+"/"
		return tw.WriteHeader(h)
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(p)
		if err != nil {
			return err
		}
		if linksOutside(name, target) {
			fmt.Fprintf(cp.app.Err, "Warning: skipped link %s: its target %s is outside the copied directory\n",
				p, target)
			return nil
		}
		h.Typeflag, h.Linkname = tar.TypeSymlink, filepath.ToSlash(target)
		cp.copied++
		return tw.WriteHeader(h)
	case !info.Mode().IsRegular():
		fmt.Fprintf(cp.app.Err, "Warning: skipped %s: not a regular file\n", p)
		return nil
	}
	f, err := os.Open(p)
	if err != nil {
		return err
	}
	defer f.Close()
	h.Typeflag, h.Size = tar.TypeReg, info.Size()
	if err := tw.WriteHeader(h); err != nil {
		return err
	}
	cp.copied++
	_, err = io.CopyN(tw, f, h.Size)
	return err
}
