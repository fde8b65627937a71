package jobfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

const skeleton = deploy.Header + `job %[1]q {%[2]s
  group %[1]q {
    count = 1

    update {
      canary           = 1
      auto_promote     = true
      auto_revert      = true
      min_healthy_time = "5s"
    }

    restart {
      attempts = 3
      delay    = "2s"
      interval = "1m"
      mode     = "delay"
    }

    network {
      mode = "bridge"
    }

    task %[1]q {
      driver       = "docker"
      kill_timeout = "30s" # to finish its work after SIGTERM

      config {
        image = %[3]s
      }

      resources {
        cpu    = 100 # MHz
        memory = 256 # MiB
      }
    }
  }
}
`

// Parser evaluates a job file.
type Parser func(*state.Submission) (*state.Job, error)

// uneditable says why a job's file cannot be edited.
type uneditable string

func (u uneditable) Error() string { return string(u) }

// editor applies settings to one task of a job.
type editor struct {
	deploy.JobSettings
	parse    Parser
	warnings []string
	level    int

	volumeName     string   // see JobGenerateRequest
	unpooled       bool     // likewise
	newPoolVolumes []string // those that editVolume has added

	// The job before the change. It is never modified.
	job   *state.Job
	group *state.TaskGroup
	task  *state.Task

	jobBlock, groupBlock, taskBlock block
	err                             error // the first reason why the file cannot be edited
}

// editedDigest replaces the digest of a multiregion job's copy that no longer matches the job's file.
const editedDigest = "edited"

// Generate returns the job that req describes. It does not modify req.
func Generate(req deploy.JobGenerateRequest, parse Parser) (*deploy.JobGenerateResponse, error) {
	if req.Change != nil {
		return changeSetting(req, parse)
	}
	if err := validate(&req); err != nil {
		return nil, err
	}

	if req.Job == nil {
		var err error
		req.Submission = newFile(&req)
		if req.Job, err = parse(req.Submission); err != nil {
			return nil, err
		}
	}

	spec := *req.Job
	spec.ClearClusterFields()
	spec.TaskGroups = slices.Clone(spec.TaskGroups)
	for i := range spec.TaskGroups {
		spec.TaskGroups[i].Tasks = slices.Clone(spec.TaskGroups[i].Tasks)
	}
	e := &editor{
		JobSettings: req.Settings, parse: parse, job: &spec, level: req.Level,
		volumeName: req.VolumeName(), unpooled: req.Unpooled,
	}
	if err := e.selectTask(); err != nil {
		return nil, err
	}
	kept := slices.Concat(e.keepBefore(req.Versions), e.keepMiddlewares(req.Versions), e.keepSnapshots(req.Versions))
	err := errs.First(e.checkTask(), e.checkCount(req.Job), e.checkEnv(), e.checkProcess())
	if err != nil {
		return nil, err
	}

	warnings := e.warnings
	e.warnings = append(e.warnings, kept...)
	job, source, err := e.editFile(req.Submission)
	var reason uneditable
	if errors.As(err, &reason) {
		e.warnings = warnings        // the others describe edits of the file
		e.JobSettings = req.Settings // without what was kept
		job, err = e.editJob(reason, req.Submission != nil)
	}
	if err != nil {
		return nil, err
	}

	e.warnOfUndone(req.Versions, job)
	if r := req.Job.Rollout; r != nil && r.Failed() && !r.Fresh {
		e.warnf("version %d failed and was not rolled back, so the new version keeps its other changes",
			req.Job.Version)
	} else if r != nil && !r.Ended() && !r.Fresh {
		e.warnf("version %d is still being deployed, and the new version keeps its other changes", req.Job.Version)
	}
	if req.Job.Stack != "" {
		e.warnf("the job belongs to stack %q: make the same change in its files, or the next apply undoes it",
			req.Job.Stack)
	}
	if c := req.Job.RegionalCopy; c != nil {
		e.warnf("the job is a copy of a multiregion job: make the same change in its file, or the next run undoes it")
		job.RegionalCopy = &state.RegionalCopy{Regions: c.Regions, Digest: editedDigest}
	}
	job.Version, job.CreateIndex = req.Job.Version, req.Job.CreateIndex // see Snapshot.ResolveNetworks
	return &deploy.JobGenerateResponse{
		Job: job, Submission: source, Group: e.group.Name, Task: e.task.Name, Warnings: e.warnings,
	}, nil
}

func newFile(req *deploy.JobGenerateRequest) *state.Submission {
	namespace := ""
	if req.Namespace != "" && req.Namespace != "default" {
		namespace = "\nnamespace = " + quote(req.Namespace) + "\n"
	}

	source := fmt.Sprintf(skeleton, req.Name, namespace, quote(req.Settings.Image))
	return &state.Submission{Source: source, Format: state.FormatHCL}
}

func (e *editor) warnf(format string, args ...any) {
	e.warnings = append(e.warnings, fmt.Sprintf(format, args...))
}

// refuse returns the error for a change that the user has to make in the job file.
func (e *editor) refuse(format string, args ...any) error {
	return fmt.Errorf("cannot change job %q: %s\n  Edit its job file instead, and run that with `drover job run`",
		e.job.ID, fmt.Sprintf(format, args...))
}

