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
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// NewCpCommand returns the `alloc cp` command.
func NewCpCommand(a *cli.App) *cobra.Command {
	var task string
	cmd := &cobra.Command{
		Use:   "cp <allocation|job>:<path> <local> | <local> <allocation|job>:<path>",
		Short: "Copy files to or from an allocation",
		Long: "Copy a file or directory between an allocation and this machine.\n\n" + fsPaths + `

You can write below alloc/data and to the local and tmp directories of a task.
Copied files belong to the owner of the directory they arrive in. To reach other
paths of a container's image, use "drover alloc exec".`,
		Example: `  drover alloc cp hello:alloc/data/report.txt .
  drover alloc cp ./conf 8f3c:/local/conf
  drover alloc cp 8f3c:web/local/cache /tmp/cache`,
		SuggestFor: []string{"copy", "scp"},
		Args:       cli.RangeArgs(2, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			from, to := parsePlaces(args[0], args[1])
			switch {
			case from.word == "" && to.word == "":
				return errors.New("name an allocation or job in one of the paths, such as hello:alloc/data/x.txt")
			case from.word != "" && to.word != "":
				return errors.New("one of the paths must be local; copy between allocations in two steps")
			}
			pick := a.ResolveAlloc
			if to.word != "" {
				pick = a.ResolveAllocForWrite
			}
			x, err := pick(ctx, c, from.word+to.word, false)
			if err != nil {
				return err
			}
			cp := copier{a: a, c: c, r: api.FileRequest{AllocID: x.ID, Task: task}}
			if from.word != "" {
				return cp.fetch(ctx, from.path, to.path)
			}
			return cp.send(ctx, from.path, to.path)
		}),
	}
	cmd.Flags().StringVar(&task, "task", "", "`task` that /local and /tmp belong to, if there are several")
	return cmd
}

// place is one end of a copy: a local path, or one in an allocation.
type place struct{ word, path string }

// parsePlaces reads both ends of a copy, such as "hello:path" and "file". A name with a slash before the colon is a
// local one. But jobs may have such names, too: where no end is in an allocation, the only one that could be is.
func parsePlaces(a, b string) (from, to place) {
	from, to = parsePlace(a), parsePlace(b)
	named := func(s string) bool { return strings.Contains(s, ":") && !strings.ContainsAny(s[:1], "./:") }
	switch {
	case from.word != "" || to.word != "" || named(a) == named(b):
	case named(a):
		from = inAlloc(a)
	default:
		to = inAlloc(b)
	}
	return from, to
}

func parsePlace(s string) place {
	word, _, ok := strings.Cut(s, ":")
	if !ok || word == "" || strings.Contains(word, "/") || word == "." || word == ".." {
		return place{path: s}
	}
	return inAlloc(s)
}

func inAlloc(s string) place {
	word, rest, _ := strings.Cut(s, ":")
	return place{word: word, path: cmp.Or(rest, "/")}
}

// copier copies to and from one allocation.
type copier struct {
	a *cli.App
	c *api.Client
	r api.FileRequest
	n int // files
}

func (cp *copier) at(p string) api.FileRequest {
	r := cp.r
	r.Path = p
	return r
}

// fetch copies from the allocation, as cp -r does: into the target when that is a directory, else under its name.
func (cp *copier) fetch(ctx context.Context, from, to string) error {
	info, err := cp.c.StatFile(ctx, cp.at(from))
	if err != nil {
		return noFile(err, humanize.ShortID(cp.r.AllocID, false))
	}
	if local, err := os.Stat(to); err == nil && local.IsDir() || strings.HasSuffix(to, "/") {
		to = filepath.Join(to, path.Base(path.Clean("/"+from)))
	}
	dir, name := to, ""
	if info.IsDir {
		err = os.MkdirAll(to, 0o755)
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
	body, err := cp.c.PackFiles(ctx, cp.at(from))
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read to its end, or given up
	if err := cp.unpack(root, name, body); err != nil {
		return fmt.Errorf("copy from the allocation: %w", err)
	}
	fmt.Fprintf(cp.a.Out, "Copied %s to %s.\n", humanize.Plural(cp.n, "file"), to)
	return nil
}

// unpack writes an archive below root, which nothing in it can escape. If name is set, it replaces that of the only
// file.
func (cp *copier) unpack(root *os.Root, name string, r io.Reader) error {
	for tr := tar.NewReader(r); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		to := cmp.Or(name, filepath.Clean(h.Name))
		if !filepath.IsLocal(to) {
			return fmt.Errorf("file %q of the archive is outside the target directory", h.Name)
		}
		if err := cp.entry(root, to, h, tr); err != nil {
			return err
		}
	}
}

