package api

import (
	"context"
	"net/url"
	"reflect"
	"strconv"
	"time"

	"github.com/drover-io/drover/state"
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

// TextNote is a diagnostic for a position in a file.
type TextNote struct {
	Text    string // SourceText or VariablesText
	Line    int    // starting at 1
	Column  int    // in characters, starting at 1
	Width   int    // length of the range in characters
	Message string
	Detail  string `json:",omitempty"` // how to fix it
}

// Values of TextNote.Text.
const (
	SourceText    = "job file"
	VariablesText = "variables"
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
