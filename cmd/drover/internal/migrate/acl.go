package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// nomadPolicy is an ACL policy in Nomad's format.
type nomadPolicy struct {
	Name, Description, Rules string
	JobACL                   state.JobACL

	parsed   *state.ACLPolicy // nil if err is set
	rights   auth.Rights      // what parsed grants
	warnings jobspecs.Diagnostics
	err      error
}

// nomadRole is an ACL role in Nomad's format.
type nomadRole struct {
	ID, Name, Description string
	Policies              []struct{ Name string }
}

// addACLs adds the policies and roles, and returns the policies. A limited run adds only the policies that are attached
// to the selected jobs.
func (m *migration) addACLs(ctx context.Context) ([]*nomadPolicy, error) {
	listed, err := listFrom[nomadPolicy](ctx, m, "Policies", "/v1/acl/policies", nil)
	if err != nil {
		return nil, err
	}
	var added []*nomadPolicy
	for _, p := range listed {
		if p.err = m.nomad.read(ctx, "/v1/acl/policy/"+url.PathEscape(p.Name), "", &p); endsRun(ctx, p.err) {
			return nil, cmp.Or(p.err, ctx.Err())
		}
		if p.err == nil && m.limited() && !slices.ContainsFunc(m.selected, p.attachedTo) {
			continue
		}
		if p.err == nil {
			p.parse()
		}
		if m.policies[p.Name], err = m.policyName(ctx, p.Name, listed); err != nil {
			return nil, err
		}
		added = append(added, &p)
		m.add(&object{Kind: kindPolicy, Name: p.Name}, func(ctx context.Context, o *object) (func() error, error) {
			return m.planPolicy(ctx, o, &p)
		})
	}
	if m.limited() {
		return added, nil
	}
	roles, err := listFrom[nomadRole](ctx, m, "Roles", "/v1/acl/roles", nil)
	if err != nil {
		return nil, err
	}
	for _, r := range roles {
		m.add(&object{Kind: kindRole, Name: r.Name}, func(ctx context.Context, o *object) (func() error, error) {
			return m.planRole(ctx, o, r)
		})
	}
	return added, m.listLogins(ctx)
}

func (p *nomadPolicy) parse() {
	capabilities := cli.Names(api.NamespaceCapabilities(), func(c api.Capability) string { return string(c) })
	p.parsed, p.warnings = jobspecs.ParsePolicy(jobspecs.Source{Name: "rules", Data: []byte(p.Rules)}, capabilities)
	if p.parsed == nil {
		p.err = p.warnings
		return
	}
	p.parsed.Semantics = state.SemanticsNomad
	p.rights = *auth.RightsOf(p.parsed)
}

// attachedTo reports whether the policy applies to tasks of a job.
func (p *nomadPolicy) attachedTo(j *nomadJob) bool {
	return p.JobACL.Namespace == j.Namespace && (p.JobACL.JobID == "" || p.JobACL.JobID == j.ID)
}

// policyName returns the name under which a policy is imported. A name that has a meaning in Drover gets a prefix: a
// built-in policy grants other permissions, and the anonymous and catalog policies apply without a token.
func (m *migration) policyName(ctx context.Context, name string, all []nomadPolicy) (string, error) {
	stored, _, err := m.drover.ACLPolicy(ctx, name, api.QueryOptions{})
	if err != nil && endsRun(ctx, err) { // the step reports other errors
		return "", err
	}
	taken := name == state.PolicyAnonymous || name == auth.PolicyCatalog || err == nil && stored.BuiltIn
	for taken {
		name = "nomad-" + name
		taken = slices.ContainsFunc(all, func(p nomadPolicy) bool { return p.Name == name })
	}
	return name, nil
}

