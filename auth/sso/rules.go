package sso

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// pipeline describes the claims of a CI system.
type pipeline struct {
	idClaim, nameClaim, eventClaim string
	// ownEvents can only be caused by those who may write to the repository. Any other event may run a stranger's code
	// or input under the repository's ID and main branch: pull_request_target, issue_comment and workflow_run do, and
	// so does the child (parent_pipeline) of a merge request's pipeline.
	ownEvents []string
	// forkClaims differ from idClaim if the code of a fork runs in its parent project.
	forkClaims []string
}

func pipelineOf(kind string) (p pipeline, ok bool) {
	switch kind {
	case state.SSOGitHub:
		return pipeline{
			idClaim: "repository_id", nameClaim: "repository", eventClaim: "event_name",
			ownEvents: strings.Fields("push create release schedule workflow_dispatch repository_dispatch deployment"),
		}, true
	case state.SSOGitLab:
		return pipeline{
			idClaim: "project_id", nameClaim: "project_path", eventClaim: "pipeline_source",
			ownEvents:  strings.Fields("push web schedule api trigger"),
			forkClaims: []string{"job_project_id", "source_project_id"},
		}, true
	}
	return p, false
}

// mustName returns the claims that a rule has to name in order to match a run.
func (p pipeline) mustName(c Claims) (names []string) {
	if !slices.Contains(p.ownEvents, c.text(p.eventClaim)) {
		names = append(names, p.eventClaim)
	}
	for _, name := range p.forkClaims {
		if id := c.text(name); id != "" && id != c.text(p.idClaim) {
			names = append(names, name)
		}
	}
	return names
}

func groupsClaim(s state.SSOSettings) string { return cmp.Or(s.GroupsClaim, "groups") }

// Canonical returns a rule in the form in which it is stored.
func Canonical(r state.SSORule) state.SSORule {
	r.Email = lowerASCII(r.Email)
	return r
}

// CheckRule returns an error if a rule cannot match, or would match strangers, at an issuer of the given kind.
func CheckRule(kind string, r state.SSORule) error {
	for name, value := range r.Claims {
		if name == "" || value == "" {
			return errors.New("a claim needs a name and a value")
		}
	}
	if strings.Contains(r.Group+r.Claims["ref"]+r.Claims["ref_path"], "*") {
		return errors.New("rules have no wildcards; name one group or ref, or for all tags, use --claim ref_type=tag")
	}
	if local, domain, _ := strings.Cut(r.Email, "@"); r.Email != "" && (local == "" || local == "*" || domain == "") {
		return fmt.Errorf("%.100q is not the address of one person; for several, name a group or a claim", r.Email)
	}

	p, isPipeline := pipelineOf(kind)
	if !isPipeline {
		return nil
	}
	return p.checkRule(kind, r)
}

func (p pipeline) checkRule(kind string, r state.SSORule) error {
	_, notAnID := strconv.ParseUint(r.Claims[p.idClaim], 10, 64)
	switch {
	case r.Group != "" || r.Email != "":
		return errors.New("a pipeline has neither groups nor an email address; use --claim")
	case notAnID != nil:
		return fmt.Errorf("the rule needs --claim %s=NUMBER, because anyone can get a token from this issuer, and "+
			"names can be reused", p.idClaim)
	case kind == state.SSOGitHub && r.Claims["ref"] != "" && !strings.HasPrefix(r.Claims["ref"], "refs/"):
		return errors.New("GitHub's ref is a full name, such as refs/heads/main")
	case kind == state.SSOGitLab && r.Claims["ref"] != "" && r.Claims["ref_type"] == "":
		return errors.New("GitLab's ref is the same for a branch and a tag of one name; use --claim " +
			"ref_path=refs/heads/BRANCH instead")
	}
	return nil
}

// Grant returns the policies of all rules that match, and the conditions of those rules.
func Grant(issuer *state.SSOIssuer, c Claims) (policies, rules []string) {
	for _, r := range issuer.Rules {
		if matches(issuer.SSOSettings, r, c) {
			policies, rules = append(policies, r.Policies...), append(rules, r.Conditions())
		}
	}
	slices.Sort(policies)
	return slices.Compact(policies), rules
}

func matches(s state.SSOSettings, r state.SSORule, c Claims) bool {
	if r.Group != "" && !slices.Contains(c.values(groupsClaim(s)), r.Group) {
		return false
	}
	for _, email := range []string{r.Email, lowerASCII(r.Claims["email"])} {
		if email != "" && email != c.verifiedEmail() {
			return false
		}
	}
	for name, value := range r.Claims {
		if name != "email" && !slices.Contains(c.values(name), value) {
			return false
		}
	}

	p, isPipeline := pipelineOf(s.Kind)
	return !isPipeline || !slices.ContainsFunc(p.mustName(c), func(name string) bool { return r.Claims[name] == "" })
}

// Advice explains what may have kept a login from matching. It reveals nothing about the rules.
func Advice(s state.SSOSettings, c Claims) string {
	const ask = "ask an administrator to add a rule with `drover sso allow`"
	p, isPipeline := pipelineOf(s.Kind)
	switch {
	case isPipeline && len(p.mustName(c)) > 0:
		return "this run may come from a pull or merge request, so it matches only a rule that names " +
			strings.Join(p.mustName(c), " and ")
	case c.text("_claim_names.groups") != "" || c.text("hasgroups") == "true": // Entra ID's group overage
		return "the provider left out your groups, because there are too many: ask an administrator to send only " +
			"the groups that are assigned to the application"
	case c.text("email") != "" && c.verifiedEmail() == "":
		return "the provider does not state that your email address is verified, so no rule for it applies: " + ask
	}
	return ask
}
