package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// regionPlan is a region's copy of a multiregion job, and what registering it would do.
type regionPlan struct {
	Region string
	*api.JobPlanResponse

	app     *cli.App // its output names the region
	client  *api.Client
	job     *state.Job // with pinned images
	pinMode string
	stored  *state.Job // nil if the job is new
}

// planRegions plans a multiregion job in all of its regions. The error names each region that cannot accept it.
func planRegions(
	ctx context.Context, a *cli.App, job *state.Job, pin *PinOptions, preserve *preserveOptions,
) ([]*regionPlan, error) {
	copies, err := expand(job)
	if err != nil {
		return nil, err
	}

	var mu sync.Mutex
	var plans []*regionPlan
	var problems []string
	for _, c := range copies {
		p := &regionPlan{Region: c.Region, job: c}
		if p.app, err = a.InRegion(p.Region); err != nil {
			problems = append(problems, fmt.Sprintf("region %s: %v", p.Region, err))
			continue
		}

		p.app.Out = &regionWriter{mu: &mu, w: a.Out, region: p.Region}
		p.app.Err = &regionWriter{mu: &mu, w: a.Err, region: p.Region}
		if err := p.plan(ctx, pin, preserve); err != nil {
			problems = append(problems, fmt.Sprintf("region %s: %s", p.Region, cli.FormatError(p.app, err)))
		}
		plans = append(plans, p)
	}

	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return nil, errors.New(strings.Join(problems, "\n") +
			"\nNo region was changed. To use a single region, select it with --region")
	}
	warnDifferentImages(a, plans)
	warnDroppedRegions(ctx, a, plans)
	return plans, nil
}

// plan pins the images now, so that a tag that moves during the rollout cannot reach a later region untested.
func (p *regionPlan) plan(ctx context.Context, pin *PinOptions, preserve *preserveOptions) (err error) {
	if p.client, err = p.app.Client(); err != nil {
		return err
	}
	if p.stored, err = readStoredCopy(ctx, p.client, p.job); err != nil {
		return err
	}
	if p.stored != nil {
		preserve.copyFrom(p.stored, p.job)
	}

	var pins []api.ImagePin
	if p.pinMode, pins, err = pin.Apply(ctx, p.app, p.client, p.job); err != nil {
		return err
	}
	req := &api.JobPlanRequest{Job: p.job, Pin: p.pinMode, Allow: preserve.allow}
	if p.JobPlanResponse, err = p.client.PlanJobAs(ctx, req, api.QueryOptions{}); err != nil {
		return err
	}
	p.Pins = append(pins, p.Pins...)
	return nil
}

// warnDifferentImages reports tags for which one region's deployment does not test the image of another.
func warnDifferentImages(a *cli.App, plans []*regionPlan) {
	for _, p := range plans[1:] {
		for _, pin := range p.Pins {
			differs := func(first api.ImagePin) bool { return first.Image == pin.Image && first.Digest != pin.Digest }
			if slices.ContainsFunc(plans[0].Pins, differs) {
				fmt.Fprintf(a.Err, "Warning: image %s has different digests in regions %s and %s\n",
					cli.OneLine(pin.Image), plans[0].Region, p.Region)
				break
			}
		}
	}
}

// warnDroppedRegions names the copies in regions that the file no longer lists. After the rollout, no other copy refers
// to them.
func warnDroppedRegions(ctx context.Context, a *cli.App, plans []*regionPlan) {
	job := *plans[0].job
	var dropped []string
	for _, p := range plans {
		if p.stored != nil && p.stored.RegionalCopy != nil {
			dropped = append(dropped, p.stored.RegionalCopy.Regions...)
		}
	}
	dropped = slices.DeleteFunc(dropped, func(name string) bool {
		return slices.Contains(job.RegionalCopy.Regions, name)
	})
	slices.Sort(dropped)

	job.RegionalCopy = &state.RegionalCopy{Regions: slices.Compact(dropped)}
	for _, line := range remainingCopies(ctx, a, &job) {
		fmt.Fprintln(a.Err, "Warning: a region was removed from the multiregion block.", line)
	}
}

// planAllRegions prints the plan of each region, and reports whether any has changes.
func (o *planOptions) planAllRegions(ctx context.Context, a *cli.App, job *state.Job, path string) (bool, error) {
	plans, err := planRegions(ctx, a, job, &o.pin, &o.preserve)
	if err != nil {
		return false, err
	}

	changes := slices.ContainsFunc(plans, func(p *regionPlan) bool { return p.Changes() })
	return changes, o.out.Print(a.Out, plans, func(w io.Writer) error {
		for _, p := range plans {
			fmt.Fprintf(w, "Region %s\n", p.Region)
			p.Warnings = o.file.UnreportedWarnings(p.Warnings)
			if err := o.writePlan(w, p.JobPlanResponse); err != nil {
				return err
			}
			writeRunsPlan(w, p.job, p.JobPlanResponse)
			fmt.Fprintln(w)
		}
		_, err := fmt.Fprintf(w, "No changes were made. To deploy the job in these regions, run:\n  %s\n",
			o.runCommandLine(a, path))
		return err
	})
}
