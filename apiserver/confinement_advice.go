package apiserver

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/auth/sso/ruleflags"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// maxShownUses limits the privileges that one error lists.
const maxShownUses = 5

func describeUses(subject string, uses []string) string {
	if more := len(uses) - maxShownUses; more > 0 {
		uses = append(uses[:maxShownUses], fmt.Sprintf("%d more", more))
	}
	return subject + " uses " + strings.Join(uses, ", and ")
}

// needsHostAccess returns the error for a caller who lacks host access in a namespace.
func (c *call) needsHostAccess(namespace, reason string) *api.Error {
	next := c.hostAccessAdvice(c.s.b.State.Snapshot(), namespace)
	return api.NewError(api.CodeForbidden, next, "permission denied without %s: %s", api.CapHostAccess, reason)
}

// hostAccessAdvice says how the caller gets host access in a namespace.
func (c *call) hostAccessAdvice(snap *state.Snapshot, namespace string) string {
	const byRule = "an administrator can add the capability " + string(api.CapHostAccess) + " to "

	var command string
	switch policy, t := c.hostAccessPolicy(snap, namespace), c.grant.token; {
	case c.grant.workload != nil:
		return byRule + "a policy that is attached to " + c.grant.workload.Name()
	case c.caller.source != nil:
		command = sourceGrantCommand(snap, c.caller.source.Namespace, c.caller.source.Name, policy)
	case t == nil:
		return "the request has no token: run `drover login`, or " + byRule + "the policy " + state.PolicyAnonymous
	default:
		command = tokenGrantCommand(snap, t, policy)
	}
	return "you are authenticated as " + c.grant.name() + "; an administrator can grant " +
		string(api.CapHostAccess) + ", and so root on the nodes, with " + command
}

// hostAccessPolicy returns the name under which the caller should get auth.PolicyHostAccess. It is limited to the
// namespace if the caller is, or if a stored policy has taken the plain name.
func (c *call) hostAccessPolicy(snap *state.Snapshot, namespace string) string {
	limited := !c.grant.Everywhere(c.rt.Capability) && !c.grant.Everywhere(api.CapSubmitJob)
	taken := snap.ACLPolicy(auth.PolicyHostAccess) != nil
	if (limited || taken) && snap.Namespace(namespace) != nil {
		return api.ScopedPolicy(auth.PolicyHostAccess, namespace)
	}
	return auth.PolicyHostAccess
}

func sourceGrantCommand(snap *state.Snapshot, namespace, stack, policy string) string {
	if src := snap.StackSource(namespace, stack); src != nil {
		policy = src.Settings.Policy + "," + policy
	}
	return "`" + wording.Command("stack follow --policy "+wording.ShellQuote(policy), namespace, stack) + "`"
}

// tokenGrantCommand returns the command that gives a policy to the holder of a token.
func tokenGrantCommand(snap *state.Snapshot, t *state.ACLToken, policy string) string {
	flag := " --policy " + wording.ShellQuote(policy)

	// A token from single sign-on is replaced at the next login, so the policy must come from a rule.
	if rule := loginRule(snap, t.SSO); rule != nil {
		return "`drover sso allow " + wording.ShellQuote(t.SSO.Issuer) + " " + ruleflags.Format(*rule) + flag +
			"`, which applies from the next login"
	}

	accessor := t.AccessorID
	if t.Owner != nil && t.Owner.AccessorID != "" { // a session has the policies of its owner
		accessor = t.Owner.AccessorID
	}
	return "`drover acl token update " + wording.ShellQuote(accessor) + flag + "`"
}

// loginRule returns a rule that a login has met, or nil. It is nil for a token that another token has created.
func loginRule(snap *state.Snapshot, login *state.SSOLogin) *state.SSORule {
	if login == nil || login.Parent != "" || snap.SSOIssuer(login.Issuer) == nil {
		return nil
	}

	for _, rule := range snap.SSOIssuer(login.Issuer).Rules {
		if slices.Contains(login.Rules, rule.Conditions()) {
			return &rule
		}
	}
	return nil
}

// checkNotHeld returns an error if anything has a stored policy whose deletion would give it the built-in one.
func checkNotHeld(snap *state.Snapshot, policy string) error {
	var holders []string
	add := func(holder string, policies []string) {
		if slices.Contains(policies, policy) {
			holders = append(holders, holder)
		}
	}

	for t := range snap.ACLTokens() {
		if !t.Expired(snap.LatestTime()) {
			add("token "+t.AccessorID, t.Policies)
		}
	}
	for r := range snap.ACLRoles() {
		add("role "+r.Name, r.Policies)
	}
	for i := range snap.Invitations() {
		if i.Uses != 0 && i.Until() > snap.LatestTime() {
			add("invitation "+i.ID, i.Policies)
		}
	}
	for i := range snap.SSOIssuers() {
		for _, rule := range i.Rules {
			add("a rule of issuer "+i.Name, rule.Policies)
		}
	}
	for src := range snap.StackSources(api.AllNamespaces) {
		add("the Git source of stack "+src.Name, strings.Split(src.Settings.Policy, ","))
	}

	if len(holders) == 0 {
		return nil
	}
	return api.NewError(api.CodeConflict, "remove the policy from it first",
		"%s would get the built-in policy %s instead", holders[0], policy)
}
