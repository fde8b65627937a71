package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/origin"
)

// loadManifests converts the manifests of an apply, and adds their jobs to files.
func (o *applyOptions) loadManifests(a *cli.App, in *inputs, files *jobFiles) error {
	if len(in.manifests) == 0 {
		noSecrets := o.updateSecrets && o.project == nil
		if len(o.skip) > 0 || noSecrets {
			return errors.New("--skip and --update-secrets apply only to Kubernetes manifests, and none were read")
		}
		return nil
	}

	sources, err := in.sources(a)
	if err != nil {
		return err
	}
	for _, s := range sources {
		if o.prune && isBlank(s.Text) {
			return fmt.Errorf("%s is empty, so --prune would stop any jobs that it had; nothing was applied\n  "+
				"Restore or delete the file", s.Name)
		}
	}

	o.converted, err = in.convertManifests(a, sources, o.skip)
	if err != nil {
		return fmt.Errorf("nothing was applied because the manifests cannot be converted:\n%w", err)
	}
	explainManifests(a, o.converted)
	o.converted.Manifests.Prune = o.prune

	for _, j := range o.converted.Jobs {
		f, err := parseConverted(a, j)
		if err != nil {
			return fmt.Errorf("job %q: %w", j.Name, err)
		}
		files.add(f)
	}
	return nil
}

// applyOnlySecrets applies manifests that contain no workloads.
func (o *applyOptions) applyOnlySecrets(ctx context.Context, a *cli.App) error {
	if o.prune {
		return errors.New("the manifests contain no workloads, so --prune would stop every job; nothing was applied" +
			"\n  Omit --prune, or stop jobs with `drover job stop`")
	}
	if len(o.converted.Variables) == 0 {
		return errors.New("the manifests contain no workloads or Secrets; nothing was applied\n  Apply other objects " +
			"together with the workloads that use them, or store ConfigMaps with `drover var import`")
	}

	c, err := a.Client()
	if err != nil {
		return err
	}
	s := &jobSet{ApplyRequest: o.newRequest()}
	s.Manifests = o.manifestSet()

	if isUnconfirmed := o.git != nil && o.git.Unconfirmed; o.dryRun || isUnconfirmed {
		resp, err := s.plan(ctx, c)
		switch {
		case err != nil:
			return err
		case o.dryRun:
			printVariables(a, resp.Plan, "would be")
			return nil
		case hasSecret(resp.Plan, api.PlanUpdate):
			printVariables(a, resp.Plan, "would be")
			return errUnconfirmed
		}
	}

	if _, s.logins, err = pullSecrets(ctx, c, &s.ApplyRequest); err != nil {
		return err
	}
	resp, err := s.send(ctx, a, c)
	if err != nil || !o.wait {
		return err
	}
	return awaitPods(ctx, a, c, resp, o.timeout)
}

// printOtherNamespaces tells where the jobs are that later commands will not show by default.
func (s *jobSet) printOtherNamespaces(a *cli.App) {
	others := map[string]bool{}
	for _, j := range s.Jobs {
		others[j.Job.Namespace] = true
	}
	delete(others, selectedNamespace(a))

	for _, namespace := range cli.SortedKeys(others) {
		fmt.Fprintf(a.Out, "List the jobs in namespace %[1]s with: drover job list --namespace %[1]s\n", namespace)
	}
}

// manifestSet returns what the cluster needs to check the manifests, or nil if there are none.
func (o *applyOptions) manifestSet() *api.ManifestSet {
	if o.converted == nil {
		return nil
	}
	return (*api.ManifestSet)(&o.converted.Manifests)
}

// manifestsOf is like manifestSet, but marks converted job files as complete, whatever wrote them.
func (o *applyOptions) manifestsOf(s *jobSet) *api.ManifestSet {
	isConversion := func(j api.ApplyJob) bool { return origin.IsConversion(j.Job, j.Submission, nil) }
	if o.converted == nil && slices.ContainsFunc(s.Jobs, isConversion) {
		return &api.ManifestSet{}
	}
	return o.manifestSet()
}
