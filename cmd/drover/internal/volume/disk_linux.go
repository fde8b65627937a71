package volume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/pool"
)

// diskImage is a volume on a pool disk.
type diskImage struct {
	ID, Name, Namespace string
	Role                string
	Generation          uint64
	CapacityBytes       int64
	Modified            time.Time
	Snapshots           []string
	Problem             string `json:",omitempty"`

	volume pool.Volume
	newest string // the snapshot with a former primary's last writes, or ""
}

// disk holds the flags and the state of a `volume disk` command.
type disk struct {
	*diskFlags

	dir    string
	pool   *pool.Disk
	images []diskImage
}

func (f *diskFlags) setRun(list, check, export *cobra.Command) {
	list.RunE = f.withPool((*disk).list)
	check.RunE = f.withPool((*disk).check)
	export.RunE = f.withPool((*disk).export)
}

// withPool returns a RunE function that opens the pool in the first argument, and calls do with the others.
func (f *diskFlags) withPool(do func(*disk, context.Context, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) (err error) {
		if os.Geteuid() != 0 {
			return errors.New("only root can read a storage pool: run the command with sudo")
		}

		ctx := cmd.Context()
		d := &disk{diskFlags: f, dir: args[0]}
		if d.pool, err = pool.OpenDisk(ctx, filepath.Join(d.dir, "pool")); errors.Is(err, pool.ErrNotFound) {
			d.pool, err = pool.OpenDisk(ctx, d.dir)
		}
		if errors.Is(err, pool.ErrNotFound) {
			return fmt.Errorf("%s has no storage pool\n  Mount the disk, and specify the agent's storage_pool path or "+
				"its data directory", d.dir)
		} else if err != nil {
			return explainDiskError(err)
		}
		defer d.pool.Close() // nothing was written

		found, err := d.pool.Volumes(ctx)
		if err != nil {
			return err
		}
		for _, v := range found {
			d.images = append(d.images, describeImage(v))
		}
		slices.SortStableFunc(d.images, func(a, b diskImage) int { return cmp.Compare(a.Name, b.Name) })
		return do(d, ctx, args[1:])
	}
}

func explainDiskError(err error) error {
	if errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EOPNOTSUPP) {
		return fmt.Errorf("%w\n  Reading a pool needs temporary files in it. Mount the disk for writing, or copy the "+
			"directory to an XFS file system", err)
	}
	return err
}

func describeImage(v pool.DiskVolume) diskImage {
	image := diskImage{ID: v.ID, Role: formatRole(v.Primary), CapacityBytes: v.Capacity, Modified: v.Modified,
		volume: v.Volume}
	for _, s := range v.Snapshots {
		if s.Kind != pool.Base {
			image.Snapshots = append(image.Snapshots, s.Name)
		}
	}
	if v.Err != nil {
		image.Problem = v.Err.Error()
	}

	var record struct {
		Key        string
		Namespace  string
		Generation uint64
		Lost       string
	}
	if json.Unmarshal(v.Record, &record) == nil { // otherwise only its ID identifies it
		namespace, name := state.SplitVolumeKey(record.Key)
		image.Name, image.Generation = name, record.Generation
		image.Namespace = cmp.Or(namespace, record.Namespace, api.DefaultNamespace)
	}
	for _, s := range v.Snapshots {
		if s.Name == record.Lost && !v.Primary {
			image.newest, image.Modified = s.Name, s.Time
		}
	}
	return image
}

func (d *disk) list(context.Context, []string) error {
	return cli.PrintList(d.Out, d.output, cli.List[diskImage]{
		Items: d.images, Empty: "The storage pool has no volumes.",
		Name: func(i diskImage) string { return cmp.Or(i.Name, i.ID) },
		Columns: []cli.Column[diskImage]{
			{Header: "Name", Cell: func(i diskImage) string { return cli.OrDash(i.Name) }},
			{Header: "Namespace", Cell: func(i diskImage) string { return cli.OrDash(i.Namespace) }},
			{Header: "ID", Cell: func(i diskImage) string { return fmt.Sprintf("%.8s", i.ID) }},
			{Header: "Role", Cell: func(i diskImage) string { return cmp.Or(i.Problem, i.Role) }},
			{Header: "Generation", Cell: func(i diskImage) string { return fmt.Sprint(i.Generation) }},
			{Header: "Capacity", Cell: func(i diskImage) string { return cli.Bytes(i.CapacityBytes) }},
			{Header: "Modified", Cell: func(i diskImage) string { return cli.Time(i.Modified.UnixNano()) }},
			{Header: "Snapshots", Cell: func(i diskImage) string {
				return cli.OrDash(strings.Join(i.Snapshots, ", "))
			}},
		},
	})
}

// find returns the only image with a name or with the ID that list shows.
func (d *disk) find(name string) (diskImage, error) {
	found := slices.DeleteFunc(slices.Clone(d.images), func(i diskImage) bool {
		byName := i.Name == name && (d.Namespace == "" || i.Namespace == d.Namespace)
		byID := len(name) >= 8 && strings.HasPrefix(i.ID, name)
		return !byName && !byID
	})
	if len(found) == 1 {
		return found[0], nil
	}
	return diskImage{}, fmt.Errorf("%d volumes in the storage pool match %q\n  Use an ID from `%s`", len(found), name,
		wording.Command("volume disk list", "", d.dir))
}

func (d *disk) check(ctx context.Context, args []string) error {
	images := d.images
	if len(args) > 0 {
		image, err := d.find(args[0])
		if err != nil {
			return err
		}
		images = []diskImage{image}
	}

	failed := 0
	for _, image := range images {
		result := "no errors"
		if err := d.archive(ctx, image, io.Discard); err != nil {
			result = err.Error()
			failed++
		}
		fmt.Fprintf(d.Out, "Volume %q (%.8s): %s\n", image.Name, image.ID, result)
	}

	if failed > 0 {
		return fmt.Errorf("%d of %s failed the check", failed, cli.Plural(len(images), "volume"))
	}
	return nil
}

// archive checks an image and writes its files to w.
func (d *disk) archive(ctx context.Context, image diskImage, w io.Writer) error {
	err := d.pool.Read(ctx, image.volume, cmp.Or(d.snapshot, image.newest), d.repair, func(dir string) error {
		return volumes.Export(ctx, dir, w)
	})
	if errors.Is(err, pool.ErrDamaged) {
		return fmt.Errorf("%w\n  Export a snapshot with --snapshot, or what can be recovered with --repair", err)
	}
	return explainDiskError(err)
}

func (d *disk) export(ctx context.Context, args []string) error {
	image, err := d.find(args[0])
	if err != nil {
		return err
	}

	return saveArchive(d.App, args[0], cmp.Or(optionalArg(args, 1), "-"), func() (io.ReadCloser, error) {
		r, w := io.Pipe()
		go func() { w.CloseWithError(d.archive(ctx, image, w)) }() // ends when r is closed
		return r, nil
	})
}
