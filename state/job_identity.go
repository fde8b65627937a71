package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// IdentityLevel is the feature level from which tasks have workload identities.
const IdentityLevel = 4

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

// SigningKeyDelay is how long a new signing key is published before it replaces the previous one, so that those who
// cache the public keys know it in time.
const SigningKeyDelay = 10 * time.Minute

// SigningKeys returns the data keys that have a signing key, oldest first. Each of them verifies tokens.
func (s *Snapshot) SigningKeys() (keys []*DataKey) {
	for k := range tableOf[DataKey](s).all() {
		if len(k.SigningKey) > 0 {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, func(a, b *DataKey) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	return keys
}

// ActiveSigningKey returns the key that signs tokens at the given cluster time, or nil if there is none yet.
func (s *Snapshot) ActiveSigningKey(now int64) (active *DataKey) {
	for _, k := range s.SigningKeys() {
		if active == nil || k.Time+int64(SigningKeyDelay) <= now {
			active = k
		}
	}
	return active
}

// UnusedSigningKeys returns the IDs of the replaced signing keys from which no allocation can have a valid token.
func (s *Snapshot) UnusedSigningKeys(now int64) (ids []string) {
	keys := s.SigningKeys()
	if len(keys) < 2 {
		return nil
	}
	holders := s.tokenHolders()
	for i, next := range keys[1:] {
		replaced := next.Time + int64(SigningKeyDelay)
		needed := replaced > now
		for ttl, since := range holders {
			needed = needed || since <= replaced && (ttl == 0 || replaced+int64(ttl) > now)
		}
		if !needed {
			ids = append(ids, keys[i].ID)
		}
	}
	return ids
}

// tokenHolders returns, for each lifetime of a token, the creation time of the oldest allocation that may have one.
func (s *Snapshot) tokenHolders() map[time.Duration]int64 {
	oldest := map[time.Duration]int64{}
	for a := range s.allocs.inCreationOrder() {
		if !a.IsToRun() && !s.Holds(a) { // one that is lost but not stopped may come back with its node
			continue
		}
		j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		if j == nil || j.Group(a.TaskGroup) == nil {
			continue
		}
		tasks := j.Group(a.TaskGroup).Tasks
		for i := range tasks {
			for _, w := range tasks[i].Identities {
				if since, ok := oldest[w.TTL]; !ok || a.CreateTime < since {
					oldest[w.TTL] = a.CreateTime
				}
			}
		}
	}
	return oldest
}

// RetireSigningKeys removes signing keys. Their data keys remain, to decrypt variables.
type RetireSigningKeys struct {
	Term uint64
	IDs  []string
	Time int64
}

func (c RetireSigningKeys) info() commandInfo {
	return commandInfo{kind: "RetireSigningKeys", level: IdentityLevel, at: c.Time, leader: true, term: c.Term}
}

func (c RetireSigningKeys) apply(t *tx) (any, error) {
	if active := t.next.ActiveSigningKey(t.now); active != nil && slices.Contains(c.IDs, active.ID) {
		return nil, fmt.Errorf("retire signing key %s: it is in use: %w", active.ID, ErrConflict)
	}
	for _, id := range c.IDs {
		if old := t.next.DataKey(id); old != nil && len(old.SigningKey) > 0 {
			key := *old
			key.SigningKey = nil
			tableOf[DataKey](t.next).put(t, &key)
		}
	}
	return Done{Index: t.index}, nil
}
