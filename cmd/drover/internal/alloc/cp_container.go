package alloc

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/archive"
)

// The node's file API ends at the allocation directory, so --container runs tar in the task, as kubectl does.

// runTar runs tar in a directory of the task.
func (cp *copier) runTar(ctx context.Context, dir string, streams api.ExecIO, args ...string) error {
	var complaint bytes.Buffer
	streams.Stderr = &complaint
	command := append([]string{"tar", "-C", dir}, args...)

	code, err := cp.client.Exec(ctx, api.ExecRequest{AllocID: cp.base.AllocID, Task: cp.base.Task, Command: command},
		streams)
	switch {
	case code == exitNotFound:
		return errors.New("--container needs the program tar in the task's image")
	case err != nil:
		return explainNotRunning(err, cp.base.AllocID)
	case code != 0:
		return fmt.Errorf("tar exited with %d in the container: %s", code, cli.OneLine(complaint.String()))
	}
	return nil
}

// downloadFromContainer copies a file or directory of the container into the local directory to.
func (cp *copier) downloadFromContainer(ctx context.Context, from, to string) error {
	root, err := os.OpenRoot(to)
	if err != nil {
		return fmt.Errorf("with --container, the destination must be an existing directory: %w", err)
	}
	defer root.Close()

	dir, name := path.Split(path.Clean("/" + from))
	if name == "" {
		return errors.New("name a file or directory below / of the container")
	}

	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()

	r, w := io.Pipe()
	defer r.Close()
	wg.Go(func() { _ = w.CloseWithError(cp.runTar(ctx, dir, api.ExecIO{Stdout: w}, "-cf", "-", "./"+name)) })

	if err = cp.unpackNamed(root, name, r); err == nil {
		_, err = io.Copy(io.Discard, r) // tar fails after the archive's end if it has skipped files
	}
	if err != nil {
		return fmt.Errorf("copy from the container: %w", err)
	}

	fmt.Fprintf(cp.app.Out, "Copied %s to %s.\n", cli.Plural(cp.copied, "file"), filepath.Join(to, name))
	return nil
}

// unpackNamed extracts an archive of one file or directory. The container controls its tar, so no entry may change
// anything else in root.
func (cp *copier) unpackNamed(root *os.Root, name string, r io.Reader) error {
	tr := archive.NewReader(r, archive.Limits{})
	h, err := tr.Next()
	switch {
	case errors.Is(err, io.EOF):
		if _, err := io.Copy(io.Discard, r); err != nil {
			return err
		}
		return errors.New("tar found no files")
	case err != nil:
		return err
	case h.Typeflag == tar.TypeSymlink:
		return fmt.Errorf("%s is a link; copy its target %s", name, cli.OneLine(h.Linkname))
	case h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir:
		return fmt.Errorf("%s is neither a file nor a directory", name)
	}
	if err := cp.extractEntry(root, name, h, tr); err != nil || h.Typeflag == tar.TypeReg {
		return err
	}

	inner, err := root.OpenRoot(name)
	if err != nil {
		return err
	}
	defer inner.Close()
	return archive.Walk(tr, func(h *tar.Header, r io.Reader) error { return cp.extractBelow(inner, name, h, r) })
}

// extractBelow extracts an entry of the directory dir into root.
func (cp *copier) extractBelow(root *os.Root, dir string, h *tar.Header, r io.Reader) error {
	to, below := strings.CutPrefix(path.Clean(h.Name), dir+"/")
	if to = filepath.FromSlash(to); !below || !filepath.IsLocal(to) {
		return fmt.Errorf("archive entry %q is outside the copied directory", h.Name)
	}
	if h.Typeflag != tar.TypeLink {
		return cp.extractEntry(root, to, h, r)
	}

	// tar stores the content of a file with several names only once.
	first := filepath.FromSlash(strings.TrimPrefix(path.Clean(h.Linkname), dir+"/"))
	if info, err := root.Lstat(first); err != nil || !info.Mode().IsRegular() {
		return fmt.Errorf("archive entry %q is a hard link to %q, which is not a copied file", h.Name, h.Linkname)
	}
	h.Linkname = first
	return cp.extractEntry(root, to, h, r)
}

// uploadToContainer copies a local file or directory into the container's directory to.
func (cp *copier) uploadToContainer(ctx context.Context, from, to string) error {
	abs, err := filepath.Abs(from)
	if err != nil {
		return err
	}
	if from, err = filepath.EvalSymlinks(abs); err != nil {
		return err
	}
	dir, name := path.Clean("/"+to), filepath.Base(abs)

	r, w := io.Pipe()
	var wg sync.WaitGroup
	var packErr error
	wg.Go(func() {
		packErr = cp.pack(w, from, name)
		_ = w.Close() // always returns nil
	})
	err = cp.runTar(ctx, dir, api.ExecIO{Stdin: r, Stdout: io.Discard}, "-xof", "-")
	_ = r.Close() // unblocks the writer
	wg.Wait()

	if errors.Is(packErr, io.ErrClosedPipe) && err != nil {
		packErr = nil
	}
	if err := errors.Join(packErr, err); err != nil {
		return fmt.Errorf("copy into the directory %s of the container: %w", dir, err)
	}
	fmt.Fprintf(cp.app.Out, "Copied %s to %s.\n", cli.Plural(cp.copied, "file"), path.Join(dir, name))
	return nil
}
