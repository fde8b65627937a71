package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// Values of object.NomadStatus.
const (
	nomadActive   = "active"
	nomadStopped  = "stopped"
	nomadFinished = "finished"
)

// nomadJob is a job in Nomad. The exported fields are decoded from its list entry and from the job itself.
type nomadJob struct {
	Namespace, ID, ParentID string
	Type, Status            string
	Region, NodePool        string
	Stop                    bool
	Version                 uint64
	SubmitTime              int64

	object     *object
	spec       *state.Job        // nil if err is set
	submission *state.Submission // nil unless it reproduces the job
	warnings   []string          // from parsing spec
	err        error
}

func (j *nomadJob) path() string { return "/v1/job/" + url.PathEscape(j.ID) }

// matches reports whether text matches a pattern in which * stands for any text.
func matches(pattern, text string) bool {
	if !strings.Contains(pattern, "*") {
		return pattern == text
	}
	matched, _ := regexp.MatchString("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$", text)
	return matched // false for a pattern that is not UTF-8
}

// listJobs reads the selected jobs. It leaves out those that periodic and parameterized jobs have launched.
func (m *migration) listJobs(ctx context.Context, namespaces []nomadNamespace) error {
	var children []*nomadJob
	for _, n := range namespaces {
		jobs, err := listFrom[nomadJob](ctx, m, "Jobs in namespace "+n.Name, "/v1/jobs", inNamespace(n.Name))
		if err != nil {
			return err
		}
		for _, j := range jobs {
			selects := func(pattern string) bool { return matches(pattern, cmp.Or(j.ParentID, j.ID)) }
			switch {
			case len(m.jobs) > 0 && !slices.ContainsFunc(m.jobs, selects):
			case j.ParentID == "":
				m.selected = append(m.selected, &j)
			case j.Status != state.JobStatusDead:
				children = append(children, &j)
			}
		}
	}
	for _, pattern := range m.jobs {
		if !slices.ContainsFunc(m.selected, func(j *nomadJob) bool { return matches(pattern, j.ID) }) {
			return fmt.Errorf("no job that can be read in Nomad matches %q\n  Run the command without arguments to "+
				"list the jobs. Select a namespace with --namespace, and a run by the ID of its parent", pattern)
		}
	}
	defer m.showCount("", 0, 0)
	for i, j := range m.selected {
		m.showCount("Reading jobs", i, len(m.selected))
		if j.err = m.readJob(ctx, j); j.err != nil && endsRun(ctx, j.err) {
			return j.err
		}
	}
	var names []string
	for _, j := range children {
		names = append(names, qualified(j.Namespace, j.ID))
	}
	m.leave("Unfinished runs of periodic and parameterized jobs", names, "Let them finish in Nomad.")
	return nil
}

// readJob reads a job and its source, and converts them.
func (m *migration) readJob(ctx context.Context, j *nomadJob) error {
	j.object = &object{Kind: kindJob, Namespace: j.Namespace, Name: j.ID, Type: j.Type}
	var raw json.RawMessage
	err := m.nomad.read(ctx, j.path(), j.Namespace, &raw)
	if err == nil {
		err = json.Unmarshal(raw, j)
	}
	j.object.NomadStatus = j.status()
	if err != nil {
		return err
	}
	spec, warnings, err := convertJob(raw)
	if err != nil {
		return err
	}
	j.warnings = warnings
	if spec.Region != "global" && spec.Region != m.region {
		j.object.note("its region %q is replaced by \"global\", which stands for Drover's region", spec.Region)
		spec.Region = "global"
	}
	if err := m.findSource(ctx, j, spec); err != nil {
		return err
	}
	j.describe()
	return nil
}

func (j *nomadJob) status() string {
	switch {
	case j.Stop:
		return nomadStopped
	case j.Status == state.JobStatusDead && state.RunsToEnd(j.Type):
		return nomadFinished
	}
	return nomadActive
}

// describe fills in the report's entry for a job that has been converted.
func (j *nomadJob) describe() {
	o := j.object
	o.HasSource, o.Notes = j.submission != nil, append(o.Notes, j.warnings...)
	switch {
	case j.spec.Periodic != nil:
		o.Type += "/periodic"
	case j.spec.ParameterizedJob != nil:
		o.Type += "/parameterized"
	}
	if !state.OnEveryNode(j.Type) {
		o.Counts = map[string]int{}
		for _, g := range j.spec.TaskGroups {
			o.Counts[g.Name] = g.Count
		}
	}
	if o.NomadStatus == nomadFinished {
		o.note("it has finished in Nomad, so starting it runs it again")
	}
}

