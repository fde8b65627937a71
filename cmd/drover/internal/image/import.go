package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// copiesPollInterval is the longest time between two checks of the number of copies.
	copiesPollInterval = 300 * time.Millisecond
	// copiesTimeout is how long an import waits for the copies by default.
	copiesTimeout = 5 * time.Minute
	// notableBytes is the size from which an import mentions the layers that it did not upload.
	notableBytes = 16 << 20
)

// importOptions holds the flags of `image import`.
type importOptions struct {
	isBuild bool // a deployment follows, so only missing copies are worth a line
	name    string
	node    string
	copies  int
	detach  bool
	timeout time.Duration
}

func newImageImport(a *cli.App) *cobra.Command {
	var o importOptions
	s := cli.Output{ExampleField: "NodeName"}
	cmd := &cobra.Command{
		Use:   "import <file>",
		Short: "Import an image archive into the cluster",
		Long: `Import images from a "docker save" or "podman save" archive, or from a tar file with an
OCI layout. The file may be compressed; - reads standard input. One node receives the
archive, and --copies nodes store a copy. Other nodes fetch the image from those nodes
when a task needs it, so no registry is required. Layers that the receiving node has
from earlier imports are not uploaded.

Images keep their names from the archive unless you pass --name. An existing name is
moved to the new image; jobs that were submitted earlier keep using the old image.
Without image:write, the name must be below drover.local/NAMESPACE/.`,
		Example: `  docker save app:1 | drover image import -
  drover image import app.tar --name team/app:1
  drover image import app.tar --node m2 --copies 5`,
		SuggestFor: []string{"load", "push", "add"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.copies < 1 || o.copies > state.MaxImageCopies {
				return fmt.Errorf("--copies must be between 1 and %d, not %d", state.MaxImageCopies, o.copies)
			}
			return importImage(cmd.Context(), a, o, s, args[0])
		},
	}
	s.AddJSONFlags(cmd)
	fs := cmd.Flags()
	fs.StringVar(&o.name, "name", "", "`name` for the image, such as app:1")
	fs.StringVar(&o.node, "node", "", "`node` that receives the archive")
	fs.IntVar(&o.copies, "copies", api.DefaultImageCopies, "`number` of nodes that store a copy")
	fs.BoolVar(&o.detach, "detach", false, "return as soon as the first node has the image")
	fs.DurationVar(&o.timeout, "timeout", copiesTimeout, "how long to wait for the other copies")
	_ = cmd.RegisterFlagCompletionFunc("node", a.CompleteNodes)
	return cmd
}

func importImage(ctx context.Context, a *cli.App, o importOptions, s cli.Output, path string) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	req := api.ImageImportRequest{Name: o.name, Copies: o.copies}
	if o.node != "" {
		n, err := c.FindNode(ctx, o.node, api.QueryOptions{})
		if err != nil {
			return err
		}
		req.NodeID = n.ID
	}

	res, err := o.upload(ctx, a, c, req, path, s.MachineReadable())
	if err == nil && s.MachineReadable() {
		return s.Print(a.Out, res, nil)
	}
	return err
}

// ImportBuild imports a file with one image as `image import` does, and records source as its origin.
func ImportBuild(ctx context.Context, a *cli.App, c *api.Client, path, name, source string) (*state.Image, error) {
	req := api.ImageImportRequest{Name: name, Source: source}
	res, err := importOptions{timeout: copiesTimeout, isBuild: true}.upload(ctx, a, c, req, path, false)
	if err != nil {
		return nil, err
	}
	return res.Images[0], nil
}

// ImportStream imports an archive with one image as `image import -` does, but prints only warnings.
func ImportStream(
	ctx context.Context, a *cli.App, c *api.Client, req api.ImageImportRequest, archive io.Reader,
) (*state.Image, error) {
	res, err := (&uploader{a: a, c: c, req: req}).sendStream(ctx, archive)
	if err != nil {
		return nil, err
	}
	return res.Images[0], waitForCopies(ctx, a, c, importOptions{timeout: copiesTimeout}, res, true)
}

