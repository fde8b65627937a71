package resource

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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// NewImageCommand returns the `image` command.
func NewImageCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("image", "Manage images that need no registry",
		"  docker save app:1 | drover image import -\n  drover image list",
		newImageImport(a), newImageList(a), newImageInfo(a), newImageRemove(a)), "images", "registry")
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
			able := 0
			if !s.MachineReadable() {
				nodes, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.Nodes)
				if err != nil {
					return err
				}
				able = keepers(nodes)
			}
			l := imageList(images, verbose, able)
			if r.Sort == "" {
				slices.SortStableFunc(l.Items, func(a, b imageLine) int { return strings.Compare(a.name, b.name) })
			}
			if q.Filter != "" || q.Prefix != "" {
				l.Empty = "No imported image matches. `drover image list` lists all."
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

// imageLine is one name of an image.
type imageLine struct {
	api.ImageListItem
	name string
}

// keepers counts the nodes that can have an image, whether they answer or not.
func keepers(nodes []api.NodeListItem) int {
	n := 0
	for _, node := range nodes {
		if api.KeepsImages(&state.Node{Drivers: node.Drivers}) {
			n++
		}
	}
	return n
}

// imageList lists images, a line for each name; able is how many nodes can have one. For scripts, the answer is the
// images themselves.
func imageList(images []api.ImageListItem, verbose bool, able int) cli.List[imageLine] {
	var lines []imageLine
	for _, img := range images {
		for _, n := range img.Names {
			lines = append(lines, imageLine{img, state.FamiliarImage(n)})
		}
		if len(img.Names) == 0 {
			lines = append(lines, imageLine{img, ""})
		}
	}
	add := func(head string, cell func(imageLine) string) cli.Column[imageLine] {
		return cli.Column[imageLine]{Header: head, Cell: cell}
	}
	l := cli.List[imageLine]{
		Items: lines, Response: images,
		Empty: "No imported images. Import one with: docker save app:1 | drover image import -",
		Name:  func(i imageLine) string { return cmp.Or(i.name, i.Digest) },
		Columns: []cli.Column[imageLine]{
			add("Name", func(i imageLine) string { return humanize.OrDash(i.name) }),
			add("Digest", func(i imageLine) string { return shownDigest(i.Digest, verbose) }),
			add("Size", func(i imageLine) string { return humanize.Bytes(i.Size) }),
			add("Platforms", func(i imageLine) string { return strings.Join(i.Platforms, ",") }),
			add("Machines", func(i imageLine) string { return nodeWords(i.ImageListItem, able) }),
			{Header: "Imported", Time: func(i imageLine) int64 { return i.CreatedAt }},
			{Header: "Source", Wide: true, Cell: func(i imageLine) string { return humanize.OrDash(i.Source) }},
		},
	}
	if len(images) == 0 {
		l.Response = []api.ImageListItem{}
	}
	return l
}

func shownDigest(digest string, verbose bool) string {
	if verbose {
		return digest
	}
	return state.ShortDigest(digest)
}

// nodeWords is how many nodes have an image, of those that should and can: "3", "2 (1 down)", "1 of 3".
func nodeWords(i api.ImageListItem, able int) string {
	text := strconv.Itoa(i.Live)
	if want := min(i.Copies, max(able, i.Holders)); i.Live < want {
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
	if err := cli.WriteKeyValues(w,
		"Names", humanize.OrDash(names(v.Image)), "Digest", v.Digest, "Size", humanize.Bytes(v.Size),
		"Platforms", strings.Join(v.Platforms, ", "), "Imported", humanize.Time(v.CreatedAt), "Source",
		humanize.OrDash(v.Source),
		"Copies wanted", strconv.Itoa(v.Copies),
	); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nNodes")
	var rows [][]string
	for _, h := range v.HolderNodes {
		rows = append(rows, []string{humanize.ShortID(h.NodeID, false), humanize.OrDash(h.Name),
			cmp.Or(h.Status, "gone")})
	}
	if err := cli.WriteTable(w, "ID|Name|Status", rows); err != nil {
		return err
	}
	if len(v.Jobs) == 0 {
		_, err := fmt.Fprintln(w, "\nNo job uses it.")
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
		Long: `Remove a name from an imported image. The image itself is removed with its last
name, or if you give its digest. Images that jobs need are kept unless you pass
--force: their allocations then keep running, but cannot be started again.`,
		Example:    "  drover image remove app:1\n  drover image remove --force sha256:4f1c",
		Aliases:    []string{"rm"},
		SuggestFor: []string{"delete", "prune", "rmi"},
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
	full, whole := meantOf(v, ref)
	if !whole {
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
		ref, state.ShortDigest(v.Digest), humanize.Plural(len(v.HolderNodes), "node"))
	return err
}

// meantOf is what a word means of the image that it found: one of its names, or its digest. It is not whole when it is
// only the beginning of a name.
func meantOf(v *api.ImageView, word string) (full string, whole bool) {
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
