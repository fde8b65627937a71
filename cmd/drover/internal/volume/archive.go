package volume

import (
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/zstd"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/wording"
)

func newVolumeExport(a *cli.App) *cobra.Command {
	var req api.VolumeExportRequest
	var node string
	cmd := &cobra.Command{
		Use:   "export <volume> [file]",
		Short: "Write a volume or a snapshot as a tar archive",
		Long: `Write the files of a volume as a tar archive, to a file or to standard output. A file
whose name ends in .gz, .tgz or .zst is compressed, and appears only once it is complete.

A pool volume is exported from a snapshot, so it may be in use. For a plain directory,
stop the jobs that use it first. This command requires the read-fs capability.`,
		Example: `  drover volume export pg pg.tar.zst
  drover volume export pg --snapshot before-upgrade | restic backup --stdin`,
		SuggestFor: []string{"backup", "download", "save"},
		Args:       cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) (err error) {
			if req.NodeID, err = nodeID(ctx, c, node); err != nil {
				return err
			}
			return saveArchive(a, args[0], cmp.Or(optionalArg(args, 1), "-"), func() (io.ReadCloser, error) {
				return c.ExportVolume(ctx, args[0], req, api.QueryOptions{})
			})
		}),
		ValidArgsFunction: completeVolumeAndFile(a),
	}
	fs := cmd.Flags()
	fs.StringVar(&req.Snapshot, "snapshot", "", "export this snapshot instead of the current state")
	fs.StringVar(&node, "node", "", "read from this replica, or from this node of a named volume")
	fs.BoolVar(&req.Force, "force", false, "export a directory that is in use; the archive may be inconsistent")
	_ = cmd.RegisterFlagCompletionFunc("node", completeNodeFlag(a)) // cannot fail: the flag is defined above
	return cmd
}

// saveArchive writes the archive of a volume to a file or, for "-", to standard output.
func saveArchive(a *cli.App, name, path string, open func() (io.ReadCloser, error)) error {
	if path == "-" && a.IsTerminal() {
		return errors.New("cannot write an archive to a terminal: specify a file, or redirect the output")
	}
	archive, err := open()
	if err != nil {
		return err
	}
	defer archive.Close() // read-only
	progress := a.NewProgressReader(archive, 0)
	var size int64
	if path == "-" {
		_, err = io.Copy(cli.RawWriter(a.Out), progress)
	} else {
		err = writeFile(path, func(w io.Writer) (err error) {
			size, err = compress(path, w, progress)
			return err
		})
	}
	progress.Done()
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("the export of volume %q was interrupted, and the archive is incomplete\n  Try again; the "+
			"log of the agent on the volume's node has the reason", name)
	case err != nil:
		return fmt.Errorf("export volume %q: %w", name, err)
	case path == "-":
		return nil
	}
	_, err = fmt.Fprintf(a.Out, "Exported volume %q (%s) to %s.\n", name, cli.Bytes(size), path)
	return err
}

// writeFile replaces a file only if write succeeds. Pipes, devices and links are written in place.
func writeFile(path string, write func(io.Writer) error) error {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(write(f), f.Close())
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // fails after the rename
	if err := errors.Join(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// compress copies r to w in the format that the extension of path selects, and returns the uncompressed size.
func compress(path string, w io.Writer, r io.Reader) (size int64, err error) {
	var z io.WriteCloser
	switch filepath.Ext(path) {
	case ".gz", ".tgz":
		z = gzip.NewWriter(w)
	case ".zst", ".tzst":
		if z, err = zstd.NewWriter(w); err != nil {
			return 0, err
		}
	default:
		return io.Copy(w, r)
	}
	size, err = io.Copy(z, r)
	return size, errors.Join(err, z.Close())
}

func newVolumeImport(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "import <volume> [file]",
		Short: "Replace the contents of a volume with a tar archive",
		Long: `Replace the contents of a volume with a tar archive from a file or from standard input.
The archive may be compressed with gzip or zstd. Create the volume first, or stop the jobs
that use it.

If a pool volume has files, the command prompts first, and keeps them as a snapshot. With
standard input, that requires --yes. A plain directory must be empty.
An archive that is truncated or too large, or has devices or paths outside the volume,
changes nothing. This command requires the alloc-exec capability.`,
		Example: `  drover volume create pg --capacity 20GiB && drover volume import pg pg.tar.zst
  tar -C /srv/uploads -c . | drover volume import uploads`,
		SuggestFor: []string{"upload", "load"},
		Args:       cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			return importArchive(ctx, a, c, args[0], cmp.Or(optionalArg(args, 1), "-"), yes)
		}),
		ValidArgsFunction: completeVolumeAndFile(a),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}

func importArchive(ctx context.Context, a *cli.App, c *api.Client, name, path string, yes bool) error {
	archive, size := a.In, int64(0)
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close() // read-only
		info, err := f.Stat()
		if err != nil {
			return err
		}
		if info.IsDir() {
			return fmt.Errorf("%s is a directory\n  To import it: tar -C %s -c . | %s", path,
				wording.ShellQuote(path), wording.Command("volume import", a.Namespace, name))
		}
		archive, size = f, info.Size()
	} else if cli.IsTerminal(a.In) {
		return errors.New("cannot read an archive from a terminal: specify a file, or redirect the input")
	}
	// An error that does not depend on the archive should not wait for the upload.
	if _, _, err := c.Volume(ctx, name, api.QueryOptions{}); err != nil {
		return err
	}
	if !yes {
		if err := confirmImport(ctx, a, c, name, path); err != nil {
			return err
		}
	}
	progress := a.NewProgressReader(archive, size)
	res, err := c.ImportVolume(ctx, name, progress, api.WriteOptions{})
	progress.Done()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Out, "Imported %s into volume %q.\n%s", cli.Bytes(res.Bytes), name,
		describePrevious(res))
	return err
}

// confirmImport asks before an import replaces files.
func confirmImport(ctx context.Context, a *cli.App, c *api.Client, name, path string) error {
	plan, _, err := c.PlanImport(ctx, name, api.QueryOptions{})
	cannotTell := errors.Is(err, &api.Error{Code: api.CodeNoRoute}) // the route is new in level 8

	switch {
	case err != nil && !cannotTell:
		return err
	case err == nil && !plan.ReplacesFiles:
		return nil
	case path == "-": // standard input has the archive, so it cannot have the answer
		return fmt.Errorf("the import would replace the contents of volume %q; use --yes to confirm that", name)
	}
	return a.Confirm(fmt.Sprintf("Replace the contents of volume %q with %s?", name, path))
}

func completeVolumeAndFile(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 1 {
			return nil, cobra.ShellCompDirectiveDefault
		}
		return completeVolumes(a)(cmd, args, word)
	}
}
