package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/dockermove"
	"github.com/drover-io/drover/cmd/drover/internal/image"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// importer imports Docker's builds.
type importer struct {
	a *cli.App
	c *api.Client
}

// Import implements dockermove.Importer.
func (i importer) Import(ctx context.Context, req api.ImageImportRequest, archive io.Reader) (*state.Image, error) {
	return image.ImportStream(ctx, i.a, i.c, req, archive)
}

// moveSteps divides an apply into the parts that a move from Docker takes at different times.
type moveSteps struct {
	importer
	o     *applyOptions
	files *jobFiles // only the project

	set        *jobSet // of the last plan
	registered *api.JobRegisterResponse
}

var _ dockermove.Applier = (*moveSteps)(nil)

// Plan implements dockermove.Applier.
func (m *moveSteps) Plan(ctx context.Context, mustRun bool) (_ *api.ApplyPlanResponse, err error) {
	if m.set, err = m.o.buildSet(ctx, m.a, m.c, m.files.valid); err != nil {
		return nil, err
	}
	if stopped := m.set.stopped(); stopped != "" {
		return nil, fmt.Errorf("--from-docker stops no other jobs, but --prune would stop %s of the stack", stopped)
	}

	// The volumes will have Docker's files, so the leader must not take the checkout's for an edit.
	project := m.set.Jobs[0].Project
	for _, fill := range m.o.project.Fills {
		project.KeepFiles = append(project.KeepFiles, fill.Volume)
	}

	plan, err := m.set.plan(ctx, m.c)
	if err != nil || !mustRun {
		return plan, err
	}

	list := checklist{prerequisites: slices.Clone(plan.Plan.Prerequisites)}
	list.addUnplaced(plan.Jobs[0].Explanation)
	list.addUnplaced(unplacedLater(m.set.project, &plan.Jobs[0].PlanView))
	keepsFromRunning := func(p state.Prerequisite) bool { return p.Kind != prerequisiteKillTimeout }
	if slices.ContainsFunc(list.prerequisites, keepsFromRunning) {
		list.write(m.a.Out)
		return nil, errors.New("nothing was moved because the project could not run; follow the checklist, and " +
			"repeat the command")
	}
	return plan, nil
}

// FillOthers implements dockermove.Applier.
func (m *moveSteps) FillOthers(ctx context.Context, copied []string) error {
	m.set.fills = slices.DeleteFunc(m.set.fills, func(f compose.Fill) bool { return slices.Contains(copied, f.Volume) })
	return m.o.fillVolumes(ctx, m.a, m.c, m.set)
}

// Reread implements dockermove.Applier.
func (m *moveSteps) Reread(context.Context) error {
	return m.o.checkout.recordSeeds(m.o.project.Fills, m.files.valid[0].release)
}

// Submit implements dockermove.Applier.
func (m *moveSteps) Submit(ctx context.Context) error {
	resp, err := m.set.send(ctx, m.a, m.c)
	if err != nil {
		return err
	}

	printSecrets(m.a.Out, resp.Plan, "was")
	m.registered = &resp.Jobs[0]
	return nil
}

// Wait implements dockermove.Applier. Without Submit, it waits for the stored job.
func (m *moveSteps) Wait(ctx context.Context) error {
	// Docker's project is down meanwhile, so the default timeout applies too.
	options := &job.MonitorOptions{Timeout: m.o.timeout}

	var err error
	if m.registered == nil {
		j := m.o.storedProject
		stored := &api.JobRegisterResponse{Namespace: j.Namespace, ID: j.ID, Version: j.Version}
		err = options.Monitor(ctx, m.a, m.c, stored, time.Now())
	} else {
		err = job.MonitorAll(ctx, m.a, m.c, options, []api.JobRegisterResponse{*m.registered}, time.Now())
	}
	if err != nil {
		return err
	}

	m.o.printSchedules(m.a.Out)
	return m.o.checkPublished(ctx, m.c)
}
