package state

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// SSOIssuer is an OpenID Connect provider whose ID tokens can be exchanged for ACL tokens. From level 7 on.
type SSOIssuer struct {
	Name string
	SSOSettings
	Secret      SealedKey `json:",omitzero"` // the client secret, if there is one
	Rules       []SSORule `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64
}

// Kinds of issuers.
const (
	SSOPeople = "oidc"   // people sign in with a browser
	SSOGitHub = "github" // GitHub Actions
	SSOGitLab = "gitlab" // GitLab CI
)

// SSOSettings describes how the cluster reaches an issuer. Only SSOPeople has a client, a redirect and groups.
type SSOSettings struct {
	Kind        string // SSOPeople, SSOGitHub or SSOGitLab
	URL         string // the iss claim of its tokens
	CACert      string `json:",omitempty"` // PEM; trusted in addition to the system's CAs
	ClientID    string `json:",omitempty"`
	RedirectURL string `json:",omitempty"` // the page of the web UI to which the provider sends the browser
	GroupsClaim string `json:",omitempty"` // "" means "groups"
}

// SameLogins reports whether a login that was verified with s also holds with o.
func (s SSOSettings) SameLogins(o SSOSettings) bool {
	return s.Kind == o.Kind && s.URL == o.URL && s.ClientID == o.ClientID && s.GroupsClaim == o.GroupsClaim
}

// SSORule grants policies to the logins that meet all of its conditions.
type SSORule struct {
	Group    string            `json:",omitempty"`
	Email    string            `json:",omitempty"` // must be verified by the issuer
	Claims   map[string]string `json:",omitempty"` // each claim has this value, or is a list that contains it
	Policies []string
}

// Conditions returns the text that identifies a rule among those of its issuer. Tokens store it.
func (r SSORule) Conditions() string {
	var all []string
	if r.Group != "" {
		all = append(all, fmt.Sprintf("group %+q", r.Group))
	}
	if r.Email != "" {
		all = append(all, fmt.Sprintf("email %+q", r.Email))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Claims)) {
		all = append(all, fmt.Sprintf("claim %+q=%+q", name, r.Claims[name]))
	}
	return strings.Join(all, ", ")
}

const (
	maxSSOIssuers = 16 // each can have a condition
	maxSSORules   = 1000
)

func ssoIssuerTable() tableSpec[SSOIssuer] {
	return tableSpec[SSOIssuer]{
		name: "sso-issuers", key: func(i *SSOIssuer) string { return i.Name },
		backup:  backupEncrypted,
		indexes: func(i *SSOIssuer) (*uint64, *uint64) { return &i.CreateIndex, &i.ModifyIndex },
		commands: []commandKind{
			command[PutSSOIssuer](), command[DeleteSSOIssuer](), command[AllowSSO](), command[DenySSO](),
		},
	}
}

// SSOIssuer returns the issuer with the given name, or nil.
func (s *Snapshot) SSOIssuer(name string) *SSOIssuer { return tableOf[SSOIssuer](s).get(name) }

// SSOIssuers yields the issuers, sorted by name.
func (s *Snapshot) SSOIssuers() iter.Seq[*SSOIssuer] { return tableOf[SSOIssuer](s).all() }

// editSSOIssuer returns a copy of an issuer whose list of rules may be changed.
func (t *tx) editSSOIssuer(name string) (*SSOIssuer, error) {
	old := t.next.SSOIssuer(name)
	if old == nil {
		return nil, fmt.Errorf("issuer %q: %w", truncate(name, maxNameBytes), ErrNotFound)
	}
	row := *old
	row.Rules = slices.Clone(old.Rules)
	return &row, nil
}

// PutSSOIssuer creates an issuer, or changes its settings and keeps its rules.
type PutSSOIssuer struct {
	Name     string
	Settings SSOSettings
	Secret   SealedKey `json:",omitzero"`
	Time     int64
}

func (c PutSSOIssuer) info() commandInfo {
	return commandInfo{kind: "PutSSOIssuer", level: feature.SingleSignOn, at: c.Time, object: "issuer " + c.Name}
}

func (c PutSSOIssuer) apply(t *tx) (any, error) {
	if err := checkName(c.Name); err != nil {
		return nil, fmt.Errorf("the name of an issuer %w: %w", err, ErrInvalid)
	}
	for other := range t.next.SSOIssuers() {
		// A pipeline's token names only the URL.
		if other.Name != c.Name && other.URL == c.Settings.URL && other.Kind != SSOPeople &&
			c.Settings.Kind != SSOPeople {
			return nil, fmt.Errorf("issuer %q already has this URL; add rules to it: %w", other.Name, ErrConflict)
		}
	}

	row := SSOIssuer{Name: c.Name, SSOSettings: c.Settings, Secret: c.Secret}
	all := tableOf[SSOIssuer](t.next)
	switch old := all.get(c.Name); {
	case old == nil && all.count() >= maxSSOIssuers:
		return nil, fmt.Errorf("the cluster already has %d issuers: %w", maxSSOIssuers, ErrLimit)
	case old == nil:
	case old.Kind != row.Kind || old.URL != row.URL: // the same group or project ID means someone else there
		return nil, fmt.Errorf("the rules of issuer %q are for %s (%s); choose another name, or first run `drover sso "+
			"remove %[1]s`: %[4]w", old.Name, old.URL, old.Kind, ErrConflict)
	default:
		row.Rules, row.CreateIndex = old.Rules, old.CreateIndex
		if !old.SameLogins(c.Settings) {
			t.signOut(c.Name, "")
		}
	}

	all.put(t, &row)
	return Done{Index: t.index}, nil
}

