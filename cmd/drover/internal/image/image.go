package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewCommand returns the `image` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("image", "Manage imported images, and find newer images in registries",
		"  docker save app:1 | drover image import -\n  drover image list",
		newImageImport(a), newImageList(a), newImageInfo(a), newImageRemove(a), newImagePrune(a), newImageOutdated(a)),
		"images")
}

func newImageList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Digest"}
	var verbose bool
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "list [prefix]",
		Short: "List imported images",
		Example: `  drover image list
  drover image list app
  drover image list --filter 'Live == 0'
  drover image list --json`,
		Aliases:    []string{"ls"},
		SuggestFor: []string{"status", "get", "images"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			q := r.ListOptions()
			q.Prefix = strings.Join(args, "")
			images, err := cli.FetchAll(ctx, r, q, c.Images)
			if err != nil {
				return err
			}
			capable := 0
			if !s.MachineReadable() {
				nodes, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.Nodes)
				if err != nil {
					return err
				}
				capable = countImageNodes(nodes)
			}
			l := imageList(images, verbose, capable)
			if r.Sort == "" {
				slices.SortStableFunc(l.Items, func(a, b imageRow) int { return strings.Compare(a.name, b.name) })
			}
			if q.Filter != "" || q.Prefix != "" {
				l.Empty = "No imported images match. List all images with `drover image list`."
			}
			if len(images) > 0 && !s.MachineReadable() {
				defer suggestPrune(ctx, a, c)
			}
			return cli.PrintList(a.Out, s, l)
		}),
		ValidArgsFunction: completeImages(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddListFilterFlags(cmd)
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show full digests")
	return cmd
}

// imageRow is a table row for one name of an image.
type imageRow struct {
	api.ImageListItem
	name string
}

// countImageNodes returns the number of nodes that can store images, whether or not they are reachable.
func countImageNodes(nodes []api.NodeListItem) int {
	n := 0
	for _, node := range nodes {
		if api.KeepsImages(&state.Node{Drivers: node.Drivers}) {
			n++
		}
	}
	return n
}

// imageList returns a printable list with one row per image name. capable is the number of nodes that can store images.
// Machine-readable output has one entry per image.
func imageList(images []api.ImageListItem, verbose bool, capable int) cli.List[imageRow] {
	var rows []imageRow
	for _, img := range images {
		for _, n := range img.Names {
			rows = append(rows, imageRow{img, state.FamiliarImage(n)})
		}
		if len(img.Names) == 0 {
			rows = append(rows, imageRow{img, ""})
		}
	}
	column := func(header string, cell func(imageRow) string) cli.Column[imageRow] {
		return cli.Column[imageRow]{Header: header, Cell: cell}
	}
	l := cli.List[imageRow]{
		Items: rows, Response: images,
		Empty: "No imported images. Import one with: " +
			"docker save app:1 | drover image import --name drover.local/NAMESPACE/app:1 -",
		Name: func(i imageRow) string { return cmp.Or(i.name, i.Digest) },
		Columns: []cli.Column[imageRow]{
			column("Name", func(i imageRow) string { return cli.OrDash(i.name) }),
			column("Digest", func(i imageRow) string { return formatDigest(i.Digest, verbose) }),
			column("Size", func(i imageRow) string { return cli.Bytes(i.Size) }),
			column("Platforms", func(i imageRow) string { return strings.Join(i.Platforms, ",") }),
			{Header: "Machines", Title: "Nodes", Cell: func(i imageRow) string {
				return formatImageCopies(i.ImageListItem, capable)
			}},
			{Header: "Imported", Time: func(i imageRow) int64 { return i.CreatedAt }},
			{Header: "Source", Wide: true, Cell: func(i imageRow) string { return cli.OrDash(i.Source) }},
		},
	}
	if len(images) == 0 {
		l.Response = []api.ImageListItem{}
	}
	return l
}

func formatDigest(digest string, verbose bool) string {
	if verbose {
		return digest
	}
	return state.ShortDigest(digest)
}

// formatImageCopies formats the number of nodes that have an image, compared with the achievable target: "3", "2 (1
// down)", "1 of 3".
func formatImageCopies(i api.ImageListItem, capable int) string {
	text := strconv.Itoa(i.Live)
	if want := min(i.Copies, max(capable, i.Holders)); i.Live < want {
		text += fmt.Sprintf(" of %d", want)
	}
	if down := i.Holders - i.Live; down > 0 {
		text += fmt.Sprintf(" (%d down)", down)
	}
	return text
}