// upload sends an archive, and waits for its copies.
func (o importOptions) upload(
	ctx context.Context, a *cli.App, c *api.Client, req api.ImageImportRequest, path string, quiet bool,
) (*api.ImageImportResponse, error) {
	if path != "-" {
		req.Source = cmp.Or(req.Source, filepath.Base(path))
	}
	u := &uploader{a: a, c: c, req: req}
	res, err := u.sendPath(ctx, path)
	if err != nil {
		return nil, err
	}
	if !quiet {
		for _, img := range res.Images {
			fmt.Fprintf(a.Out, "Imported %s as %s, %s, on %s.\n",
				formatImageNames(img), state.ShortDigest(img.Digest), cli.Bytes(img.Size), res.NodeName)
		}
		if u.omitted >= notableBytes {
			fmt.Fprintf(a.Out, "Skipped %s of layers that the node already had.\n", cli.Bytes(u.omitted))
		}
	}
	warnOfPartialImports(a, res.Images)
	if o.detach {
		return res, nil
	}
	return res, waitForCopies(ctx, a, c, o, res, quiet || o.isBuild)
}

// formatImageNames returns the short names of an image as a comma-separated list.
func formatImageNames(img *state.Image) string {
	out := make([]string, len(img.Names))
	for i, n := range img.Names {
		out[i] = state.FamiliarImage(n)
	}
	return strings.Join(out, ", ")
}

// waitForCopies waits until enough nodes have the imported images. A timeout only prints a warning, because the import
// has succeeded.
func waitForCopies(
	ctx context.Context, a *cli.App, c *api.Client, o importOptions, res *api.ImageImportResponse, quiet bool,
) error {
	deadline := time.Now().Add(o.timeout)
	backoff := pause.Backoff{Initial: 20 * time.Millisecond, Max: copiesPollInterval}
	for _, img := range res.Images {
		for {
			live, want, err := countCopies(ctx, c, img.Digest)
			if err != nil && !errors.Is(err, api.ErrNoLeader) && !errors.Is(err, api.ErrUnreachable) {
				return err
			}
			if err == nil && live >= want {
				if !quiet {
					fmt.Fprintf(a.Out, "%s is available on %s.\n", formatImageNames(img), cli.Plural(live, "node"))
				}
				break
			}
			if time.Now().After(deadline) {
				fmt.Fprintf(a.Err, "Warning: after %s only %d of %d nodes have %s. See: drover image info %s\n",
					o.timeout, live, want, formatImageNames(img), state.FamiliarImage(img.Names[0]))
				return nil
			}
			if backoff.Wait(ctx) != nil {
				return ctx.Err()
			}
		}
	}
	return nil
}

// countCopies returns the number of ready nodes that have an image, and the target, which is capped at the number of
// nodes that can store it.
func countCopies(ctx context.Context, c *api.Client, digest string) (live, want int, err error) {
	v, _, err := c.Image(ctx, digest, api.QueryOptions{})
	if err != nil {
		return 0, 0, err
	}
	nodes, _, err := api.All(ctx, c.Nodes, api.QueryOptions{})
	if err != nil {
		return 0, 0, err
	}
	for _, h := range v.HolderNodes {
		if h.Status == state.NodeStatusReady {
			live++
		}
	}
	capable := live
	for _, n := range nodes {
		held := false
		for _, h := range v.HolderNodes {
			held = held || h.NodeID == n.ID
		}
		if !held && n.Status == state.NodeStatusReady && n.SchedulingEligibility == state.NodeEligible &&
			api.KeepsImages(&state.Node{Drivers: n.Drivers}) {
			capable++
		}
	}
	return live, min(v.Copies, capable), nil
}

// warnOfPartialImports names the images whose archive lacks parts of their index, as `docker save` of a pulled image
// does.
func warnOfPartialImports(a *cli.App, images []*state.Image) {
	for _, img := range images {
		if len(img.Missing) > 0 {
			fmt.Fprintf(a.Err, "Warning: the archive has %s only for %s; nodes of other platforms can run it only if "+
				"its registry has the same build\n", formatImageNames(img), strings.Join(img.Platforms, ", "))
		}
	}
}