func (m *migration) addJobs() {
	for _, j := range m.selected {
		m.add(j.object, func(ctx context.Context, _ *object) (func() error, error) { return m.planJob(ctx, j) })
	}
}

func (m *migration) planJob(ctx context.Context, j *nomadJob) (func() error, error) {
	o := j.object
	if hasStatus(j.err, http.StatusNotFound) {
		o.Result, o.Reason = resultSkipped, "it was purged in Nomad during this run"
		return nil, nil
	}
	q := api.QueryOptions{Namespace: j.Namespace}
	stored, _, err := m.drover.Job(ctx, j.ID, q)
	exists := err == nil
	switch {
	case !exists && !cli.IsNotFound(err):
		return nil, err
	case exists && stored.Purge:
		return nil, errors.New("it is being purged in Drover; repeat the command when it is gone")
	case exists && !stored.NeverStarted():
		return nil, m.compareStarted(ctx, j, stored)
	case j.err != nil:
		return nil, j.err
	}
	if err := m.checkJob(ctx, j.spec); err != nil {
		return nil, err
	}
	req := &api.JobRegisterRequest{Job: j.spec, Submission: j.submission, Stopped: true, EnforceIndex: true}
	o.Result = resultImport
	if exists {
		if same, err := m.sameJob(ctx, j.spec); same || err != nil {
			o.Result = resultUnchanged
			return nil, err
		}
		o.Result, req.JobModifyIndex = resultUpdate, stored.JobModifyIndex
	}
	return func() error { return errOf(m.drover.RegisterJob(ctx, req, api.WriteOptions{Namespace: j.Namespace})) }, nil
}

// compareStarted sets the result of a job that has been started in Drover, and so is never written.
func (m *migration) compareStarted(ctx context.Context, j *nomadJob, stored *api.JobView) error {
	o := j.object
	o.Started, o.Notes = true, nil
	if !stored.Stop && stored.Status != state.JobStatusDead && o.NomadStatus == nomadActive {
		o.note("it is active in both clusters")
	}
	if j.err == nil {
		same, err := false, m.checkJob(ctx, j.spec)
		if err == nil {
			same, err = m.sameJob(ctx, j.spec)
		}
		if err != nil && (endsRun(ctx, err) || errors.Is(err, api.ErrForbidden)) {
			return err
		}
		if same {
			o.Result = resultUnchanged
			return nil
		}
	}
	o.Result, o.Reason = resultKept, "it has been started in Drover, and differs from Nomad's"
	if !j.Stop && j.SubmitTime > stored.SubmitTime {
		o.Result = resultConflict
		o.Reason = "it has been started in Drover, but Nomad has a newer version; deploy that with `drover job run`"
	}
	return nil
}

// sameJob reports whether Drover has stored the same specification. The job must have passed checkJob, because the plan
// of a job that would be rejected shows no differences.
func (m *migration) sameJob(ctx context.Context, job *state.Job) (bool, error) {
	if m.awaitsPool(job) {
		return false, nil
	}
	plan, err := m.drover.PlanJob(ctx, job, api.QueryOptions{Namespace: job.Namespace})
	return err == nil && len(plan.Diff) == 0, err
}

// awaitsPool reports whether a job's node pool is missing only because this run is a report.
func (m *migration) awaitsPool(job *state.Job) bool {
	pool := m.byKey[objectKey{kindNodePool, "", job.NodePool}]
	return pool != nil && pool.Result == resultImport
}

// checkJob returns the reason why Drover would reject a job.
func (m *migration) checkJob(ctx context.Context, job *state.Job) error {
	if m.awaitsPool(job) {
		job = new(*job)
		job.NodePool = state.NodePoolDefault
	}
	res, err := m.drover.CheckApply(ctx, &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: job}}})
	if err != nil {
		return err
	}
	if len(res.Errors) > 0 && res.Errors[0] != "" {
		return errors.New(res.Errors[0])
	}
	for _, p := range res.Prerequisites {
		if p.Blocking && p.Kind == state.PrerequisiteNodePool {
			return fmt.Errorf("node pool %q does not exist until a node is configured to be in it", job.NodePool)
		}
	}
	return nil
}
