package network

import (
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// dockerUserChain is where Docker tells administrators to restrict published ports. All of its rules are explicit.
const dockerUserChain = "DOCKER-USER"

// firewalldZoneChains starts the names of the chains in which firewalld applies its zones. Since version 2, they repeat
// the default policy for each pair of interfaces.
const firewalldZoneChains = "filter_FORWARD_"

// passRule is a pass rule at a position in another program's table.
type passRule struct {
	comment string
	chain   string
	after   *nft.Written // the other program's rule that precedes it; nil at the start of the chain
}

// plannedRule is one of the rules at the position of a passRule.
type plannedRule struct {
	passRule
	match   nft.Match
	dialect nft.Dialect
}

func (p plannedRule) body() nft.Rule {
	if p.comment == jumpComment {
		return nft.Join(p.match.Rule(p.dialect), nft.Do(nft.ActionJump, dockerUserChain))
	}
	return nft.Join(p.match.Rule(p.dialect), nft.Accept)
}

// passPlan holds the changes to one table.
type passPlan struct {
	insert []plannedRule
	remove []nft.Written
	opened []string // the base chains that get their first pass rule
}

// planPassRules returns the changes that give a table the pass rules that it needs, and no others.
//
// An input chain starts with the rules for the tunnels and DNS. A forward chain starts with those for internal traffic,
// and has the others between its explicit rules and its default policy. Explicit rules therefore apply to published
// ports and to the connections that tasks open to other networks. An output chain has a rule only at that last
// position, for the node's own packets to pods.
//
// Only a running Docker calls dockerUserChain. Without it, rules after those for internal traffic do so.
func planPassRules(t nft.Table, bases []nft.Chain, rules []nft.Written, traffic passTraffic) (plan passPlan) {
	chains, existing := splitRules(rules)
	refuses := slices.ContainsFunc(rules, func(w nft.Written) bool { return w.Refuses })

	var wanted []plannedRule
	for _, base := range bases {
		if !base.Drops && !refuses {
			continue
		}

		needed := chains.passRulesFor(base, existing)
		if len(needed) > 0 && firstIn(existing, needed[len(needed)-1].chain) < 0 {
			plan.opened = append(plan.opened, base.Name)
		}
		for _, p := range needed {
			for _, match := range traffic.matchesOf(p, base) {
				rule := plannedRule{p, match, dialectOf(t, base)}
				if !slices.Contains(wanted, rule) { // several base chains may continue in the same chain
					wanted = append(wanted, rule)
				}
			}
		}
	}

	if inPlace(existing, wanted) {
		return plan
	}

	// All rules are replaced, because the order of insertion decides among those at the start of a chain.
	for _, e := range existing {
		plan.remove = append(plan.remove, e.written)
	}
	plan.insert = wanted
	return plan
}

// passRulesFor returns the rules that a base chain needs. The last one is the first that a packet meets.
func (f foreignChains) passRulesFor(base nft.Chain, existing []existingRule) (needed []passRule) {
	if base.Hook == unix.NF_INET_LOCAL_IN {
		if first := firstIn(existing, base.Name); first >= 0 { // an administrator may have inserted rules ahead of it
			return []passRule{existing[first].passRule}
		}
		return []passRule{{comment: passComment, chain: base.Name}}
	}

	if p, refuses := f.beforeDefaultPolicy(base.Name, base.Drops); refuses {
		needed = append(needed, p)
	}
	if base.Hook == unix.NF_INET_LOCAL_OUT {
		return needed
	}

	if base.Name == iptablesForward.Name && f.ignoresDockerUser() {
		needed = append(needed, passRule{comment: jumpComment, chain: base.Name})
	}
	return append(needed, passRule{comment: internalComment, chain: base.Name})
}

// firstIn returns the index of the first pass rule of a chain, or -1.
func firstIn(existing []existingRule, chain string) int {
	return slices.IndexFunc(existing, func(e existingRule) bool { return e.chain == chain })
}

// inPlace reports whether a table has exactly the wanted rules, which are distinct.
func inPlace(existing []existingRule, wanted []plannedRule) bool {
	missing := func(p plannedRule) bool {
		return !slices.ContainsFunc(existing, func(e existingRule) bool {
			return e.passRule == p.passRule && e.written.Is(p.body())
		})
	}
	return len(existing) == len(wanted) && !slices.ContainsFunc(wanted, missing)
}

// ignoresDockerUser reports whether dockerUserChain may refuse packets, but no rule calls it.
func (f foreignChains) ignoresDockerUser() bool {
	for _, rules := range f {
		if slices.ContainsFunc(rules, func(w *nft.Written) bool { return w.Target == dockerUserChain }) {
			return false
		}
	}
	return slices.ContainsFunc(f[dockerUserChain], f.mayRefuse)
}

// blocksPods reports whether a table that has no pass rules refuses forwarded packets by default, and has no rule for
// the addresses or the links of pods.
func blocksPods(bases []nft.Chain, rules []nft.Written, pods netip.Prefix) bool {
	chains, _ := splitRules(rules)
	refusesByDefault := slices.ContainsFunc(bases, func(base nft.Chain) bool {
		_, found := chains.beforeDefaultPolicy(base.Name, base.Drops)
		return found && base.Hook == unix.NF_INET_FORWARD
	})

	return refusesByDefault && !slices.ContainsFunc(rules, func(w nft.Written) bool {
		return !w.Refuses && (w.From.Overlaps(pods) || strings.HasPrefix(w.InBy, "dr"))
	})
}

// existingRule is a pass rule that a table has.
type existingRule struct {
	passRule
	written nft.Written
}

// foreignChains holds the rules of another program's table by chain, without the pass rules. The kernel guarantees that
// their jumps form no loop.
type foreignChains map[string][]*nft.Written

func splitRules(rules []nft.Written) (chains foreignChains, existing []existingRule) {
	chains = foreignChains{}
	for i, w := range rules {
		if isPassRule(w) {
			existing = append(existing, existingRule{passRule{w.Comment, w.Chain, lastRule(chains[w.Chain])}, w})
		} else {
			chains[w.Chain] = append(chains[w.Chain], &rules[i])
		}
	}
	return chains, existing
}

func lastRule(rules []*nft.Written) *nft.Written {
	if len(rules) == 0 {
		return nil
	}
	return rules[len(rules)-1]
}

// beforeDefaultPolicy returns the position between the explicit rules of a chain and its default policy, and whether
// that policy refuses packets. dropsAtEnd is set if the packets that reach the end of the chain are dropped.
func (f foreignChains) beforeDefaultPolicy(chain string, dropsAtEnd bool) (p passRule, refuses bool) {
	rules := f.reachable(chain)
	if end := lastRule(rules); end != nil && f.endsChain(end) {
		switch {
		case end.Action == nft.ActionAccept:
			return passRule{}, false
		case end.Action == nft.ActionReturn:
			rules = rules[:len(rules)-1]
		case end.Target != "" && !f.isDefaultPolicy(end): // the chain continues in another one
			return f.beforeDefaultPolicy(end.Target, dropsAtEnd)
		}
	}

	refuses = dropsAtEnd
	for len(rules) > 0 && f.isDefaultPolicy(lastRule(rules)) {
		refuses = refuses || f.mayRefuse(lastRule(rules))
		rules = rules[:len(rules)-1]
	}
	return passRule{passComment, chain, lastRule(rules)}, refuses
}

// reachable returns the rules of a chain up to the first one that no packet gets past.
func (f foreignChains) reachable(chain string) []*nft.Written {
	rules := f[chain]
	if i := slices.IndexFunc(rules, f.endsChain); i >= 0 {
		return rules[:i+1]
	}
	return rules
}

// endsChain reports whether no packet continues to the rule after w.
func (f foreignChains) endsChain(w *nft.Written) bool {
	if w.Scope != nft.ScopeAll || w.Target == dockerUserChain {
		return false
	}
	if w.Action == nft.ActionJump {
		return f.neverReturns(w.Target)
	}
	return w.Action != nft.ActionNone && w.Action != nft.ActionOther
}

// neverReturns reports whether a chain decides about every packet. One that returns some packets and drops the others
// is an allowlist or a rate limit, and not a default policy.
func (f foreignChains) neverReturns(chain string) bool {
	for _, w := range f[chain] {
		if w.Action == nft.ActionReturn || (w.Action == nft.ActionGoto && !f.neverReturns(w.Target)) {
			return false
		}
		if f.endsChain(w) {
			return true
		}
	}
	return false
}

// isDefaultPolicy reports whether a rule at the end of a chain is a part of its default policy. Such a rule only logs,
// or refuses packets regardless of their addresses, ports and interfaces, or calls a chain of such rules, as ufw does.
func (f foreignChains) isDefaultPolicy(w *nft.Written) bool {
	switch w.Action {
	case nft.ActionNone:
		return true
	case nft.ActionRefuse:
		return w.Scope != nft.ScopeSpecific
	case nft.ActionJump, nft.ActionGoto:
		if w.Scope == nft.ScopeAll && strings.HasPrefix(w.Target, firewalldZoneChains) {
			return true
		}

		hasExplicit := slices.ContainsFunc(f[w.Target], func(w *nft.Written) bool { return !f.isDefaultPolicy(w) })
		return w.Scope != nft.ScopeSpecific && w.Target != dockerUserChain && !hasExplicit
	}
	return false
}

func (f foreignChains) mayRefuse(w *nft.Written) bool {
	return w.Refuses || slices.ContainsFunc(f[w.Target], f.mayRefuse)
}
