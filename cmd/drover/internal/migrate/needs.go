package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// Limits of one request that checks jobs.
const (
	maxCheckedJobs  = 500
	maxCheckedBytes = state.MaxAppliedBytes / 2
)

// needConflict is the kind of a prerequisite for a job that cannot run together with another one.
const needConflict = "conflict"

// needIsolation is the kind of a prerequisite for a task that relies on the isolation of Nomad's exec driver.
const needIsolation = "isolation"

// checkNeeds lists what Drover lacks for the jobs that are imported and have not been started.
func (m *migration) checkNeeds(ctx context.Context) error {
	if err := inBatches(ctx, m.jobsWith(resultImport, resultUpdate), m.predictWrites); err != nil {
		return err
	}

	// The jobs that are active in Nomad come first, so that the others do not take their resources.
	jobs := m.jobsWith(resultImport, resultUpdate, resultImported, resultUpdated, resultUnchanged)
	rank := map[string]int{nomadStopped: 1, nomadFinished: 1}
	slices.SortStableFunc(jobs, func(a, b *nomadJob) int { return rank[a.status()] - rank[b.status()] })
	for _, j := range jobs {
		for _, p := range execNeeds(j.spec) {
			m.need(p)
		}
		if err := m.checkVariables(ctx, j.spec); err != nil {
			return err
		}
	}
	if err := inBatches(ctx, jobs, m.checkBatch); err != nil {
		return err
	}

	err := m.checkStorage(ctx)
	slices.SortStableFunc(m.report.Needs, func(a, b state.Prerequisite) int { return strings.Compare(a.Kind, b.Kind) })
	return err
}

// jobsWith returns the jobs that have one of the results and have not been started.
func (m *migration) jobsWith(results ...string) []*nomadJob {
	return slices.DeleteFunc(slices.Clone(m.selected), func(j *nomadJob) bool {
		return j.object.Started || !slices.Contains(results, j.object.Result)
	})
}

// inBatches passes jobs to check, as many at a time as fit in a request.
func inBatches(ctx context.Context, jobs []*nomadJob, check func(context.Context, []api.ApplyJob) error) error {
	var batch []api.ApplyJob
	var cost state.ApplySize
	size := 0
	for _, j := range jobs {
		text, err := json.Marshal(j.spec)
		if err != nil {
			return err
		}

		size += len(text)
		full := cost.Add(j.spec) != nil || size > maxCheckedBytes || len(batch) == maxCheckedJobs
		if full && len(batch) > 0 {
			if err := check(ctx, batch); err != nil {
				return err
			}
			batch, size, cost = nil, len(text), state.ApplySize{}
			_ = cost.Add(j.spec) // the server reports a single job that is too large
		}
		batch = append(batch, api.ApplyJob{Job: j.spec})
	}

	if len(batch) == 0 {
		return nil
	}
	return check(ctx, batch)
}

// preview checks jobs as if their namespaces had been imported.
func (m *migration) preview(ctx context.Context, jobs []api.ApplyJob,
	p api.ApplyPreview) (*api.ApplyCheckResponse, error) {
	for _, n := range m.unwritten {
		if slices.ContainsFunc(jobs, func(j api.ApplyJob) bool { return j.Job.Namespace == n.Name }) {
			p.Namespaces = append(p.Namespaces, n)
		}
	}

	return m.drover.CheckApply(ctx, &api.ApplyRequest{Jobs: jobs, Preview: p})
}

func (m *migration) jobObject(job *state.Job) *object {
	return m.byKey[objectKey{kindJob, job.Namespace, job.ID}]
}

// predictWrites marks the jobs that --apply would refuse because of a job that it imports before them.
func (m *migration) predictWrites(ctx context.Context, jobs []api.ApplyJob) error {
	res, err := m.preview(ctx, jobs, api.ApplyPreview{Stopped: true})
	if err != nil {
		return err
	}

	for i, problem := range res.Errors[:min(len(jobs), len(res.Errors))] {
		if problem != "" {
			o := m.jobObject(jobs[i].Job)
			o.Result, o.Reason = resultFailed, problem
		}
	}
	return nil
}

