package soak

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/model/soak/jobgen"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// firstStaticPort is above the ports that tasks bind in their own network, and far below the dynamic ports.
const firstStaticPort = 10000

// A trial is one run of a scenario, in its own namespace.
type trial struct {
	*model
	scenario jobgen.Scenario
	site     jobgen.Site
	steps    []jobgen.Step

	taken      int          // number of steps that have been taken
	started    time.Time    // of the current step
	submitted  uint64       // the job's version after the current step's request
	versions   []uint64     // the job's version when each step had finished
	promoted   bool         // the current step has promoted canaries
	thorough   bool         // see reaches
	unreported error        // see deadRoutesAreReported
	before     []Process    // the job's processes before the current step
	ports      map[int]bool // every port that the job has bound or published
	marked     []string     // the volumes to which checkMarker has written

	anchors map[string]anchor // see publishedPortsStay
}

// newTrial returns a trial with a unique ID. Trials that run at the same time need different slots.
func (m *model) newTrial(s jobgen.Scenario, id, slot int) *trial {
	site := jobgen.Site{Namespace: fmt.Sprint("gen", id), FirstPort: firstStaticPort + slot*jobgen.PortsPerSite}
	site.Image, site.Command = m.cluster.Workload()
	site.VolumeGroup, site.Simulated = volumeGroup(), m.kernel == nil
	steps := s.Steps()
	return &trial{model: m, scenario: s, site: site, steps: steps, versions: make([]uint64, len(steps)),
		ports: map[int]bool{}, anchors: map[string]anchor{}}
}

func (t *trial) step() jobgen.Step { return t.steps[t.taken-1] }

func (t *trial) query() api.QueryOptions { return api.QueryOptions{Namespace: t.site.Namespace} }

// send makes a write request in the trial's namespace.
func (t *trial) send(ctx context.Context, f func(context.Context, *api.Client, api.WriteOptions) error) error {
	ctx, cancel := context.WithTimeout(ctx, longFaultLength+t.ConvergeTimeout)
	defer cancel()
	return t.write(ctx, t.site.Namespace, f)
}

func (t *trial) processes() []Process {
	return slices.DeleteFunc(t.cluster.Processes(), func(p Process) bool {
		return p.Env["NOMAD_NAMESPACE"] != t.site.Namespace || p.isOneOff()
	})
}

// run takes the steps and checks each of them.
func (t *trial) run(ctx context.Context) *violation {
	for t.taken < len(t.steps) {
		if err := t.takeStep(ctx); err != nil {
			return &violation{"request", err}
		}
		if v := t.settle(ctx); v != nil {
			return v
		}
		if err := t.eventually(ctx, t.idleGroupsSleep); err != nil {
			return &violation{"sleep", err}
		}
	}

	if err := t.probesAct(ctx); err != nil {
		return &violation{"probes", err}
	}
	if err := t.timeLimitActs(ctx); err != nil {
		return &violation{"timeout", err}
	}
	return nil
}

// settle waits until the rules hold, and checks the update rules meanwhile. Once the cluster claims to have finished,
// it has only a fraction of the time.
func (t *trial) settle(ctx context.Context) *violation {
	start := time.Now()
	for deadline := start.Add(t.ConvergeTimeout); ; {
		if err := pause.For(ctx, pollInterval+time.Since(start)/30); err != nil {
			return &violation{"interrupt", err}
		}

		isLate := time.Now().After(deadline)
		v := t.check(ctx)
		for _, r := range updateRules() {
			if err := r.check(ctx, t); err != nil {
				return &violation{r.name, err}
			}
		}
		if v == nil || isLate {
			return v
		}

		if soon := time.Now().Add(t.ConvergeTimeout / 5); v.rule != progressRule && soon.Before(deadline) {
			deadline = soon
		}
		if err := t.promoteCanaries(ctx); err != nil {
			return &violation{"request", err}
		}
	}
}

