package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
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
	if err := o.checkWithoutWorkloads(ctx, c); err != nil {
		return err
	}
	secrets, err := o.planSecrets(ctx, c)
	if err != nil {
		return err
	}

	if o.git != nil && o.git.Unconfirmed && secrets.replacesValues() {
		secrets.print(a, true)
		return errUnconfirmed
	}

	if !o.dryRun {
		if err := secrets.write(ctx, c); err != nil {
			return err
		}
		secrets.logIn(ctx, a, c)
	}
	secrets.print(a, o.dryRun)

	if !o.wait {
		return nil
	}
	return secrets.awaitPods(ctx, a, c, nil, o.timeout)
}

// planConverted adds the checklist to a set. It fails if the cluster would refuse the jobs for
// which Secrets are written.
func (o *applyOptions) planConverted(ctx context.Context, c *api.Client, s *jobSet) error {
	if !o.converts() {
		return nil
	}

	if s.secrets.hasWrites() {
		if _, err := c.PlanApply(ctx, &s.ApplyRequest); err != nil {
			return err
		}
	}

	resp, err := c.CheckApply(ctx, &s.ApplyRequest)
	if err != nil {
		return err
	}
	s.checklist.prerequisites = s.secrets.remainingPrerequisites(o.withoutVersioned(resp.Prerequisites))
	return nil
}

// withoutVersioned omits the variables that the request brings for the project.
func (o *applyOptions) withoutVersioned(list []state.Prerequisite) []state.Prerequisite {
	return slices.DeleteFunc(list, func(p state.Prerequisite) bool {
		return o.project != nil && o.project.Values[p.Path] != nil
	})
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

// checkWithoutWorkloads refuses an input without workloads if its other objects would change stored jobs.
func (o *applyOptions) checkWithoutWorkloads(ctx context.Context, c *api.Client) error {
	m := o.manifestSet()
	if m == nil || !slices.ContainsFunc(m.Objects, func(x state.OriginObject) bool { return x.Digest != "" }) {
		return nil
	}

	_, err := c.CheckApply(ctx, &api.ApplyRequest{Manifests: m})
	if errors.Is(err, api.ErrForbidden) { // the token may only write variables, and the notes list what is omitted
		return nil
	}
	return err
}
