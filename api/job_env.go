package api

import (
	"context"
	"reflect"
)

// EnvFileValue names a value that tasks get from an env file.
type EnvFileValue struct {
	Name  string
	Tasks []string // as GROUP/TASK
}

// EnvFileChange sets values of a job's env files, and keeps the others.
type EnvFileChange struct {
	Set   map[string]string
	Unset []string `json:",omitempty"`
	// Task, as [GROUP/]TASK, selects the env file if tasks have different values of a name, or it is new.
	Task string `json:",omitempty"`
}

func envFileRoutes() []Route {
	return []Route{
		{
			Name: "job.env", Method: get, Path: "/v1/vars/env/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader,
			Response: reflect.TypeFor[[]EnvFileValue](), Doc: "list the names in a job's env files, without values",
		},
		{
			Name: "job.env.set", Method: put, Path: "/v1/vars/env/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"fail_fast"},
			Request: reflect.TypeFor[EnvFileChange](), Response: reflect.TypeFor[JobRegisterResponse](),
			Doc: "deploy a job with other values in its env files",
		},
	}
}

// EnvFileValues lists the names in the env files of a job's newest version.
func (c *Client) EnvFileValues(ctx context.Context, jobID string, q QueryOptions) ([]EnvFileValue, QueryMeta, error) {
	return readInto[[]EnvFileValue](ctx, c, "job.env", jobID, q, nil)
}

// ChangeEnvFile registers a version of a job with the changed values.
func (c *Client) ChangeEnvFile(ctx context.Context, jobID string, change EnvFileChange, w WriteOptions) (
	*JobRegisterResponse, error,
) {
	return writeInto[JobRegisterResponse](ctx, c, "job.env.set", jobID, w, nil, change)
}