func (cp *copier) entry(root *os.Root, to string, h *tar.Header, r io.Reader) error {
	if h.Typeflag == tar.TypeDir {
		return root.MkdirAll(to, 0o755)
	}
	if dir := filepath.Dir(to); dir != "." {
		if err := root.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	switch h.Typeflag {
	case tar.TypeReg:
		f, err := root.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, h.FileInfo().Mode().Perm())
		if err != nil {
			return err
		}
		_, err = io.Copy(f, r)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		cp.n++
		return root.Chtimes(to, h.ModTime, h.ModTime)
	case tar.TypeSymlink:
		if filepath.IsAbs(h.Linkname) || !filepath.IsLocal(filepath.Join(filepath.Dir(to), h.Linkname)) {
			fmt.Fprintf(cp.a.Err, "Warning: skipped link %s: its target %s is outside the copied directory\n",
				cli.OneLine(h.Name), cli.OneLine(h.Linkname))
			return nil
		}
		if err := root.Remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		cp.n++
		return root.Symlink(h.Linkname, to)
	}
	return nil
}

// send copies to the allocation, as cp -r does.
func (cp *copier) send(ctx context.Context, from, to string) error {
	local, err := os.Stat(from)
	if err != nil {
		return err
	}
	dir, name := path.Split(path.Clean("/" + to))
	info, err := cp.c.StatFile(ctx, cp.at(to))
	switch {
	case err == nil && info.IsDir:
		dir, name = to, filepath.Base(filepath.Clean(from))
	case err == nil && local.IsDir():
		return fmt.Errorf("cannot replace file %s of the allocation with directory %s", to, from)
	case err != nil && !cli.IsNotFound(err):
		return err
	case err != nil && strings.HasSuffix(to, "/"):
		return fmt.Errorf("the allocation has no directory %s", to)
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
	wg.Go(func() { _ = w.CloseWithError(cp.pack(w, from, name)) }) // never fails
	err = cp.c.UnpackFiles(ctx, cp.at(dir), r)
	_ = r.Close() // ends the other side
	wg.Wait()
	if err != nil {
		return err
	}
	fmt.Fprintf(cp.a.Out, "Copied %s to %s.\n", humanize.Plural(cp.n, "file"), path.Join(dir, name))
	return nil
}

// pack writes a file or directory as an archive, under a name.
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
		return cp.add(tw, p, path.Join(name, filepath.ToSlash(rel)), info)
	})
	return errors.Join(err, tw.Close())
}

func (cp *copier) add(tw *tar.Writer, p, name string, info fs.FileInfo) error {
	h := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}
	switch {
	case info.IsDir():
		h.Typeflag, h.Name = tar.TypeDir, name+"/"
		return tw.WriteHeader(h)
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(p)
		if err != nil {
			return err
		}
		if filepath.IsAbs(target) || !filepath.IsLocal(filepath.Join(path.Dir(name), target)) {
			fmt.Fprintf(cp.a.Err, "Warning: skipped link %s: its target %s is outside the copied directory\n",
				p, target)
			return nil
		}
		h.Typeflag, h.Linkname = tar.TypeSymlink, target
		cp.n++
		return tw.WriteHeader(h)
	case !info.Mode().IsRegular():
		fmt.Fprintf(cp.a.Err, "Warning: skipped %s: not a regular file\n", p)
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
	cp.n++
	_, err = io.CopyN(tw, f, h.Size)
	return err
}
