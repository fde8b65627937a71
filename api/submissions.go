package api

import (
	"context"
	"net/url"
	"reflect"
	"strconv"
	"time"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// JobSubmission is the source that a job version was submitted from.
type JobSubmission struct {
	Version uint64
	state.Submission
}

// JobParseRequest converts a job file to JSON.
type JobParseRequest struct {
	JobHCL       string // the job file, in HCL or JSON
	Variables    string `json:",omitempty"` // input variables, in the format of a variable file
	Canonicalize bool   `json:",omitempty"` // accepted for compatibility: defaults are always filled in
	// Pin is a Pin constant that controls whether the agent resolves image tags in registries. Empty means PinOff.
	Pin string `json:",omitempty"`
}

// JobParseResponse is a parsed job, ready to be planned and registered.
type JobParseResponse struct {
	*state.Job
	Warnings []TextNote `json:",omitempty"`
}

// JobConvertRequest converts either a Docker Compose file or Kubernetes manifests to job files. The input must not
// refer to other files.
type JobConvertRequest struct {
	Compose string
	Name    string // of the job, unless the file sets one

	Manifests string `json:",omitempty"` // YAML or JSON
	Namespace string `json:",omitempty"` // of the objects that have none; by default the request's
	Skip      string `json:",omitempty"` // objects (KIND/NAME) and fields to omit, separated by spaces
	// SecretValues has the response include the values of the Secrets, for an ApplyRequest.
	SecretValues bool `json:",omitempty"`
}

// JobConvertResponse has the job file for a Compose file in JobHCL, or those for manifests in Jobs.
type JobConvertResponse struct {
	JobHCL      string
	Name        string           `json:",omitempty"` // of the job in JobHCL
	Notes       []ConversionNote `json:",omitempty"`
	AgentConfig string           `json:",omitempty"` // what the configuration of the job's nodes must contain

	Jobs    []ConvertedJob    `json:",omitempty"`
	Secrets []ConvertedSecret `json:",omitempty"`

	Manifests *ManifestSet `json:",omitempty"` // for the ApplyRequest of Jobs
}

// ConvertedJob is the job file for a Kubernetes workload.
type ConvertedJob struct {
	Namespace string
	Name      string
	JobHCL    string
}

// ConvertedSecret is the variable from which jobs read a Kubernetes Secret. A conversion does not store it.
type ConvertedSecret struct {
	Namespace string
	Path      string
	Items     []string `json:",omitempty"` // sorted names

	Values map[string]string `json:",omitempty"` // if the request has SecretValues
}

// ConversionNote describes a difference between the input of a conversion and its result.
type ConversionNote struct {
	At       string   // the affected keys, such as "web.build"
	Text     string   // what differs and what to do about it
	Commands []string `json:",omitempty"` // suggested commands
}

// TextNote is a diagnostic for a position in a file.
type TextNote struct {
	Text    string // SourceText, VariablesText or ManifestsText
	Line    int    // starting at 1
	Column  int    // in characters, starting at 1
	Width   int    // length of the range in characters
	Message string
	Detail  string `json:",omitempty"` // how to fix it

	Cause cause.Code `json:",omitempty"` // the code for Message, if it has one
}

// Values of TextNote.Text.
const (
	SourceText    = "job file"
	VariablesText = "variables"
	ManifestsText = "manifests"
)

// parseTimeout allows time for unresponsive registries.
const parseTimeout = time.Minute

func submissionRoutes() []Route {
	return []Route{
		{
			Name: "job.submission", Method: get, Path: "/v1/job/{id}/submission",
			Capability: CapReadJob, Scope: ScopeNamespace,
			Where: AtLeader, Stale: true, Blocking: true, Query: []string{"version"},
			Response: reflect.TypeFor[JobSubmission](),
			Doc:      "read the source of a job, or of the version given by ?version",
		},
		{
			Name: "job.parse", Method: put, Path: "/v1/jobs/parse",
			Capability: CapParseJob, Scope: ScopeNamespace,
			Where: Here, Retry: true, Concurrency: 8, Timeout: parseTimeout, MaxBody: 2 << 20,
			Request: reflect.TypeFor[JobParseRequest](), Response: reflect.TypeFor[JobParseResponse](),
			Doc: "convert a job file to JSON; errors include their line and column",
		},
		{
			Name: "job.convert", Method: put, Path: "/v1/jobs/convert",
			Capability: CapParseJob, Scope: ScopeNamespace,
			Where: AnyServer, Retry: true, Concurrency: 4, Timeout: parseTimeout, MaxBody: 512 << 10,
			Request: reflect.TypeFor[JobConvertRequest](), Response: reflect.TypeFor[JobConvertResponse](),
			Doc: "convert a Docker Compose file or Kubernetes manifests to job files, and list the differences",
		},
		{
			Name: "job.generate", Method: put, Path: "/v1/jobs/generate",
			Capability: CapParseJob, Scope: ScopeNamespace,
			Where: AnyServer, Retry: true, Concurrency: 4, Timeout: parseTimeout, MaxBody: 1 << 20,
			Request:  reflect.TypeFor[deploy.JobGenerateRequest](),
			Response: reflect.TypeFor[deploy.JobGenerateResponse](),
			Doc:      "write the job file for a container, or change settings of a given job; nothing is registered",
		},
		{
			Name: "job.setting", Method: put, Path: "/v1/jobs/setting/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace,
			Where: AtLeader, Write: true, Concurrency: 4, Timeout: parseTimeout, MaxBody: 1 << 20,
			Request: reflect.TypeFor[deploy.SettingChange](), Response: reflect.TypeFor[JobRegisterResponse](),
			Doc: "deploy a job with one host name or environment variable added, changed or removed",
		},
	}
}

// JobSubmission returns the source of a job version.
func (c *Client) JobSubmission(
	ctx context.Context, id string, version uint64, q QueryOptions,
) (*JobSubmission, QueryMeta, error) {
	return readInto[*JobSubmission](ctx, c, "job.submission", id, q,
		url.Values{"version": {strconv.FormatUint(version, 10)}})
}

// ParseJob converts a job file to JSON.
func (c *Client) ParseJob(ctx context.Context, req *JobParseRequest, w WriteOptions) (*JobParseResponse, error) {
	return writeInto[JobParseResponse](ctx, c, "job.parse", "", w, nil, req)
}

// ConvertJob converts a Docker Compose file or Kubernetes manifests to job files.
func (c *Client) ConvertJob(ctx context.Context, req *JobConvertRequest, w WriteOptions) (*JobConvertResponse, error) {
	return writeInto[JobConvertResponse](ctx, c, "job.convert", "", w, nil, req)
}