func (m *migration) planPolicy(ctx context.Context, o *object, p *nomadPolicy) (func() error, error) {
	if p.err != nil {
		return nil, p.err
	}
	want := *p.parsed
	want.Name, want.Description = m.policies[p.Name], p.Description
	if p.JobACL != (state.JobACL{}) {
		want.JobACL = &p.JobACL
	}
	if p.Name == state.PolicyAnonymous || p.Name == auth.PolicyCatalog {
		o.note("it is named %s in Drover, so requests without a token get no permissions from it", want.Name)
	} else if want.Name != p.Name {
		o.note("it is named %s in Drover, which has a built-in policy %s", want.Name, p.Name)
	}
	for _, d := range p.warnings {
		o.note("%s", d.Message)
	}
	if err := want.Validate(); err != nil {
		return nil, err
	}
	for _, gain := range auth.GainsOverNomad(&want) {
		o.note("%s", gain)
	}

	stored, _, err := m.drover.ACLPolicy(ctx, want.Name, api.QueryOptions{})
	c := comparison{readErr: err}
	if err == nil {
		stored.CreateIndex, stored.ModifyIndex = 0, 0
		c.same = sameJSON(stored.ACLPolicy, want)
	}
	write, err := m.decide(o, c, func() error {
		file := &state.ACLPolicy{Name: want.Name, Description: want.Description, Rules: p.Rules, JobACL: want.JobACL,
			Semantics: want.Semantics}
		return errOf(m.drover.PutACLPolicy(ctx, file, api.WriteOptions{}))
	})

	if o.Result == resultKept && stored.Semantics != state.SemanticsNomad {
		o.note("the stored policy has Drover's semantics, so it allows host volumes that it does not list")
	}
	if write != nil && !m.apply && want.JobACL != nil {
		m.attached = append(m.attached, want)
	}
	return write, err
}

func (m *migration) planRole(ctx context.Context, o *object, r nomadRole) (func() error, error) {
	want := &state.ACLRole{Name: r.Name, Description: r.Description, NomadID: r.ID}

	var unusable error // a role must not grant more or less than in Nomad
	for _, link := range r.Policies {
		policy := m.byKey[objectKey{kindPolicy, "", link.Name}]
		switch {
		case policy == nil && len(m.report.Unread) == 0:
			o.note("its policy %s does not exist in Nomad and is left out", link.Name)
			continue
		case policy == nil || policy.Result == resultFailed:
			unusable = fmt.Errorf("its policy %s cannot be imported", link.Name)
		case policy.Result == resultKept:
			unusable = fmt.Errorf("its policy %s differs in Drover", link.Name)
		}
		want.Policies = append(want.Policies, cmp.Or(m.policies[link.Name], link.Name))
	}
	stored, _, err := m.drover.ACLRole(ctx, r.Name, api.QueryOptions{})
	c := comparison{readErr: err, same: err == nil && stored.Description == want.Description &&
		slices.Equal(slices.Sorted(slices.Values(stored.Policies)), slices.Sorted(slices.Values(want.Policies)))}
	if c.same && stored.NomadID == "" && want.NomadID != "" { // adding the ID changes no permissions
		c.same, c.blank, unusable = false, true, nil
	}
	write, err := m.decide(o, c, func() error { return errOf(m.drover.PutACLRole(ctx, want, api.WriteOptions{})) })
	if write == nil {
		return nil, err
	}
	return write, errors.Join(unusable, want.Validate())
}

// listLogins reports the tokens and authentication methods, which cannot be imported.
func (m *migration) listLogins(ctx context.Context) error {
	tokens, err := listFrom[struct {
		AccessorID, Name string
		ExpirationTime   *time.Time
	}](ctx, m, "Tokens", "/v1/acl/tokens", nil)
	if err != nil {
		return err
	}
	var names []string
	for _, t := range tokens {
		if t.ExpirationTime == nil || t.ExpirationTime.After(time.Now()) {
			names = append(names, cmp.Or(cli.OneLine(t.Name), t.AccessorID))
		}
	}
	slices.Sort(names)
	m.leave("Tokens", names, "Create new ones with `drover acl token create`.")
	methods, err := listFrom[struct{ Name string }](ctx, m, "Authentication methods", "/v1/acl/auth-methods", nil)
	names = nil
	for _, method := range methods {
		names = append(names, method.Name)
	}
	m.leave("Authentication methods", names, "Add OpenID Connect providers again with `drover sso add`.")
	return err
}
