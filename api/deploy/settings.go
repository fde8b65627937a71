package deploy

import (
	"regexp"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// Header starts every generated job file.
const Header = "// Written by `drover deploy`, which keeps your edits once you have run this file.\n"

// TLSManual is the value of JobSettings.TLS for the certificates in the agents' configuration.
const TLSManual = "manual"

// JobSettings describes one container of a job. A zero field keeps the job's value, or the default in a new job.
type JobSettings struct {
	Group string `json:",omitempty"` // needed only if Task is ambiguous
	Task  string `json:",omitempty"` // needed only if the job has several

	Image     string            `json:",omitempty"`
	Count     *int              `json:",omitempty"`
	CPU       int               `json:",omitempty"` // MHz
	MemoryMB  int               `json:",omitempty"`
	Env       map[string]string `json:",omitempty"`
	RemoveEnv []string          `json:",omitempty"`

	Command *[]string `json:",omitempty"` // replaces the image's CMD; an empty list restores it
	Before  *string   `json:",omitempty"` // shell command to run once before each deployment; "" removes it
	Arch    *string   `json:",omitempty"` // the only CPU architecture to run on; "" allows all
	EnvFile *string   `json:",omitempty"` // path of a variable whose items are all in the environment; "" removes it

	BeforeTimeout time.Duration `json:",omitempty"` // limits Before
	KillTimeout   time.Duration `json:",omitempty"` // between the kill signal and SIGKILL

	Secrets       []string `json:",omitempty"` // items of the variable at SecretPath, passed in the environment
	RemoveSecrets []string `json:",omitempty"`

	Port        int      `json:",omitempty"` // on which the container listens
	CheckPath   *string  `json:",omitempty"` // of an HTTP check; "" selects a TCP check
	Publish     *bool    `json:",omitempty"` // also open a port at the node's address
	Hosts       []string `json:",omitempty"` // added to the service's host names
	RemoveHosts []string `json:",omitempty"`
	TLS         string   `json:",omitempty"` // auto, off or manual

	Redirects         []string `json:",omitempty"` // added to the host names that redirect to the first one
	RemoveRedirects   []string `json:",omitempty"`
	Middlewares       []string `json:",omitempty"` // stored middlewares, added after those that the route has
	RemoveMiddlewares []string `json:",omitempty"`

	Volume         string `json:",omitempty"` // PATH or NAME:PATH
	VolumeMB       int    `json:",omitempty"`
	VolumeReplicas *int   `json:",omitempty"`

	Snapshots       []string `json:",omitempty"` // added to the pool volumes of which an update takes a snapshot
	RemoveSnapshots []string `json:",omitempty"`
	RevertData      *bool    `json:",omitempty"` // a failed update restores the snapshots of the group's own volumes

	AutoUpdate       *time.Duration `json:",omitempty"` // deploy a moved tag once it has been unchanged for this long
	RemoveAutoUpdate bool           `json:",omitempty"`

	FailFast *bool `json:",omitempty"` // by default, a change enables it unless the job file decides
}

// JobGenerateRequest asks for a new job with the given settings, or for a changed version of an existing job.
type JobGenerateRequest struct {
	Name      string `json:",omitempty"` // of a new job
	Namespace string `json:",omitempty"` // of a new job
	Settings  JobSettings
	Level     int `json:",omitempty"` // the cluster's feature level; the agent sets it

	// Unpooled means that the volume of Settings.Volume exists and is not a pool volume, so that it has no snapshots.
	// It is not part of the API: the server looks it up.
	Unpooled bool `json:"-"`

	Job        *state.Job        `json:",omitempty"` // the existing job, as read from the cluster
	Submission *state.Submission `json:",omitempty"` // its source, if that is stored
	Pin        string            `json:",omitempty"` // "off" leaves a new tag of Job for PUT /v1/jobs/pin

	// Versions are the stored versions of Job, newest first. They matter only after an automatic rollback.
	Versions []*state.Job `json:",omitempty"`

	Change *SettingChange `json:",omitempty"` // is made instead of Settings
}

// VolumeName returns the name that the volume of Settings.Volume has if it is added to the job.
func (r *JobGenerateRequest) VolumeName() string {
	if name, _, named := strings.Cut(r.Settings.Volume, ":"); named {
		return name
	}
	if r.Job != nil {
		return r.Job.ID + "-data"
	}
	return r.Name + "-data"
}

// JobGenerateResponse is a job to register with the pin mode "off". Images that were not given keep their digests.
type JobGenerateResponse struct {
	Job        *state.Job
	Submission *state.Submission `json:",omitempty"` // nil if no job file describes Job
	Group      string            // of Task
	Task       string            // the task to which the settings were applied
	Warnings   []string          `json:",omitempty"`
}

// ChangedTask returns a job that has only the changed task. Pinning its image pins that of r.Job.
func (r *JobGenerateResponse) ChangedTask() *state.Job {
	group := state.TaskGroup{Name: r.Group, Tasks: []state.Task{*r.Job.Group(r.Group).Task(r.Task)}}
	return &state.Job{Namespace: r.Job.Namespace, TaskGroups: []state.TaskGroup{group}}
}

// SecretPath returns the path of the variable that holds a job's secrets.
func SecretPath(job string) string { return "nomad/jobs/" + job }

// EnvFilePrefix starts the paths of the variables that hold the contents of a job's env files.
func EnvFilePrefix(job string) string { return SecretPath(job) + "/env-file/" }

var envFilePath = regexp.MustCompile(`nomad/jobs/[^"\s]+/env-file/v-[a-z2-7]{10}`)

// EnvFilesIn returns the paths of the stored env files that a text names.
func EnvFilesIn(text string) []string { return envFilePath.FindAllString(text, -1) }