// selectTask finds the task that the settings name, or else the one that has the job's name in a group of that name,
// or else the job's only main task.
func (e *editor) selectTask() error {
	own := e.job.Group(e.job.ID)
	if e.Group+e.Task == "" && own != nil && own.Task(e.job.ID) != nil {
		e.Group, e.Task = e.job.ID, e.job.ID
	}

	var names []string
	matches := 0
	for i := range e.job.TaskGroups {
		g := &e.job.TaskGroups[i]
		for k := range g.Tasks {
			t := &g.Tasks[k]
			names = append(names, g.Name+"/"+t.Name)
			implied := e.Task == "" && t.Lifecycle == nil
			if cmp.Or(e.Group, g.Name) == g.Name && (implied || t.Name == e.Task) {
				e.group, e.task = g, t
				matches++
			}
		}
	}

	if matches != 1 {
		return fmt.Errorf("cannot tell which task of job %q to change\n  Set --task to one of: %s", e.job.ID,
			strings.Join(names, ", "))
	}
	if e.job.Group(e.group.Name) != e.group {
		return fmt.Errorf("job %q has several groups named %q", e.job.ID, e.group.Name)
	}
	return nil
}

// maxLikelyCores is the largest CPU reservation that is probably meant as a number of cores.
const maxLikelyCores = 16

func (e *editor) checkTask() error {
	if e.job.ParentID != "" {
		return fmt.Errorf("job %q is a run of job %q; change that job instead", e.job.ID, e.job.ParentID)
	}
	if image, _ := e.task.TaskImage(); image == "" {
		return e.refuse("task %q has the driver %s and no image", e.task.Name, e.task.Driver)
	}
	if e.CPU > 0 && e.CPU <= maxLikelyCores && e.CPU != e.task.Resources.CPU {
		e.warnf("CPU is in MHz, not cores, so this reserves %d MHz; one core is about 2000 to 3000 MHz", e.CPU)
	}
	if e.CPU != 0 && e.task.Resources.Cores != 0 {
		return e.refuse("task %q reserves whole cores instead of MHz", e.task.Name)
	}
	return nil
}

// checkCount rejects a count that would have no effect, or would give a volume several writers.
func (e *editor) checkCount(current *state.Job) error {
	if e.Count == nil || *e.Count == current.Group(e.group.Name).Count {
		return nil
	}

	if e.group.Scaling != nil && *e.Count == e.group.Count {
		return fmt.Errorf("the scaling policy of job %q overrides the count in its file\n  Run %s", e.job.ID,
			wording.InlineCommand("job scale", e.job.Namespace, e.job.ID, e.group.Name, fmt.Sprint(*e.Count)))
	}
	for _, v := range e.group.Volumes {
		if *e.Count > 1 && v.SingleWriter() && !v.PerAlloc {
			return errOneWriter
		}
	}
	return nil
}

// editFile applies the settings to the job's file, and returns the job that the new file describes.
func (e *editor) editFile(source *state.Submission) (*state.Job, *state.Submission, error) {
	file, err := e.open(source)
	if err != nil {
		return nil, nil, err
	}

	e.editTask()
	e.editProcess()
	e.editFailFast()
	if err := errs.First(e.editEnv(), e.editService(), e.editVolume(), e.editUpdate()); err != nil || e.err != nil {
		return nil, nil, errs.First(e.err, err)
	}

	edited := *source
	edited.Source = string(hclwrite.Format(file.Bytes()))
	job, err := e.parse(&edited)
	if err != nil {
		return nil, nil, fmt.Errorf("job %q would be invalid: %w", e.job.ID, err)
	}

	keepResolved(job, e.job)
	if e.Image != "" {
		job.Group(e.group.Name).Task(e.task.Name).Config["image"] = e.Image // to be pinned again
	}
	return job, &edited, nil
}

// open reads a job's file for editing. It writes the current counts and resources into it, and verifies that it
// differs from the job in nothing else.
func (e *editor) open(source *state.Submission) (*hclwrite.File, error) {
	file, declared, err := e.load(source)
	if err != nil {
		return nil, err
	}
	e.groupBlock = e.jobBlock.existing("group", e.group.Name)
	e.taskBlock = e.groupBlock.existing("task", e.task.Name)

	e.keepScaling(declared)
	keepResolved(declared, e.job)
	keepImageVolumes(declared, e.job)
	if diff := state.DiffJobs(declared, e.job); len(diff) > 0 {
		return nil, uneditable("its stored job file differs from the job in " + diff[0].Path)
	}
	return file, e.err
}

// load parses a job's file, sets e.jobBlock, and returns the job that the file declares.
func (e *editor) load(source *state.Submission) (*hclwrite.File, *state.Job, error) {
	if source == nil {
		return nil, nil, uneditable("its job file is not stored")
	}
	declared, err := e.parse(source)
	if err != nil {
		return nil, nil, uneditable("its job file needs files or input variables that are not stored")
	}
	file, diags := hclwrite.ParseConfig([]byte(source.Source), "", hcl.InitialPos)
	if diags.HasErrors() {
		return nil, nil, uneditable("its job file is JSON or uses an older HCL syntax")
	}

	i := slices.IndexFunc(file.Body().Blocks(), func(b *hclwrite.Block) bool { return b.Type() == "job" })
	if i < 0 {
		return nil, nil, uneditable("its job file has no job block")
	}
	e.jobBlock = block{file.Body().Blocks()[i], e}
	undoEnvChanges(e.job, declared)
	return file, declared, nil
}

func (e *editor) editTask() {
	if e.Image != "" {
		e.taskBlock.existing("config").set("image", quote(e.Image))
	}
	if e.Count != nil {
		e.groupBlock.set("count", *e.Count)
	}
	if e.CPU != 0 {
		e.taskBlock.ensure("resources").set("cpu", e.CPU)
	}
	if e.MemoryMB != 0 {
		e.taskBlock.ensure("resources").set("memory", e.MemoryMB)
	}
}
