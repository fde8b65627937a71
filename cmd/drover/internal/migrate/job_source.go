package migrate

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// sourceVersions is how many versions of a job are searched for a source. Scaling, stopping and reverting a job can
// create versions that have none.
const sourceVersions = 10

// findSource sets the job's specification, and its source if Nomad has one that yields the same job. In that case the
// specification is the source's, so that running the same file in Drover later restarts nothing.
func (m *migration) findSource(ctx context.Context, j *nomadJob, spec *state.Job) error {
	j.spec = spec
	var mismatch error
	for back := range min(j.Version+1, sourceVersions) {
		query := inNamespace(j.Namespace)
		query.Set("version", strconv.FormatUint(j.Version-back, 10))
		var stored state.Submission
		_, err := m.nomad.get(ctx, j.path()+"/submission", query, &stored)
		switch {
		case hasStatus(err, http.StatusNotFound), err == nil && stored.Source == "":
			continue
		case err != nil && endsRun(ctx, err):
			return err
		case err == nil:
			err = j.useSource(stored)
		}
		if err == nil {
			j.keepMigrateTiming(spec)
			return nil
		}
		mismatch = cmp.Or(mismatch, err) // after a revert, the source belongs to an earlier version
	}

	if mismatch != nil {
		j.object.note("its job file is not kept: %v", mismatch)
	}
	return nil
}

// keepMigrateTiming restores the one default in which a job's source yields other values than it did in Nomad.
func (j *nomadJob) keepMigrateTiming(inNomad *state.Job) {
	if j.Type != state.JobTypeService || !slices.ContainsFunc(state.DiffJobs(j.spec, inNomad), isDefault) {
		return
	}

	for _, g := range inNomad.TaskGroups {
		j.spec.Group(g.Name).Migrate = g.Migrate
	}
	j.object.note("it keeps Nomad's timing of drains until you run its file, which takes min_healthy_time and " +
		"healthy_deadline from the update block unless a migrate block sets them")
}

// useSource makes a stored source the job's, or returns why it does not reproduce the job.
func (j *nomadJob) useSource(stored state.Submission) error {
	src := jobspecs.Source{Name: "job file", Data: []byte(stored.Source)}
	var in jobspecs.Inputs // without files and environment: those of this machine are not the submitter's
	if strings.TrimSpace(stored.Variables) != "" {
		in.VarFiles = []jobspecs.Source{{Name: "variables", Data: []byte(stored.Variables)}}
	}
	for _, name := range cli.SortedKeys(stored.VariableFlags) {
		in.Vars = append(in.Vars, name+"="+stored.VariableFlags[name])
	}
	parsed, diags := jobspecs.Parse(src, in)
	if parsed == nil { // the diagnostics may quote the value of a variable
		return errors.New("it cannot be evaluated without the files or variables that it was submitted with")
	}
	// The command line and the scaling of a job override these.
	parsed.Namespace, parsed.Region, parsed.NodePool = j.spec.Namespace, j.spec.Region, j.spec.NodePool
	for i := range parsed.TaskGroups {
		if current := j.spec.Group(parsed.TaskGroups[i].Name); current != nil {
			parsed.TaskGroups[i].Count = current.Count
		}
	}
	if diff := slices.DeleteFunc(state.DiffJobs(comparableJob(parsed), comparableJob(j.spec)),
		isDefault); len(diff) > 0 {
		return errors.New("it differs from the job in " + diff[0].Path)
	}
	submission := jobspecs.Submission(src, in)
	if problem := submission.Check(); problem != "" {
		return errors.New(problem)
	}
	j.spec, j.submission = parsed, submission
	j.warnings = messages(diags, jobspecs.Warning)
	return nil
}

// isDefault reports whether a difference between a source and Nomad's job is only that of a default. Drover derives the
// timing of migrations from the update block.
func isDefault(d state.DiffLine) bool {
	return strings.HasSuffix(d.Path, ".migrate.min_healthy_time") && d.New == "10s" ||
		strings.HasSuffix(d.Path, ".migrate.healthy_deadline") && d.New == "5m0s"
}

// comparableServices returns a copy of services with the task that Nomad fills in, and without the provider: its
// default differs, and Drover serves both alike.
func comparableServices(services []state.Service, task string) []state.Service {
	services = slices.Clone(services)
	for i := range services {
		s := &services[i]
		s.Provider, s.TaskName = "", cmp.Or(s.TaskName, task)
		s.Checks = slices.Clone(s.Checks)
		for k := range s.Checks {
			s.Checks[k].TaskName = cmp.Or(s.Checks[k].TaskName, s.TaskName)
		}
	}
	return services
}

// comparableJob returns a copy of a job without what Nomad adds to it.
func comparableJob(job *state.Job) *state.Job {
	written := func(all []state.Constraint) []state.Constraint {
		return slices.DeleteFunc(slices.Clone(all), func(c state.Constraint) bool {
			return impliedTarget.MatchString(c.LTarget)
		})
	}
	out := *job
	out.TaskGroups = slices.Clone(job.TaskGroups)
	for i := range out.TaskGroups {
		g := &out.TaskGroups[i]
		g.Constraints, g.Tasks = written(g.Constraints), slices.Clone(g.Tasks)
		if job.Type != state.JobTypeService { // Nomad gives these jobs no default
			g.Update.MaxParallel = max(g.Update.MaxParallel, 1)
		}
		g.Services = comparableServices(g.Services, "")
		for k := range g.Tasks {
			t := &g.Tasks[k]
			t.Constraints, t.Services = written(t.Constraints), comparableServices(t.Services, t.Name)
		}
	}
	return &out
}
