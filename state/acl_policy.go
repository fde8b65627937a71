package state

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// ACLPolicy is a named set of permissions. Its fields match those of Nomad's policy files.
type ACLPolicy struct {
	Name        string
	Description string          `json:",omitempty"`
	Namespaces  []NamespaceRule `json:",omitempty"`
	Node        string          `json:",omitempty"` // an Access constant, like the next four fields
	Agent       string          `json:",omitempty"`
	Operator    string          `json:",omitempty"`
	Image       string          `json:",omitempty"`
	Volume      string          `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64

	// ExplicitNodeExec is set on every policy stored from level 4 on; see WithNodeExec. The API omits it.
	ExplicitNodeExec bool             `json:",omitempty"`
	HostVolumes      []HostVolumeRule `json:",omitempty"` // from level 4 on
	// Rules is the policy file that the other fields were parsed from, if the writer sent one. From level 4 on.
	Rules string `json:",omitempty"`
	// JobACL attaches the policy to the workload identities of tasks. From level 4 on.
	JobACL *JobACL `json:",omitempty"`

	// Semantics selects how the rules are evaluated. Empty means SemanticsDrover. From level 5 on.
	Semantics string `json:",omitempty"`
	// WrittenAtLevel is the feature level at which the policy was stored, or 0 below level 5. An upgrade thus does not
	// change what a stored policy allows. The API omits it.
	WrittenAtLevel int `json:",omitempty"`
}

// Values of ACLPolicy.Semantics.
const (
	SemanticsDrover = "drover"
	SemanticsNomad  = "nomad" // host volumes need a rule, and patterns have Nomad's precedence
)

// JobACL selects the tasks that a policy applies to. Each empty field matches everything within the previous one.
type JobACL struct {
	Namespace string
	JobID     string `json:",omitempty"` // also matches the runs of a periodic or parameterized job
	Group     string `json:",omitempty"`
	Task      string `json:",omitempty"`
}

// Covers reports whether j selects a task. j may be nil, which selects none.
func (j *JobACL) Covers(task JobACL) bool {
	return j != nil && j.Namespace == task.Namespace && (j.JobID == "" || j.JobID == task.JobID) &&
		(j.Group == "" || j.Group == task.Group) && (j.Task == "" || j.Task == task.Task)
}

func (v validation) jobACL(j *JobACL) {
	v.name("JobACL.Namespace", j.Namespace)
	if j.JobID == "" && j.Group != "" {
		v.errorf("JobACL.Group", "requires a job")
	}
	if j.Group == "" && j.Task != "" {
		v.errorf("JobACL.Task", "requires a group")
	}
	if n := len(j.JobID) + len(j.Group) + len(j.Task); n > maxTextBytes {
		v.errorf("JobACL", "the names must be at most %d bytes in total, got %d", maxTextBytes, n)
	}
}

// HostVolumeRule controls how the jobs that a token submits may mount volumes of any kind.
type HostVolumeRule struct {
	Name   string // a glob with *; the most specific match wins
	Access string // AccessRead for read-only mounts, AccessWrite or AccessDeny
}

// NamespaceRule lists the permissions that a policy grants in the matching namespaces.
type NamespaceRule struct {
	Name         string         // a glob with *; the most specific match wins
	Access       string         `json:",omitempty"` // an Access constant, which stands for a set of capabilities
	Capabilities []string       `json:",omitempty"` // added to Access; "deny" revokes all of them
	Variables    []VariableRule `json:",omitempty"`
}

// VariableRule lists the permissions that a policy grants on the matching variables.
type VariableRule struct {
	Path         string   // a glob with *
	Capabilities []string // VariableList, VariableRead, VariableWrite, VariableDestroy or VariableDeny
}

// Access levels that a policy can grant.
const (
	AccessRead  = "read"
	AccessWrite = "write"
	AccessScale = "scale" // namespaces only: read and scale jobs
	AccessDeny  = "deny"
)

// Capabilities on variables. Write implies list, and read gives access to the values.
const (
	VariableList    = "list"
	VariableRead    = "read"
	VariableWrite   = "write"
	VariableDestroy = "destroy"
	VariableDeny    = "deny"
)

// PolicyAnonymous is the name of the policy for requests without a token. An open cluster has no such policy and allows
// everything.
const PolicyAnonymous = "anonymous"

// PolicyCI is the name of the built-in policy for pipelines. Unlike the names of the other built-in policies, a stored
// policy may have it too. Tokens and roles therefore record which one they were given, so that deleting the stored
// policy, before or after an upgrade, does not grant them the built-in one.
const PolicyCI = "ci"

// namesBuiltInCI reports whether a list of policies that is written now includes the built-in PolicyCI.
func (s *Snapshot) namesBuiltInCI(policies []string) bool {
	return s.Level() >= feature.CIPolicy && slices.Contains(policies, PolicyCI) && s.ACLPolicy(PolicyCI) == nil
}

// AllowAll returns a policy that allows everything except managing ACLs. An open cluster uses it as PolicyAnonymous.
func AllowAll(name string) *ACLPolicy {
	return &ACLPolicy{
		Name: name, Node: AccessWrite, Agent: AccessWrite, Operator: AccessWrite, Image: AccessWrite,
		Volume: AccessWrite,
		Namespaces: []NamespaceRule{{Name: "*", Access: AccessWrite, Capabilities: []string{capNodeExec, capHostAccess},
			Variables: []VariableRule{{Path: "*",
				Capabilities: []string{VariableList, VariableRead, VariableWrite, VariableDestroy}}}}},
	}
}

const (
	maxPolicies         = 10_000
	maxNamespaceRules   = 1000
	maxRuleCapabilities = 100
	maxVariableRules    = 1000
	maxPatternBytes     = 256
	maxPoliciesPerToken = 100
)

func aclPolicyTable() tableSpec[ACLPolicy] {
	return tableSpec[ACLPolicy]{
		name: "acl-policies", key: func(p *ACLPolicy) string { return p.Name },
		backup:   backupEncrypted,
		indexes:  func(p *ACLPolicy) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
		commands: []commandKind{command[PutACLPolicy](), command[DeleteACLPolicy]()},
	}
}

// ACLPolicy returns the user-defined policy with the given name, or nil. Built-in policies are not stored.
func (s *Snapshot) ACLPolicy(name string) *ACLPolicy { return tableOf[ACLPolicy](s).get(name) }

// ACLPolicies yields the user-defined policies, sorted by name.
func (s *Snapshot) ACLPolicies() iter.Seq[*ACLPolicy] { return tableOf[ACLPolicy](s).all() }

// ACLIndex returns an upper bound on the Raft index at which a policy, role or token last changed.
func (s *Snapshot) ACLIndex() uint64 {
	return max(changedAt[ACLPolicy](s), changedAt[ACLRole](s), changedAt[ACLToken](s), changedAt[Keyring](s),
		changedAt[Namespace](s)) // a scoped policy exists only while its namespace does
}

// Validate checks the policy. It does not check the names of namespace capabilities, which this package does not know.
func (p *ACLPolicy) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("name", p.Name)
	if len(p.Description) > maxTextBytes {
		v.errorf("description", "must be at most %d bytes, got %d", maxTextBytes, len(p.Description))
	}
	if len(p.Rules) > MaxRulesBytes {
		v.errorf("rules", "must be at most %d bytes, got %d", MaxRulesBytes, len(p.Rules))
	}
	for field, access := range map[string]string{"node": p.Node, "agent": p.Agent, "operator": p.Operator,
		"image": p.Image, "volume": p.Volume} {
		v.oneOf(field+".policy", access, "", AccessRead, AccessWrite, AccessDeny)
	}
	v.oneOf("semantics", p.Semantics, "", SemanticsDrover, SemanticsNomad)
	if p.JobACL != nil {
		v.jobACL(p.JobACL)
	}
	v.atMost("host_volume", len(p.HostVolumes), maxNamespaceRules)
	for _, r := range p.HostVolumes[:min(len(p.HostVolumes), maxNamespaceRules)] {
		at := fmt.Sprintf("host_volume %q", truncate(r.Name, maxNameBytes))
		v.pattern(at, r.Name)
		v.oneOf(at+".policy", r.Access, AccessRead, AccessWrite, AccessDeny)
	}
	v.atMost("namespace", len(p.Namespaces), maxNamespaceRules)
	for i := range p.Namespaces[:min(len(p.Namespaces), maxNamespaceRules)] {
		v.namespaceRule(&p.Namespaces[i])
	}
	return errors.Join(errs...)
}

func (v validation) namespaceRule(r *NamespaceRule) {
	at := fmt.Sprintf("namespace %q", truncate(r.Name, maxNameBytes))
	v.pattern(at, r.Name)
	v.oneOf(at+".policy", r.Access, "", AccessRead, AccessWrite, AccessScale, AccessDeny)
	v.atMost(at+".capabilities", len(r.Capabilities), maxRuleCapabilities)
	v.atMost(at+".variables", len(r.Variables), maxVariableRules)
	for _, x := range r.Variables[:min(len(r.Variables), maxVariableRules)] {
		at := fmt.Sprintf("%s.variables.path %q", at, truncate(x.Path, maxNameBytes))
		v.pattern(at, x.Path)
		v.atMost(at+".capabilities", len(x.Capabilities), maxRuleCapabilities)
		for _, capability := range x.Capabilities[:min(len(x.Capabilities), maxRuleCapabilities)] {
			v.oneOf(at+".capabilities", capability, VariableList, VariableRead, VariableWrite, VariableDestroy,
				VariableDeny)
		}
	}
}

func (v validation) pattern(at, pattern string) {
	if pattern == "" || len(pattern) > maxPatternBytes {
		v.errorf(at, "must be 1 to %d bytes long; * matches any text", maxPatternBytes)
	}
}

// PutACLPolicy creates or replaces a policy.
type PutACLPolicy struct {
	RequestID string
	Policy    *ACLPolicy
	Time      int64
}

func (c PutACLPolicy) info() commandInfo {
	s := commandInfo{kind: "PutACLPolicy", level: 3, at: c.Time, request: c.RequestID}
	if c.Policy != nil {
		s.object = "policy " + c.Policy.Name
		if c.Policy.ExplicitNodeExec {
			s.level = feature.NodeExec
		}
		if len(c.Policy.HostVolumes) > 0 || c.Policy.Rules != "" || c.Policy.JobACL != nil {
			s.level = feature.VolumeOwners
		}
		if c.Policy.Semantics != "" || c.Policy.WrittenAtLevel != 0 {
			s.level = feature.PolicySemantics
		}
	}
	return s
}

func (c PutACLPolicy) validate() error {
	if c.Policy == nil {
		return fmt.Errorf("write policy: the request contains no policy: %w", ErrInvalid)
	}
	if err := c.Policy.Validate(); err != nil {
		return fmt.Errorf("write policy %q: %w: %w", truncate(c.Policy.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutACLPolicy) apply(t *tx) (any, error) {
	if c.Policy == nil || checkName(c.Policy.Name) != nil {
		return nil, fmt.Errorf("write policy: the name is missing or invalid: %w", ErrInvalid)
	}
	if t.next.ACLPolicy(c.Policy.Name) == nil && tableOf[ACLPolicy](t.next).count() >= maxPolicies {
		return nil, fmt.Errorf("write policy %q: the cluster already has %d policies: %w", c.Policy.Name, maxPolicies,
			ErrLimit)
	}
	p := *c.Policy
	p.ExplicitNodeExec = t.next.meta.Level >= feature.NodeExec
	if t.next.meta.Level >= feature.PolicySemantics {
		p.WrittenAtLevel = t.next.meta.Level
	}
	return upsert(t, &p)
}

// DeleteACLPolicy deletes a policy. Tokens and roles that refer to it lose its permissions.
type DeleteACLPolicy struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteACLPolicy) info() commandInfo {
	return commandInfo{kind: "DeleteACLPolicy", level: 3, at: c.Time, request: c.RequestID, object: "policy " + c.Name}
}

func (c DeleteACLPolicy) apply(t *tx) (any, error) {
	if t.next.ACLPolicy(c.Name) == nil {
		return nil, fmt.Errorf("delete policy %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}
	tableOf[ACLPolicy](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}

const capExec, capNodeExec, capHostAccess = "alloc-exec", "alloc-node-exec", "host-access"

// WithNodeExec upgrades a policy that was written below level 4: it returns a copy with alloc-node-exec added to each
// rule that allows exec. Newer policies are returned unchanged. The decision depends on the policy and not on the
// cluster's level, because restoring an old snapshot briefly lowers the level but keeps the cluster's policies.
func (p *ACLPolicy) WithNodeExec() *ACLPolicy {
	if p.ExplicitNodeExec {
		return p
	}
	out := *p
	out.ExplicitNodeExec = true
	out.Namespaces = slices.Clone(p.Namespaces)
	for i := range out.Namespaces {
		r := &out.Namespaces[i]
		if (r.Access == AccessWrite || slices.Contains(r.Capabilities, capExec)) &&
			!slices.Contains(r.Capabilities, capNodeExec) {
			r.Capabilities = append(slices.Clone(r.Capabilities), capNodeExec)
		}
	}
	return &out
}

// migrateNodeExec rewrites the stored policies so that they allow at level 4 what they allowed before.
func (t *tx) migrateNodeExec() {
	for _, p := range slices.Collect(t.next.ACLPolicies()) {
		if !p.ExplicitNodeExec {
			tableOf[ACLPolicy](t.next).put(t, p.WithNodeExec())
		}
	}
}

// MaxRulesBytes limits the size of a policy file.
const MaxRulesBytes = 256 << 10
