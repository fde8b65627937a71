package job

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// ReadProblems returns the problems of jobs, each once. It prints an error as a warning, because the caller has
// more to show.
func ReadProblems(
	ctx context.Context, r *cli.Query, c *api.Client, namespace string, jobs ...string,
) (all api.JobProblems) {
	for _, id := range jobs {
		found, err := cli.FetchOne(ctx, r, api.QueryOptions{Namespace: namespace}, id, c.JobProblems)
		if err != nil {
			if ctx.Err() == nil && !cli.IsNotFound(err) {
				fmt.Fprintf(r.App.Err, "Warning: cannot read the problems of job %q: %v\n", id, err)
			}
			continue
		}

		all.Problems = append(all.Problems, unseenProblems(found.Problems, all.Problems)...)
		all.Warnings = append(all.Warnings, unseenProblems(found.Warnings, all.Warnings)...)
		all.Uncertified = append(all.Uncertified, found.Uncertified...)
		all.Certified = append(all.Certified, found.Certified...)
		all.More += found.More
	}
	slices.Sort(all.Uncertified)
	all.Uncertified = slices.Compact(all.Uncertified)
	return all
}

func unseenProblems(found, known []state.Problem) []state.Problem {
	return slices.DeleteFunc(found, func(p state.Problem) bool {
		return slices.ContainsFunc(known, func(k state.Problem) bool {
			return k.Subject == p.Subject && k.What == p.What
		})
	})
}

// pendingHosts returns the hosts without a certificate that no problem or warning explains.
func pendingHosts(found api.JobProblems) []string {
	return slices.DeleteFunc(slices.Clone(found.Uncertified), func(host string) bool {
		return slices.ContainsFunc(slices.Concat(found.Problems, found.Warnings), func(p state.Problem) bool {
			return p.Subject.Type == "certificate" && p.Subject.ID == host
		})
	})
}
