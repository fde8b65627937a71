package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/acl"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/imageupdate"
	"github.com/drover-io/drover/internal/upgrade/notice"
	"github.com/drover-io/drover/state"
)

// concurrentReads limits the jobs that are read at the same time.
const concurrentReads = 4

// writeNotices writes the steps of the upgrade that concern this cluster. A failure to find them does not prevent an
// upgrade, which may be the repair.
func writeNotices(ctx context.Context, w io.Writer, c *api.Client) {
	notices, err := findNotices(ctx, c)
	if err != nil {
		fmt.Fprintf(w, "\nWarning: cannot tell which steps of %s concern this cluster: %s\n", notice.Page,
			cli.OneLine(humanize.BriefError(err)))
		return
	}
	if len(notices) == 0 {
		return
	}

	fmt.Fprintln(w, "\nChanges that concern this cluster:")
	for _, n := range notices {
		fmt.Fprintf(w, "  - %s\n    %s\n", n.Change, cli.OneLine(n.Details()))
	}
	fmt.Fprintf(w, "%s has these steps, and those that Drover cannot detect.\n", notice.Page)
}

func findNotices(ctx context.Context, c *api.Client) ([]notice.Notice, error) {
	info, err := c.AccessInfo(ctx)
	if err != nil || info.Level >= notice.Level {
		return nil, err
	}

	jobs, err := readJobs(ctx, c)
	if err != nil {
		return nil, err
	}
	images, _, err := c.Images(ctx, api.QueryOptions{})
	if err != nil {
		return nil, err
	}
	notices := notice.ForJobs(jobs, func(j *state.Job) bool { return hasRegistryTag(j, images) })

	tokens, err := newImporters(ctx, c)
	if len(tokens) > 0 {
		notices = append(notices, notice.Notice{
			Change: "tokens that may deploy can import up to 10 GiB of images per namespace",
			Step:   "To forbid that, set limits.namespace_images_size = 0 on all servers after finalizing.",
			Kind:   "Tokens", Names: tokens,
		})
	}
	return notices, err
}

// readJobs returns the jobs of all namespaces, except stopped ones and runs.
func readJobs(ctx context.Context, c *api.Client) ([]*state.Job, error) {
	list, _, err := c.Jobs(ctx, api.QueryOptions{Namespace: api.AllNamespaces})
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(j api.JobListItem) bool { return j.Stop || j.ParentID != "" })

	jobs := make([]*state.Job, len(list))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentReads)
	for i, item := range list {
		group.Go(func() error {
			view, _, err := c.Job(ctx, item.ID, api.QueryOptions{Namespace: item.Namespace})
			switch {
			case cli.IsNotFound(err): // deleted since it was listed
				return nil
			case err == nil:
				jobs[i] = view.Job
			}
			return err
		})
	}

	err = group.Wait()
	return slices.DeleteFunc(jobs, func(j *state.Job) bool { return j == nil }), err
}

// hasRegistryTag approximates imageupdate.Followed without a snapshot. It includes digests that the job's file names.
func hasRegistryTag(j *state.Job, imported []api.ImageListItem) bool {
	inRegistry := func(u imageupdate.Use) bool {
		return !slices.ContainsFunc(imported, func(img api.ImageListItem) bool {
			return img.Digest == u.Digest || slices.Contains(img.Names, u.Name)
		})
	}
	return imageupdate.Updatable(j) && slices.ContainsFunc(imageupdate.Pinned(j), inRegistry)
}

// newImporters returns the names of the tokens that may deploy, and could not import images before the upgrade.
func newImporters(ctx context.Context, c *api.Client) (names []string, err error) {
	tokens, _, tokensErr := c.ACLTokens(ctx, api.QueryOptions{})
	roles, _, rolesErr := c.ACLRoles(ctx, api.QueryOptions{})
	policies, _, policiesErr := c.ACLPolicies(ctx, api.QueryOptions{})
	if err := cmp.Or(tokensErr, rolesErr, policiesErr); err != nil {
		return nil, err
	}

	for _, t := range tokens {
		r := rightsOf(t, roles, policies)
		if r.Somewhere(api.CapSubmitJob) && !r.Allows(api.CapImageWrite, "") && !r.DeniesImages() {
			names = append(names, cmp.Or(t.Name, t.AccessorID))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// rightsOf returns what a token's policies grant. One that is limited to a namespace counts for all namespaces.
func rightsOf(t api.ACLTokenView, roles []state.ACLRole, policies []api.ACLPolicyView) *acl.Rights {
	names := slices.Clone(t.Policies)
	for _, role := range roles {
		if slices.Contains(t.Roles, role.Name) {
			names = append(names, role.Policies...)
		}
	}

	var held []*state.ACLPolicy
	for _, name := range names {
		base, _, scoped := strings.Cut(name, "@")
		for _, p := range policies {
			if p.Name == name {
				held = append(held, &p.ACLPolicy)
			} else if scoped && p.Name == base {
				held = append(held, &state.ACLPolicy{Namespaces: p.Namespaces})
			}
		}
	}
	return acl.Of(held...)
}