// takeStep makes the request of the next step.
func (t *trial) takeStep(ctx context.Context) error {
	t.taken++
	t.started = time.Now()
	t.before, t.promoted, t.thorough = t.processes(), false, false
	if t.taken == 1 {
		if err := t.prepare(ctx); err != nil {
			return err
		}
	}

	step := t.step()
	file, err := t.parse(step.File)
	if err != nil {
		return err
	}

	if err := t.send(ctx, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		resp, err := t.request(ctx, c, w, file)
		if resp != nil {
			t.submitted = resp.Version
		}
		return err
	}); err != nil {
		return fmt.Errorf("%s: %w", step.Action, err)
	}
	return nil
}

func (t *trial) parse(j *jobgen.Job) (*state.Job, error) {
	if j == nil {
		return nil, nil
	}

	file, diags := jobspecs.Parse(jobspecs.Source{Name: j.Name + ".hcl", Data: j.HCL(t.site)}, jobspecs.Inputs{})
	if diags.HasErrors() {
		return nil, diags
	}

	copies, err := file.ExpandRegions() // as the CLI does
	if len(copies) > 0 {
		file = copies[0]
	}
	return file, err
}

func (t *trial) request(
	ctx context.Context, c *api.Client, w api.WriteOptions, file *state.Job,
) (*api.JobRegisterResponse, error) {
	step := t.step()
	switch id := step.Want.Name; step.Action {
	case jobgen.Scale:
		g := step.Want.Group(step.Group)
		return c.ScaleJob(ctx, id, g.Name, g.Replicas, w)
	case jobgen.Stop:
		return nil, errOf(c.StopJob(ctx, id, false, w))
	case jobgen.Start:
		return c.StartJob(ctx, id, w)
	case jobgen.Revert:
		if t.versions[t.taken-3] == t.versions[t.taken-2] { // the edit only spelled out a default
			return nil, nil
		}
		return c.RevertJob(ctx, id, t.versions[t.taken-3], nil, w)
	case jobgen.Prune:
		old, _, err := c.Job(ctx, t.steps[t.taken-2].Want.Name, t.query())
		if err != nil || old.Stop { // an earlier attempt has stopped it
			return nil, err
		}
		return t.replace(ctx, c, old, file, w)
	}

	if step.Deployed != nil {
		return t.deploy(ctx, c, w)
	}
	source := &state.Submission{Source: string(step.File.HCL(t.site)), Format: state.FormatHCL}
	if step.Applied {
		return t.apply(ctx, c, api.ApplyJob{Job: file, Submission: source}, w)
	}
	return c.RegisterJob(ctx, &api.JobRegisterRequest{Job: file, Submission: source}, w)
}

// apply updates the trial's job as `drover apply` does.
func (t *trial) apply(
	ctx context.Context, c *api.Client, job api.ApplyJob, w api.WriteOptions,
) (*api.JobRegisterResponse, error) {
	stored, _, err := c.Job(ctx, job.Job.ID, t.query())
	if err != nil {
		return nil, err
	}

	job.JobModifyIndex = stored.JobModifyIndex
	resp, err := c.ApplyJobs(ctx, &api.ApplyRequest{Jobs: []api.ApplyJob{job}}, w)
	if err != nil {
		return nil, err
	}
	return &resp.Jobs[0], nil
}