func newImageInfo(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Digest"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "info <image>",
		Short:      "Show an imported image with its nodes and jobs",
		Example:    "  drover image info app:1\n  drover image info sha256:4f1c",
		SuggestFor: []string{"inspect", "show", "describe"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			v, err := cli.Find(ctx, r, api.QueryOptions{}, args[0], c.FindImage)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, v, v.Digest, func(w io.Writer) error { return writeImage(w, v) })
		}),
		ValidArgsFunction: completeImages(a),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func writeImage(w io.Writer, v *api.ImageView) error {
	fields := []string{
		"Names", cli.OrDash(formatImageNames(v.Image)), "Digest", v.Digest, "Size", cli.Bytes(v.Size),
		"Platforms", strings.Join(v.Platforms, ", "), "Imported", cli.Time(v.CreatedAt),
		"Source", cli.OrDash(v.Source), "Copies wanted", strconv.Itoa(v.Copies),
	}
	if v.Private {
		fields = append(fields, "Only for namespaces", cli.OrDash(strings.Join(v.Namespaces, ", ")))
	}
	if err := cli.WriteKeyValues(w, fields...); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nNodes")
	var rows [][]string
	for _, h := range v.HolderNodes {
		rows = append(rows, []string{cli.ShortID(h.NodeID, false), cli.OrDash(h.Name),
			cmp.Or(h.Status, "gone")})
	}
	if err := cli.WriteTable(w, "ID|Name|Status", rows); err != nil {
		return err
	}
	if len(v.Jobs) == 0 {
		_, err := fmt.Fprintln(w, "\nNo jobs use this image.")
		return err
	}
	fmt.Fprintln(w, "\nJobs")
	rows = nil
	for _, j := range v.Jobs {
		rows = append(rows, []string{j.Namespace, j.ID})
	}
	return cli.WriteTable(w, "Namespace|Job ID", rows)
}

func newImageRemove(a *cli.App) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "remove <image>...",
		Short: "Remove an imported image or one of its names",
		Long: `Remove a name from an imported image. The image itself is removed with its last name,
or if you specify its digest. Images that jobs need are kept unless you pass --force.
The allocations of those jobs then keep running, but cannot be restarted.`,
		Example:    "  drover image remove app:1\n  drover image remove --force sha256:4f1c",
		Aliases:    []string{"rm"},
		SuggestFor: []string{"delete", "rmi"},
		Args:       cli.RangeArgs(1, 100),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			var errs []error
			for _, ref := range args {
				if err := removeImage(ctx, a, c, ref, force); err != nil {
					errs = append(errs, err)
				}
			}
			return errors.Join(errs...)
		}),
		ValidArgsFunction: completeImages(a),
	}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "remove the image even if jobs need it")
	return cmd
}

func removeImage(ctx context.Context, a *cli.App, c *api.Client, ref string, force bool) error {
	v, err := c.FindImage(ctx, ref, api.QueryOptions{})
	if err != nil {
		return err
	}
	full, exact := matchImageRef(v, ref)
	if !exact {
		near := state.FamiliarImage(full)
		if err := a.ConfirmNearMatch("image", ref, near); err != nil {
			return err
		}
		ref = near
	}
	if _, err := c.RemoveImage(ctx, full, force, api.WriteOptions{}); err != nil {
		return err
	}
	if full != v.Digest && len(v.Names) > 1 {
		_, err = fmt.Fprintf(a.Out, "Removed the name %s; image %s has other names.\n",
			state.FamiliarImage(full), state.ShortDigest(v.Digest))
		return err
	}
	_, err = fmt.Fprintf(a.Out, "Removed image %s (%s) from %s.\n",
		ref, state.ShortDigest(v.Digest), cli.Plural(len(v.HolderNodes), "node"))
	return err
}

// matchImageRef returns the name or digest of v that word refers to. exact is false if word is only a prefix of a name.
func matchImageRef(v *api.ImageView, word string) (full string, exact bool) {
	parsed, err := state.ParseImage(word)
	if err == nil && slices.Contains(v.Names, parsed.Name) {
		return parsed.Name, true
	}
	for _, n := range v.Names {
		if strings.HasPrefix(n, word) || strings.HasPrefix(state.FamiliarImage(n), word) {
			return n, false
		}
	}
	return v.Digest, true
}

func completeImages(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			images, _, err := c.Images(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
			var out []string
			for _, img := range images {
				for _, n := range img.Names {
					out = append(out, state.FamiliarImage(n)+"\t"+state.ShortDigest(img.Digest))
				}
			}
			return out, err
		})
	}
}
