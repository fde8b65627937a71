package state

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// ACLPolicy says what those may do who have it. Its fields are those of Nomad's policy files.
type ACLPolicy struct {
	Name        string
	Description string          `json:",omitempty"`
	Namespaces  []NamespaceRule `json:",omitempty"`
	Node        string          `json:",omitempty"` // an Access constant, and so are the following
	Agent       string          `json:",omitempty"`
	Operator    string          `json:",omitempty"`
	Image       string          `json:",omitempty"`
	Volume      string          `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64

	// ExplicitNodeExec is set by the cluster on what it stores from level 4 on; see WithNodeExec. The API omits it.
	ExplicitNodeExec bool             `json:",omitempty"`
	HostVolumes      []HostVolumeRule `json:",omitempty"` // from level 4 on
}

// HostVolumeRule says how the jobs that a token submits may mount volumes of any kind.
type HostVolumeRule struct {
	Name   string // with * for any text; of several that match, the most specific one counts
	Access string // AccessRead for read-only mounts, AccessWrite or AccessDeny
}

// NamespaceRule is what a policy allows in namespaces.
type NamespaceRule struct {
	Name         string         // with * for any text; of several that match, the most specific one counts
	Access       string         `json:",omitempty"` // an Access constant: a set of capabilities
	Capabilities []string       `json:",omitempty"` // in addition; "deny" takes them all
	Variables    []VariableRule `json:",omitempty"`
}

// VariableRule is what a policy allows with variables.
type VariableRule struct {
	Path         string   // with * for any text
	Capabilities []string // VariableList, VariableRead, VariableWrite, VariableDestroy or VariableDeny
}

// What policies say of an area.
const (
	AccessRead  = "read"
	AccessWrite = "write"
	AccessScale = "scale" // of a namespace: read and scale jobs
	AccessDeny  = "deny"
)

// Rights to variables. To write includes to list; to read one, its values.
const (
	VariableList    = "list"
	VariableRead    = "read"
	VariableWrite   = "write"
	VariableDestroy = "destroy"
	VariableDeny    = "deny"
)

// PolicyAnonymous is the policy of everybody without a token. Clusters that are open have none and allow everything.
const PolicyAnonymous = "anonymous"

// AllowAll is a policy that allows everything but to say who may do what. A cluster without secrets gives it the name
// PolicyAnonymous.
func AllowAll(name string) *ACLPolicy {
	return &ACLPolicy{
		Name: name, Node: AccessWrite, Agent: AccessWrite, Operator: AccessWrite, Image: AccessWrite,
		Volume: AccessWrite,
		Namespaces: []NamespaceRule{{Name: "*", Access: AccessWrite, Capabilities: []string{capNodeExec},
			Variables: []VariableRule{{Path: "*",
				Capabilities: []string{VariableList, VariableRead, VariableWrite, VariableDestroy}}}}},
	}
}

const (
	maxPolicies        = 10_000
	maxNamespaceRules  = 1000
	maxRuleWords       = 100
	maxVariableRules   = 1000
	maxPatternBytes    = 256
	maxPoliciesOfToken = 100
)

func aclPolicyTable() kind[ACLPolicy] {
	return kind[ACLPolicy]{
		name: "acl-policies", key: func(p *ACLPolicy) string { return p.Name },
		indexes:  func(p *ACLPolicy) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
		commands: []commandKind{command[PutACLPolicy](), command[DeleteACLPolicy]()},
	}
}

// ACLPolicy is a policy that somebody wrote, nil for none. Built-in ones are no rows.
func (s *Snapshot) ACLPolicy(name string) *ACLPolicy { return tableOf[ACLPolicy](s).get(name) }

// ACLPolicies yields those that somebody wrote, in order of their names.
func (s *Snapshot) ACLPolicies() iter.Seq[*ACLPolicy] { return tableOf[ACLPolicy](s).all() }

// ACLIndex is the Raft index at which a policy, a role or a token last changed, or a later one.
func (s *Snapshot) ACLIndex() uint64 {
	return max(changedAt[ACLPolicy](s), changedAt[ACLRole](s), changedAt[ACLToken](s), changedAt[Keyring](s),
		changedAt[Namespace](s)) // a policy that is limited to a namespace exists only with it
}

// Validate checks everything about a policy that can be said without knowing what capabilities there are.
func (p *ACLPolicy) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("name", p.Name)
	if len(p.Description) > maxTextBytes {
		v.refuse("description", "must be at most %d bytes, is %d", maxTextBytes, len(p.Description))
	}
	for field, word := range map[string]string{"node": p.Node, "agent": p.Agent, "operator": p.Operator,
		"image": p.Image, "volume": p.Volume} {
		v.oneOf(field+".policy", word, "", AccessRead, AccessWrite, AccessDeny)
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
	v.atMost(at+".capabilities", len(r.Capabilities), maxRuleWords)
	v.atMost(at+".variables", len(r.Variables), maxVariableRules)
	for _, x := range r.Variables[:min(len(r.Variables), maxVariableRules)] {
		at := fmt.Sprintf("%s.variables.path %q", at, truncate(x.Path, maxNameBytes))
		v.pattern(at, x.Path)
		v.atMost(at+".capabilities", len(x.Capabilities), maxRuleWords)
		for _, word := range x.Capabilities[:min(len(x.Capabilities), maxRuleWords)] {
			v.oneOf(at+".capabilities", word, VariableList, VariableRead, VariableWrite, VariableDestroy, VariableDeny)
		}
	}
}

func (v validation) pattern(at, pattern string) {
	if pattern == "" || len(pattern) > maxPatternBytes {
		v.refuse(at, "must have 1 to %d bytes; * stands for any text", maxPatternBytes)
	}
}

// PutACLPolicy creates a policy, or replaces one.
type PutACLPolicy struct {
	RequestID string
	Policy    *ACLPolicy
	Time      int64
}

func (c PutACLPolicy) stamp() stamp {
	s := stamp{kind: "PutACLPolicy", level: 3, at: c.Time, request: c.RequestID}
	if c.Policy != nil {
		s.object = "policy " + c.Policy.Name
		if c.Policy.ExplicitNodeExec {
			s.level = nodeExecLevel
		}
		if len(c.Policy.HostVolumes) > 0 {
			s.level = ownersLevel
		}
	}
	return s
}

func (c PutACLPolicy) validate() error {
	if c.Policy == nil {
		return fmt.Errorf("write a policy: there is none: %w", ErrInvalid)
	}
	if err := c.Policy.Validate(); err != nil {
		return fmt.Errorf("write policy %q: %w: %w", truncate(c.Policy.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutACLPolicy) apply(t *tx) (any, error) {
	if c.Policy == nil || checkName(c.Policy.Name) != nil {
		return nil, fmt.Errorf("write a policy: it has no name: %w", ErrInvalid)
	}
	if t.next.ACLPolicy(c.Policy.Name) == nil && tableOf[ACLPolicy](t.next).count() >= maxPolicies {
		return nil, fmt.Errorf("write policy %q: there are %d: %w", c.Policy.Name, maxPolicies, ErrLimit)
	}
	p := *c.Policy
	p.ExplicitNodeExec = t.next.meta.Level >= nodeExecLevel
	return upsert(t, &p)
}

// DeleteACLPolicy removes a policy. Whoever has it loses what it allowed.
type DeleteACLPolicy struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteACLPolicy) stamp() stamp {
	return stamp{kind: "DeleteACLPolicy", level: 3, at: c.Time, request: c.RequestID, object: "policy " + c.Name}
}

func (c DeleteACLPolicy) apply(t *tx) (any, error) {
	if t.next.ACLPolicy(c.Name) == nil {
		return nil, fmt.Errorf("delete policy %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}
	tableOf[ACLPolicy](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}

// ACLRole is a name for several policies.
type ACLRole struct {
	Name        string
	Description string   `json:",omitempty"`
	Policies    []string // names
	CreateIndex uint64
	ModifyIndex uint64
}

func aclRoleTable() kind[ACLRole] {
	return kind[ACLRole]{
		name: "acl-roles", key: func(r *ACLRole) string { return r.Name },
		indexes:  func(r *ACLRole) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		commands: []commandKind{command[PutACLRole](), command[DeleteACLRole]()},
	}
}

// ACLRole is a role, nil for none.
func (s *Snapshot) ACLRole(name string) *ACLRole { return tableOf[ACLRole](s).get(name) }

// ACLRoles yields the roles in order of their names.
func (s *Snapshot) ACLRoles() iter.Seq[*ACLRole] { return tableOf[ACLRole](s).all() }

// Validate checks a role.
func (r *ACLRole) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("name", r.Name)
	if len(r.Description) > maxTextBytes {
		v.refuse("description", "must be at most %d bytes, is %d", maxTextBytes, len(r.Description))
	}
	v.policyNames(r.Policies)
	return errors.Join(errs...)
}

func (v validation) policyNames(names []string) {
	v.atMost("policies", len(names), maxPoliciesOfToken)
	for _, name := range names[:min(len(names), maxPoliciesOfToken)] {
		policy, namespace, scoped := strings.Cut(name, "@")
		v.name("policies", policy)
		if scoped {
			v.name("policies", namespace)
		}
	}
}

// PutACLRole creates a role, or replaces one.
type PutACLRole struct {
	RequestID string
	Role      *ACLRole
	Time      int64
}

func (c PutACLRole) stamp() stamp {
	s := stamp{kind: "PutACLRole", level: 3, at: c.Time, request: c.RequestID}
	if c.Role != nil {
		s.object = "role " + c.Role.Name
	}
	return s
}

func (c PutACLRole) validate() error {
	if c.Role == nil {
		return fmt.Errorf("write a role: there is none: %w", ErrInvalid)
	}
	if err := c.Role.Validate(); err != nil {
		return fmt.Errorf("write role %q: %w: %w", truncate(c.Role.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutACLRole) apply(t *tx) (any, error) {
	if c.Role == nil || checkName(c.Role.Name) != nil {
		return nil, fmt.Errorf("write a role: it has no name: %w", ErrInvalid)
	}
	if t.next.ACLRole(c.Role.Name) == nil && tableOf[ACLRole](t.next).count() >= maxPolicies {
		return nil, fmt.Errorf("write role %q: there are %d: %w", c.Role.Name, maxPolicies, ErrLimit)
	}
	role := *c.Role
	role.Policies = slices.Clone(role.Policies)
	return upsert(t, &role)
}

// DeleteACLRole removes a role. Whoever has it loses what it allowed.
type DeleteACLRole struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteACLRole) stamp() stamp {
	return stamp{kind: "DeleteACLRole", level: 3, at: c.Time, request: c.RequestID, object: "role " + c.Name}
}

func (c DeleteACLRole) apply(t *tx) (any, error) {
	if t.next.ACLRole(c.Name) == nil {
		return nil, fmt.Errorf("delete role %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}
	tableOf[ACLRole](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}

// nodeExecLevel is the level from which alloc-exec no longer includes alloc-node-exec.
const nodeExecLevel = 4

const capExec, capNodeExec = "alloc-exec", "alloc-node-exec"

// WithNodeExec returns a policy that was written below level 4 with alloc-node-exec added to each rule that allows
// exec, and any other policy as it is. The policy itself says which it is, not the cluster's level: restoring an old
// snapshot lowers the level for a moment, but keeps the cluster's policies.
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

// Isolated reports whether a task of an allocation, or with "" each of its tasks, has another driver than raw_exec.
func (s *Snapshot) Isolated(a *Alloc, task string) bool {
	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || j.Group(a.TaskGroup) == nil {
		return false
	}
	return !slices.ContainsFunc(j.Group(a.TaskGroup).Tasks, func(t Task) bool {
		return (task == "" || t.Name == task) && t.Driver == "raw_exec"
	})
}
