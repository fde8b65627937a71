package migrate

import (
	"bytes"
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
	Periodic                any // a boolean in a list, and the schedule in a job

	volumeDriver bool // a task sets volume_driver, which the conversion removes
	allocs       []nomadAlloc
	object       *object
	spec         *state.Job        // nil if err is set
	submission   *state.Submission // nil unless it reproduces the job
	warnings     []string          // from parsing spec
	err          error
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
			default:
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
	return m.addRuns(ctx, children)
}

// addRuns reports the unfinished runs of periodic and parameterized jobs. The allocations of a job's latest run show
// where its data is.
func (m *migration) addRuns(ctx context.Context, runs []*nomadJob) error {
	var unfinished, schedules []string
	latest := map[state.JobKey]*nomadJob{}
	for _, j := range runs {
		parent := state.JobKey{Namespace: j.Namespace, ID: j.ParentID}
		if other := latest[parent]; other == nil || other.SubmitTime < j.SubmitTime {
			latest[parent] = j
		}

		switch {
		case j.Status == state.JobStatusDead:
		case j.Periodic == nil || j.Periodic == false:
			unfinished = append(unfinished, qualified(j.Namespace, j.ID))
		default:
			schedules = append(schedules, qualified(j.Namespace, j.ID))
		}
	}
	m.leave("Unfinished runs of periodic and parameterized jobs", unfinished, "Let them finish in Nomad.")
	m.leave("Dispatched schedules of jobs that are both periodic and parameterized", schedules,
		"They never end by themselves. Replace each with a periodic job in Drover, and stop it with `nomad job stop`.")

	for _, j := range m.selected {
		run := latest[state.JobKey{Namespace: j.Namespace, ID: j.ID}]
		if run == nil {
			continue
		}

		var err error
		title := "Allocations of job " + qualified(run.Namespace, run.ID)
		j.allocs, err = listFrom[nomadAlloc](ctx, m, title, run.path()+"/allocations", inNamespace(j.Namespace))
		if err != nil {
			return err
		}
	}
	return nil
}

// readJob reads a job and its source, and converts them.
func (m *migration) readJob(ctx context.Context, j *nomadJob) error {
	j.object = &object{Kind: kindJob, Namespace: j.Namespace, Name: j.ID, Type: j.Type}
	var newest nomadVersion
	err := m.nomad.read(ctx, j.path(), j.Namespace, &newest)
	if err == nil {
		err = json.Unmarshal(newest.raw, j)
	}
	j.object.NomadStatus = j.status()
	if err != nil {
		return err
	}

	spec, err := m.servingSpec(ctx, j, newest)
	if err != nil {
		return err
	}
	if spec.Region != "global" && spec.Region != m.region {
		j.object.note("its region %q is replaced by \"global\", which stands for Drover's region", spec.Region)
		spec.Region = "global"
	}
	if spec.Multiregion != nil { // Nomad has already applied this region's settings
		j.object.note("it is imported without its multiregion block; `drover job run` deploys its file in all regions")
		spec.Multiregion = nil
	}
	if err := m.findSource(ctx, j, spec); err != nil {
		return err
	}
	j.describe()
	return nil
}

// servingSpec converts the version of a job that serves, and makes it the job's version.
func (m *migration) servingSpec(ctx context.Context, j *nomadJob, newest nomadVersion) (*state.Job, error) {
	h, err := m.readHistory(ctx, j, newest)
	if err != nil {
		return nil, err
	}
	v, note, err := h.choose()
	if err != nil {
		return nil, err
	}

	j.Version, j.SubmitTime, j.NodePool = v.Version, v.SubmitTime, v.NodePool
	j.allocs, j.object.NomadVersion = h.allocs, &j.Version
	if note != "" {
		j.object.note("%s", note)
	}

	spec, warnings, err := convertJob(v.raw)
	if err != nil {
		return nil, err
	}
	j.warnings, j.volumeDriver = warnings, bytes.Contains(v.raw, []byte(`"volume_driver"`))
	for name, count := range h.scaledSince(v.Version) {
		if g := spec.Group(name); g != nil {
			g.Count = count
		}
	}
	return spec, nil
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
	res, err := m.preview(ctx, []api.ApplyJob{{Job: job}}, api.ApplyPreview{})
	if err != nil {
		return err
	}
	if len(res.Errors) > 0 && res.Errors[0] != "" {
		return errors.New(res.Errors[0])
	}
	for _, p := range res.Prerequisites {
		if p.Blocking && p.Kind == state.PrerequisiteNodePool && !m.awaitsPool(job) {
			return fmt.Errorf("node pool %q does not exist until a node is configured to be in it", job.NodePool)
		}
	}
	return nil
}
