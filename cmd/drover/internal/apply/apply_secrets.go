package apply

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// newRequest returns an apply request that has the Secrets of the input, and no jobs.
func (o *applyOptions) newRequest() api.ApplyRequest {
	req := api.ApplyRequest{Allow: o.allow}
	if o.converted != nil {
		for _, v := range o.converted.Variables {
			req.Secrets = append(req.Secrets, api.ApplySecret(v))
		}
	}

	if o.git != nil {
		req.Git = &api.GitApply{}
		if o.project != nil && o.project.Name == o.stack && o.compose.name == "" {
			req.Git.Directory = o.git.Directory
		}
	}
	return req
}

// hasSecret reports whether a plan has a secret with one of the actions.
func hasSecret(plan api.Plan, actions ...api.PlanAction) bool {
	return slices.ContainsFunc(plan.Secrets, func(s api.PlannedSecret) bool {
		return slices.Contains(actions, s.Action)
	})
}

// printVariables reports what a plan does to the variables of Kubernetes Secrets, by the names of their items.
func printVariables(a *cli.App, plan api.Plan, verb string) {
	for _, s := range plan.Secrets {
		name := cli.UpperFirst(describeVariable(s.Namespace, s.Path))
		switch {
		case s.Path == "":
			continue
		case s.Uncompared:
			fmt.Fprintf(a.Out, "%s is kept without comparing or adding items: the token may not read it.\n", name)
		case s.Action == api.PlanKeep:
			fmt.Fprintf(a.Out, "%s is unchanged.\n", name)
		case s.Action == api.PlanCreate:
			fmt.Fprintf(a.Out, "%s %s created.\n", name, verb)
		default:
			fmt.Fprintf(a.Out, "%s %s updated: %s.\n", name, verb, describeItems(s))
		}

		for _, w := range s.Warnings {
			a.Warnf("%s.", w)
		}
		if len(s.Kept) > 0 && len(s.Warnings) == 0 {
			fmt.Fprintf(a.Err, "%s differs from its Secret, and keeps the stored value of %s.\n", name,
				strings.Join(s.Kept, ", "))
		}
	}
}
