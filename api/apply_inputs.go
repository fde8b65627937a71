package api

import (
	"context"
	"reflect"
	"strings"

	"github.com/drover-io/drover/state"
)

// ProjectInputs is what the cluster has of a Compose project. A client converts the project with it.
type ProjectInputs struct {
	Job     *state.Job    `json:",omitempty"` // nil if the project is new
	Release state.Release `json:",omitzero"`  // the record of that job, without its inputs

	// Kept has the stored inputs. In place of each secret it has a reference, which a request can use as a value or as
	// a part of one.
	Kept []Input `json:",omitempty"`

	// Filled names the volumes of that job which exist and have their files.
	Filled []string `json:",omitempty"`
	// StackModifyIndex is that of the job's stack, or of the stack with its name. It is 0 if there is none.
	StackModifyIndex uint64 `json:",omitempty"`

	MayFill bool // the token may create and fill volumes
	Level   int  // the cluster's feature level
}

// Input is an input of a Compose project with its contents.
type Input struct {
	state.Input

	// Text is the value of a variable, with a placeholder for each of its secrets.
	Text string `json:",omitempty"`
	// Items has those secrets, the values of an env file, or the content of a secret as the item "value".
	Items map[string]string `json:",omitempty"`
	// Private is set if services get every value that contains the variable as a secret.
	Private bool `json:",omitempty"`
	// Ambiguous is set for a variable that has several values in the project, so that none is kept.
	Ambiguous bool `json:",omitempty"`
	// Override is the value from ChangeEnvFile. It replaces Text for as long as the project has that.
	Override *string `json:",omitempty"`
}

// The parts of a reference, other than its ID.
const (
	ReferenceStart = "\ue004"
	ReferenceWords = "\ue006" // follows the ID if a shell would not take the secret for one plain word
	ReferenceEnd   = "\ue005"
)

// HasReference reports whether a text has a reference to a kept secret.
func HasReference(text string) bool { return strings.Contains(text, ReferenceStart) }

// ProjectValues accompanies the job of a Compose project.
type ProjectValues struct {
	// Inputs has those that the checkout has. The cluster keeps the others.
	Inputs []Input `json:",omitempty"`
	// Values has the items of the variables that the job reads. Their paths are placeholders, which the leader replaces
	// in the job and in its source.
	Values map[string]map[string]string `json:",omitempty"`

	// KeepFiles names the volumes that keep their files although those of the checkout have changed; --keep-files.
	KeepFiles []string `json:",omitempty"`
	// BuildSources names the volumes whose paths contain the context of a build, so that they may hide its code.
	BuildSources []string `json:",omitempty"`
	// KnowsTraefik is set if the project has a Traefik service whose whole configuration was read.
	KnowsTraefik bool `json:",omitempty"`

	// Pins is what PinJobs returned for the job. A service whose tag it has resolved, or whose tag has no digest, keeps
	// the build that it runs, unless Pull is set.
	Pins []ImagePin `json:",omitempty"`
	Pull bool       `json:",omitempty"`
}

// Allow lifts refusals of the cluster. Each field names the Cause of the errors that it prevents.
type Allow struct {
	Removals bool `json:",omitempty"` // "removes" and "input_missing"; the flag --prune
	Moves    bool `json:",omitempty"` // "moves"; --allow-moves
	// Secrets replaces stored secrets: "local_differs" and "secret_differs"; --update-secrets.
	Secrets bool `json:",omitempty"`
	// KeptSecrets keeps the stored values of Kubernetes Secrets instead: "secret_differs"; --keep-secrets.
	KeptSecrets bool `json:",omitempty"`
	// ClosedNetworks is a person's consent to close the projects of Plan.OpenProjects; --close-networks. Without it,
	// they are applied and stay open.
	ClosedNetworks bool `json:",omitempty"`
	// BesideDocker starts a new project with new volumes although a node's Docker has it: "on_docker".
	BesideDocker bool `json:",omitempty"`
}

func inputRoutes() []Route {
	return []Route{{
		Name: "job.inputs", Method: get, Path: "/v1/inputs/{id}",
		Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Response: reflect.TypeFor[ProjectInputs](),
		Doc: "read what the cluster keeps of a Compose project, without its secrets",
	}}
}

// ProjectInputs reads what the cluster keeps of a Compose project, which need not exist.
func (c *Client) ProjectInputs(ctx context.Context, name string, q QueryOptions) (*ProjectInputs, QueryMeta, error) {
	return readInto[*ProjectInputs](ctx, c, "job.inputs", name, q, nil)
}