// execNeeds returns what a job's exec tasks lose here. Nomad runs them in a chroot, and by default as nobody.
func execNeeds(job *state.Job) (needs []state.Prerequisite) {
	add := func(summary string) {
		if !slices.ContainsFunc(needs, func(p state.Prerequisite) bool { return p.Summary == summary }) {
			needs = append(needs, state.Prerequisite{Kind: needIsolation, Summary: summary,
				Jobs: []state.JobKey{{Namespace: job.Namespace, ID: job.ID}}})
		}
	}
	for _, group := range job.TaskGroups {
		for _, task := range group.Tasks {
			if task.Driver != "exec" {
				continue
			}
			if task.User == "" {
				add("An exec task without `user` runs as root, unless its node sets drivers.exec.default_user, and " +
					"sees the node's file system. Set `user`.")
			}
			for _, mount := range task.VolumeMounts {
				if path.IsAbs(mount.Destination) {
					add(fmt.Sprintf("An exec task mounts a volume at %q. Create that directory on the nodes, or use a "+
						"destination below local/.", mount.Destination))
				}
			}
		}
	}
	return needs
}

// checkBatch adds what the servers find missing, except variables and pools, which a report has not written yet, and
// volumes, whose data the servers do not know about.
func (m *migration) checkBatch(ctx context.Context, jobs []api.ApplyJob) error {
	res, err := m.preview(ctx, jobs, api.ApplyPreview{Placement: true, Policies: m.attached})
	if err != nil {
		return err
	}
	for _, p := range res.Prerequisites {
		if p.Kind != state.PrerequisiteVariable && p.Kind != state.PrerequisiteVolume && !p.Blocking {
			p.Summary = m.renameWarning(p.Config) + p.Summary
			m.need(p)
		}
	}
	for i, problem := range res.Errors[:min(len(jobs), len(res.Errors))] {
		job := jobs[i].Job
		if problem != "" { // each job has been accepted on its own
			m.need(state.Prerequisite{Kind: needConflict, Summary: cli.UpperFirst(problem) + ".",
				Jobs: []state.JobKey{{Namespace: job.Namespace, ID: job.ID}}})
		}
	}
	return nil
}

// renameWarning returns a warning if the servers suggest giving a node the name of a client that runs a job in Nomad.
func (m *migration) renameWarning(config string) string {
	name := nodeNameSetting.FindStringSubmatch(config)
	if name == nil {
		return ""
	}
	for _, j := range m.selected {
		if slices.ContainsFunc(j.allocs, func(a nomadAlloc) bool { return a.NodeName == name[1] }) {
			return fmt.Sprintf("Move Nomad client %s to Drover. Rename a node instead only if no job needs that "+
				"machine's data. ", name[1])
		}
	}
	return ""
}

var nodeNameSetting = regexp.MustCompile(`(?m)^name\s*= "(.+)"$`)

// checkVariables adds the variables that a job's templates would wait for after the import.
func (m *migration) checkVariables(ctx context.Context, job *state.Job) (err error) {
	for _, v := range jobspecs.RequiredVariables(job) {
		absent, items := v.Missing(func(path string) ([]string, bool) {
			names, found, lookupErr := m.variableItems(ctx, v.Namespace, path)
			err = errors.Join(err, lookupErr)
			return names, found
		})
		p := state.Prerequisite{Kind: state.PrerequisiteVariable,
			Jobs: []state.JobKey{{Namespace: job.Namespace, ID: job.ID}}}
		switch {
		case absent:
			p.Summary = fmt.Sprintf("Variable %q is missing in namespace %s. If it is a Vault secret or a Consul key, "+
				"copy it with `drover var import`.", v.Path, v.Namespace)
		case len(items) > 0:
			p.Summary = fmt.Sprintf("Variable %q in namespace %s lacks %s.", v.Path, v.Namespace, cli.Join(items))
		default:
			continue
		}
		m.need(p)
	}
	return err
}

// variableItems returns the names of the items that a variable has after the import. They are nil if the caller may not
// read them.
func (m *migration) variableItems(ctx context.Context, namespace, path string) (names []string, found bool, err error) {
	if names, found = m.itemNames[objectKey{kindVariable, namespace, path}]; found {
		return names, true, nil
	}
	stored, _, err := m.drover.Variable(ctx, path, nil, api.QueryOptions{Namespace: namespace})
	switch {
	case err == nil:
		return cli.SortedKeys(stored.Items), true, nil
	case endsRun(ctx, err):
		return nil, false, err
	}
	return nil, errors.Is(err, api.ErrForbidden), nil
}

// need adds a prerequisite to the report, or its jobs to an equal one.
func (m *migration) need(p state.Prerequisite) {
	for i := range m.report.Needs {
		if n := &m.report.Needs[i]; n.Summary == p.Summary && n.Command == p.Command && n.Config == p.Config {
			listed := func(job state.JobKey) bool { return slices.Contains(n.Jobs, job) }
			n.Jobs = append(n.Jobs, slices.DeleteFunc(p.Jobs, listed)...)
			return
		}
	}
	m.report.Needs = append(m.report.Needs, p)
}
