package state

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// IdentityLevel is the feature level from which tasks have workload identities.
const IdentityLevel = feature.WorkloadIdentity

const (
	// DefaultIdentity is the name of the identity with which a task calls the cluster's API.
	DefaultIdentity = "default"
	// APIAudience is the audience of the default identity, and the only one that the API accepts.
	APIAudience = "nomadproject.io"
	// MinIdentityTTL limits how often a task renews a token.
	MinIdentityTTL = 10 * time.Second
	// MaxIdentityTTL is the longest lifetime of a token that expires.
	MaxIdentityTTL = 10 * 365 * 24 * time.Hour
	// MaxIdentities is the maximum number of identities of a task.
	MaxIdentities = 32

	maxAudienceBytes = 2 << 10
	maxIdentityName  = 128
)

// WorkloadIdentity requests a signed token that names a task.
type WorkloadIdentity struct {
	Name         string        `diff:",label"`
	Audience     []string      `json:",omitempty" diff:"aud"` // not used by the default identity
	Env          bool          `json:",omitempty"`            // provide the token as an environment variable
	File         bool          `json:",omitempty"`            // provide the token as a file
	Filepath     string        `json:",omitempty"`            // replaces the file's default path; see TaskPath
	TTL          time.Duration `json:",omitempty" diff:"ttl"` // 0 means that the token does not expire
	ChangeMode   string        `json:",omitempty"`            // ChangeNoop, ChangeRestart or ChangeSignal, on renewal
	ChangeSignal string        `json:",omitempty"`
}

// Audiences returns the aud claim of the identity's tokens.
func (w *WorkloadIdentity) Audiences() []string {
	if w.Name == DefaultIdentity {
		return []string{APIAudience}
	}
	return w.Audience
}

// EnvName returns the name of the identity's environment variable, without the prefix NOMAD_ or DROVER_.
func (w *WorkloadIdentity) EnvName() string {
	if w.Name == DefaultIdentity {
		return "TOKEN"
	}
	return "TOKEN_" + strings.ReplaceAll(w.Name, "-", "_")
}

// Path returns the path of the identity's file, in the form that TaskPath parses.
func (w *WorkloadIdentity) Path() string {
	if w.Name == DefaultIdentity {
		return cmp.Or(w.Filepath, "secrets/nomad_token")
	}
	return cmp.Or(w.Filepath, "secrets/nomad_"+w.Name+".jwt")
}

// Validate checks an identity. Its errors are of type *FieldError.
func (w *WorkloadIdentity) Validate() error {
	var errs []error
	validation{errs: &errs}.identity(w)
	return errors.Join(errs...)
}

func (v validation) identities(all []WorkloadIdentity) {
	v.atMost("identity", len(all), MaxIdentities)
	seen := map[string]bool{}
	for i := range all[:min(len(all), MaxIdentities)] {
		if seen[all[i].EnvName()] {
			v.errorf("identity", "%q is defined more than once", truncate(all[i].Name, maxNameBytes))
		}
		seen[all[i].EnvName()] = true
		v.identity(&all[i])
	}
}

func (v validation) identity(w *WorkloadIdentity) {
	const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	if w.Name == "" || len(w.Name) > maxIdentityName || strings.Trim(w.Name, nameCharacters) != "" {
		v.errorf("identity.name", "must be 1 to %d letters, digits, - and _, got %q", maxIdentityName,
			truncate(w.Name, maxNameBytes))
	}
	if slices.Contains(w.Audience, "") || len(strings.Join(w.Audience, ",")) > maxAudienceBytes {
		v.errorf("identity.aud", "must have no empty entry and at most %d bytes in total", maxAudienceBytes)
	}
	if w.TTL != 0 && (w.TTL < MinIdentityTTL || w.TTL > MaxIdentityTTL) {
		v.errorf("identity.ttl", "must be between %s and ten years, got %s", MinIdentityTTL, w.TTL)
	}
	if _, _, err := TaskPath(w.Filepath); err != nil && w.Filepath != "" {
		v.errorf("identity.filepath", "%v", err)
	}
	v.oneOf("identity.change_mode", w.ChangeMode, "", ChangeNoop, ChangeRestart, ChangeSignal)
	if w.ChangeMode == ChangeSignal && !KnownSignal(w.ChangeSignal) {
		v.errorf("identity.change_signal", "%q is not a valid signal; use a name such as SIGHUP or SIGUSR1",
			truncate(w.ChangeSignal, maxNameBytes))
	}
}

// HasIdentities reports whether a task of the group has a workload identity.
func (g *TaskGroup) HasIdentities() bool {
	for i := range g.Tasks {
		if len(g.Tasks[i].Identities) > 0 {
			return true
		}
	}
	return false
}

// WithoutIdentities returns the job as a cluster below IdentityLevel can store it. That is j itself if it has none.
func (j *Job) WithoutIdentities() *Job {
	if !slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return g.HasIdentities() }) {
		return j
	}
	out := *j
	out.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range out.TaskGroups {
		g := &out.TaskGroups[i]
		g.Tasks = slices.Clone(g.Tasks)
		for k := range g.Tasks {
			g.Tasks[k].Identities = nil
		}
	}
	return &out
}

// MayRun reports whether an allocation's tasks count as running, so that their tokens are valid. That includes an
// allocation that is stopping, whose tasks need the API to shut down, and excludes one that is lost. a may be nil.
func (s *Snapshot) MayRun(a *Alloc) bool {
	return a != nil && !a.TerminalClient() && s.ClientStatus(a) != ClientLost
}