// DeleteSSOIssuer deletes an issuer, with the tokens and invitations of its logins.
type DeleteSSOIssuer struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteSSOIssuer) info() commandInfo {
	return commandInfo{kind: "DeleteSSOIssuer", level: feature.SingleSignOn, at: c.Time, request: c.RequestID,
		object: "issuer " + c.Name}
}

func (c DeleteSSOIssuer) apply(t *tx) (any, error) {
	if _, err := t.editSSOIssuer(c.Name); err != nil {
		return nil, err
	}

	tableOf[SSOIssuer](t.next).remove(t, c.Name)
	t.signOut(c.Name, "")
	return Done{Index: t.index}, nil
}

// AllowSSO adds a rule, or adds its policies to the rule with the same conditions. Existing tokens stay as they are.
type AllowSSO struct {
	RequestID string
	Issuer    string
	Rule      SSORule
	Time      int64
	// IssuerIndex is the CreateIndex of the issuer for whose kind the rule was validated.
	IssuerIndex uint64
}

func (c AllowSSO) info() commandInfo {
	return commandInfo{kind: "AllowSSO", level: feature.SingleSignOn, at: c.Time, request: c.RequestID,
		object: c.Rule.object(c.Issuer)}
}

func (r SSORule) object(issuer string) string {
	return strings.TrimSpace("issuer " + issuer + " (" + r.Conditions() + ") " + strings.Join(r.Policies, ","))
}

func (c AllowSSO) validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.policyNames(c.Rule.Policies)
	if len(c.Rule.Policies) == 0 {
		v.errorf("policies", "a rule needs at least one policy")
	}
	if n := len(c.Rule.Conditions()); n == 0 || n > maxTextBytes {
		v.errorf("conditions", "a rule needs a group, an email address or claims, of at most %d bytes", maxTextBytes)
	}

	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w: %w", err, ErrInvalid)
	}
	return nil
}

func (c AllowSSO) apply(t *tx) (any, error) {
	row, err := t.editSSOIssuer(c.Issuer)
	if err != nil {
		return nil, err
	}
	if row.CreateIndex != c.IssuerIndex {
		return nil, fmt.Errorf("issuer %q was replaced: %w", row.Name, ErrConflict)
	}

	i := row.ruleIndex(c.Rule)
	if i < 0 {
		i, row.Rules = len(row.Rules), append(row.Rules, c.Rule)
	}
	rule := &row.Rules[i]
	rule.Policies = slices.Compact(slices.Sorted(slices.Values(slices.Concat(rule.Policies, c.Rule.Policies))))
	if len(row.Rules) > maxSSORules || len(rule.Policies) > maxPoliciesPerToken {
		return nil, fmt.Errorf("an issuer can have %d rules, each with %d policies: %w", maxSSORules,
			maxPoliciesPerToken, ErrLimit)
	}

	tableOf[SSOIssuer](t.next).put(t, row)
	return Done{Index: t.index}, nil
}

func (i *SSOIssuer) ruleIndex(rule SSORule) int {
	conditions := rule.Conditions()
	return slices.IndexFunc(i.Rules, func(r SSORule) bool { return r.Conditions() == conditions })
}

// DenySSO removes policies from the rule with the same conditions, or the whole rule if it names none. It deletes the
// tokens and invitations of the logins that the rule matched.
type DenySSO struct {
	RequestID string
	Issuer    string
	Rule      SSORule
	Time      int64
}

func (c DenySSO) info() commandInfo {
	return commandInfo{kind: "DenySSO", level: feature.SingleSignOn, at: c.Time, request: c.RequestID,
		object: truncate(c.Rule.object(c.Issuer), 2*maxTextBytes)}
}

func (c DenySSO) apply(t *tx) (any, error) {
	row, err := t.editSSOIssuer(c.Issuer)
	if err != nil {
		return nil, err
	}
	i := row.ruleIndex(c.Rule)
	if i < 0 {
		return nil, fmt.Errorf("issuer %q has no rule with exactly these conditions; see `drover sso list`: %w",
			row.Name, ErrNotFound)
	}

	rule := &row.Rules[i]
	for _, name := range c.Rule.Policies {
		if !slices.Contains(rule.Policies, name) {
			return nil, fmt.Errorf("the rule grants only %s: %w", strings.Join(rule.Policies, ", "), ErrNotFound)
		}
	}
	rule.Policies = slices.DeleteFunc(slices.Clone(rule.Policies), func(name string) bool {
		return len(c.Rule.Policies) == 0 || slices.Contains(c.Rule.Policies, name)
	})
	if len(rule.Policies) == 0 {
		row.Rules = slices.Delete(row.Rules, i, i+1)
	}

	tableOf[SSOIssuer](t.next).put(t, row)
	t.signOut(row.Name, c.Rule.Conditions())
	return Done{Index: t.index}, nil
}
