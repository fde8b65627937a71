package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/kubernetes"
)

// pullSecrets returns the pull secrets that a request would store as they are, and their credentials.
func pullSecrets(ctx context.Context, c *api.Client, req *api.ApplyRequest) (
	pending []api.Variable, logins []api.PendingLogin, err error,
) {
	pulls := slices.DeleteFunc(slices.Clone(req.Secrets), func(s api.ApplySecret) bool {
		return len(kubernetes.Logins(s.Path, s.Items)) == 0
	})
	if len(pulls) == 0 {
		return nil, nil, nil
	}
	resp, err := c.PlanApply(ctx, &api.ApplyRequest{Secrets: pulls, Allow: req.Allow, Git: req.Git})
	if err != nil {
		return nil, nil, err
	}

	for i, s := range pulls {
		if planned := resp.Plan.Secrets[i]; planned.Action == api.PlanKeep || len(planned.Kept) > 0 {
			continue
		}

		name := api.VariableMetadata{Namespace: s.Namespace, Path: s.Path}
		pending = append(pending, api.Variable{VariableMetadata: name, Items: s.Items})
		for _, l := range kubernetes.Logins(s.Path, s.Items) {
			login := api.RegistryCredentials{Username: l.Username, Password: l.Password}
			logins = append(logins,
				api.PendingLogin{Namespace: s.Namespace, Host: l.Server, RegistryCredentials: login})
		}
	}
	return pending, logins, nil
}

// send applies the set. It first stores the logins, because a node may pull as soon as the jobs are registered. A
// failed login is only a warning, because the workloads that name a pull secret have it in their auth blocks.
func (s *jobSet) send(ctx context.Context, a *cli.App, c *api.Client) (*api.ApplyResponse, error) {
	if len(s.logins) > 0 { // a refused apply must leave none
		if _, err := s.plan(ctx, c); err != nil {
			return nil, err
		}
	}
	for _, l := range s.logins {
		if err := logIn(ctx, a, c, l); err != nil {
			a.Warnf("only workloads that name the pull secret use it for %s: %v", l.Host, err)
		}
	}

	resp, err := c.ApplyJobs(ctx, &s.ApplyRequest, api.WriteOptions{})
	if err == nil {
		s.checklist.prerequisites = resp.Plan.Prerequisites
		printVariables(a, resp.Plan, "was")
	}
	return resp, err
}

// logIn stores a login, unless the namespace has that of another user.
func logIn(ctx context.Context, a *cli.App, c *api.Client, l api.PendingLogin) error {
	stored, _, err := c.RegistryLogins(ctx, api.QueryOptions{Namespace: l.Namespace})
	otherUser := func(s api.RegistryLoginView) bool { return s.Host == l.Host && s.Username != l.Username }
	if err != nil || slices.ContainsFunc(stored, otherUser) {
		return err
	}

	_, err = c.RegistryLogin(ctx, l.Host, l.RegistryCredentials, api.WriteOptions{Namespace: l.Namespace})
	if err == nil {
		fmt.Fprintf(a.Out, "Namespace %s is logged in to %s.\n", l.Namespace, l.Host)
	}
	return err
}
