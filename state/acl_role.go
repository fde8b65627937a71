package state

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// ACLRole is a named set of policies.
type ACLRole struct {
	Name        string
	Description string   `json:",omitempty"`
	Policies    []string // policy names
	CreateIndex uint64
	ModifyIndex uint64

	// NomadID is the ID that an imported role had in Nomad, by which Nomad's clients refer to it. From level 5 on.
	NomadID string `json:",omitempty"`
	// BuiltInCI is set by the cluster if PolicyCI in Policies is the built-in policy. From level 5 on.
	BuiltInCI bool `json:",omitempty"`
}

func aclRoleTable() tableSpec[ACLRole] {
	return tableSpec[ACLRole]{
		name: "acl-roles", key: func(r *ACLRole) string { return r.Name },
		backup:   backupEncrypted,
		indexes:  func(r *ACLRole) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		commands: []commandKind{command[PutACLRole](), command[DeleteACLRole]()},
	}
}

// ACLRole returns the role with the given name, or nil.
func (s *Snapshot) ACLRole(name string) *ACLRole { return tableOf[ACLRole](s).get(name) }

// ACLRoles yields the roles, sorted by name.
func (s *Snapshot) ACLRoles() iter.Seq[*ACLRole] { return tableOf[ACLRole](s).all() }

// Validate checks a role.
func (r *ACLRole) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("name", r.Name)
	if len(r.Description) > maxTextBytes {
		v.errorf("description", "must be at most %d bytes, got %d", maxTextBytes, len(r.Description))
	}
	if r.NomadID != "" {
		v.name("NomadID", r.NomadID)
	}
	v.policyNames(r.Policies)
	return errors.Join(errs...)
}

func (v validation) policyNames(names []string) {
	v.atMost("policies", len(names), maxPoliciesPerToken)
	for _, name := range names[:min(len(names), maxPoliciesPerToken)] {
		policy, namespace, scoped := strings.Cut(name, "@")
		v.name("policies", policy)
		if scoped {
			v.name("policies", namespace)
		}
	}
}

// PutACLRole creates or replaces a role.
type PutACLRole struct {
	RequestID string
	Role      *ACLRole
	Time      int64
}

func (c PutACLRole) info() commandInfo {
	s := commandInfo{kind: "PutACLRole", level: 3, at: c.Time, request: c.RequestID}
	if c.Role != nil {
		s.object = "role " + c.Role.Name
		if c.Role.NomadID != "" {
			s.level = feature.PolicySemantics
		}
		if c.Role.BuiltInCI {
			s.level = feature.CIPolicy
		}
	}
	return s
}

func (c PutACLRole) validate() error {
	if c.Role == nil {
		return fmt.Errorf("write role: the request contains no role: %w", ErrInvalid)
	}
	if err := c.Role.Validate(); err != nil {
		return fmt.Errorf("write role %q: %w: %w", truncate(c.Role.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutACLRole) apply(t *tx) (any, error) {
	if c.Role == nil || checkName(c.Role.Name) != nil {
		return nil, fmt.Errorf("write role: the name is missing or invalid: %w", ErrInvalid)
	}
	if t.next.ACLRole(c.Role.Name) == nil && tableOf[ACLRole](t.next).count() >= maxPolicies {
		return nil, fmt.Errorf("write role %q: the cluster already has %d roles: %w", c.Role.Name, maxPolicies,
			ErrLimit)
	}
	role := *c.Role
	role.Policies = slices.Clone(role.Policies)
	role.BuiltInCI = t.next.namesBuiltInCI(role.Policies)
	return upsert(t, &role)
}

// DeleteACLRole deletes a role. Tokens that refer to it lose its permissions.
type DeleteACLRole struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteACLRole) info() commandInfo {
	return commandInfo{kind: "DeleteACLRole", level: 3, at: c.Time, request: c.RequestID, object: "role " + c.Name}
}

func (c DeleteACLRole) apply(t *tx) (any, error) {
	if t.next.ACLRole(c.Name) == nil {
		return nil, fmt.Errorf("delete role %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}
	tableOf[ACLRole](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}