// prepare creates the variable, whose value is the namespace's name, and the volumes.
func (t *trial) prepare(ctx context.Context) error {
	errs := []error{t.send(ctx, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		items := map[string]string{"value": t.site.Namespace, "empty": ""}
		return errOf(c.PutVariable(ctx, jobgen.VariablePath, items, nil, w))
	})}
	errs = append(errs, t.send(ctx, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		put := c.PutOpenNamespace
		if t.isIsolated() {
			put = c.PutNamespace
		}
		return errOf(put(ctx, &state.Namespace{Name: t.site.Namespace, Isolated: t.isIsolated()}, w))
	}))
	errs = append(errs, t.send(ctx, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return putMiddlewares(ctx, c, 1, w)
	}))

	for _, name := range t.volumes() {
		errs = append(errs, t.send(ctx, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			n, err := c.FindNode(ctx, t.nodes[len(t.nodes)-1].name, api.QueryOptions{})
			if err != nil {
				return err
			}
			req := api.VolumeCreateRequest{Name: name, NodeID: n.ID}
			if jobgen.InPool(name) {
				req.CapacityMinMB, req.Policy = 16, &state.VolumePolicy{Replicas: min(1, len(t.nodes)-1)}
			} else if !jobgen.Unsized(name) {
				req.Type = api.VolumeTypeCreated
			}
			return errOf(c.CreateVolume(ctx, req, w))
		}))
	}
	return errors.Join(errs...)
}

// volumes returns the volumes of all steps.
func (t *trial) volumes() (names []string) {
	for _, step := range t.steps {
		for _, g := range step.Want.Groups {
			names = append(names, g.Volumes...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// promoteCanaries promotes the groups whose canaries are waiting for it.
func (t *trial) promoteCanaries(ctx context.Context) error {
	want := t.step().Want
	if !slices.ContainsFunc(want.Groups, func(g *jobgen.Group) bool { return g.Update == jobgen.Canary }) {
		return nil
	}

	err := t.send(ctx, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		d, _, err := c.JobDeployment(ctx, want.Name, t.query())
		if err != nil || d == nil || d.Status != state.RolloutRunning {
			return err
		}
		for name, g := range d.TaskGroups {
			if g.Ready && !g.Promoted {
				t.promoted = true
				return errOf(c.PromoteDeployment(ctx, d.ID, []string{name}, w))
			}
		}
		return nil
	})
	return t.tolerate(err, api.ErrConflict) // the deployment has changed meanwhile
}

// purge deletes the trial's jobs.
func (t *trial) purge(ctx context.Context) error {
	for i, step := range t.steps[:t.taken] {
		if i > 0 && step.Action != jobgen.Prune {
			continue
		}
		err := t.send(ctx, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.StopJob(ctx, step.Want.Name, true, w))
		})
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return err
		}
	}
	return nil
}

// cleanUp deletes the trial's jobs, and waits until their processes have exited.
func (t *trial) cleanUp(ctx context.Context) error {
	if err := t.purge(ctx); err != nil {
		return err
	}
	return t.eventually(ctx, func() error {
		if left := t.processes(); len(left) > 0 {
			return fmt.Errorf("%s is still running", t.describe(left[0]))
		}
		return nil
	})
}

// status describes the trial's allocations and what `drover health` reports about them.
func (t *trial) status(ctx context.Context) string {
	problems, err := t.problems(ctx)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("allocations:\n%shealth: %q\n", t.dump(ctx, t.site.Namespace), problems)
}

// replace applies a job and stops an old one, in the stack of that or in a new one.
func (t *trial) replace(
	ctx context.Context, c *api.Client, old *api.JobView, file *state.Job, w api.WriteOptions,
) (*api.JobRegisterResponse, error) {
	req := &api.ApplyRequest{
		Stack: file.ID, Namespace: old.Namespace, Jobs: []api.ApplyJob{{Job: file}},
		Stops: []state.JobAt{{Namespace: old.Namespace, ID: old.ID, JobModifyIndex: old.JobModifyIndex}},
	}
	if old.Stack != "" {
		req.Stack = old.Stack
	}

	if stack, _, err := c.Stack(ctx, req.Stack, t.query()); err == nil {
		req.StackModifyIndex = stack.ModifyIndex
	} else if !errors.Is(err, api.ErrNotFound) {
		return nil, err
	}

	resp, err := c.ApplyJobs(ctx, req, w)
	if err != nil {
		return nil, err
	}
	return &resp.Jobs[0], nil
}
