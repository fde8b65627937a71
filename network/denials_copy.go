package network

import (
	"cmp"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// Chains whose rules alone do not tell what the administrator has asked for.
const (
	ufwUserChain   = "ufw-user-input"           // holds only the rules of `ufw allow` and `ufw deny`
	ufwPolicyChain = "ufw-skip-to-policy-input" // applies the default policy to some ports without logging them
)

// firewalldBanZones are the zones to which a source is added in order to ban it.
var firewalldBanZones = []string{"filter_IN_drop", "filter_IN_block"}

// denialCopier copies the input chains of one table into the denial table of its family. It keeps a rule that drops or
// rejects only if that is explicit: the rule names an address or a port, or one that leads to it does. The others are
// the default policy. Where it cannot copy a test, it errs toward accepting.
type denialCopier struct {
	table   nft.Table
	prefix  string // of the names of the copies
	source  foreignChains
	growing map[string]bool // the sets to which rules add elements
	metered map[string]bool // those whose elements have a limit
	readSet func(name string) (nft.SetCopy, error)
	names   map[copied]string

	chains, rules    []nft.Change
	sets             []namedSet
	anonymous        int  // how many such sets the rules have
	denies           bool // a copy drops packets
	copiedGrowingSet bool
	err              error
}

// namedSet is the copy of a named set.
type namedSet struct {
	nft.SetCopy
	table nft.Table
	name  string
}

// copied identifies a copy. A chain may have two, if it serves both an explicit rule and the default policy.
type copied struct {
	chain, set string
	by         cause
}

// cause is what is known about the rules that have led a packet to a verdict.
type cause struct {
	explicit bool // they make a refusal explicit
	address  bool // the last one names an address
}

func newDenialCopier(
	into nft.Table, prefix string, rules []nft.Written, readSet func(string) (nft.SetCopy, error),
) *denialCopier {
	c := &denialCopier{table: into, prefix: prefix, readSet: readSet, names: map[copied]string{},
		growing: map[string]bool{}, metered: map[string]bool{}}
	c.source, _ = splitRules(rules)
	for _, w := range rules {
		c.growing[w.AddsTo] = true
		c.metered[w.AddsTo] = c.metered[w.AddsTo] || w.Meters
	}
	return c
}

// name returns the name of a copy, and whether that has yet to be made.
func (c *denialCopier) name(k copied) (name string, isNew bool) {
	if name, found := c.names[k]; found {
		return name, false
	}

	// nft would not load every name from a saved ruleset.
	c.names[k] = fmt.Sprintf("%.64s-%s-%d", cmp.Or(k.chain, "set"), c.prefix, len(c.names))
	if k.chain != "" && !isPlainName(k.chain) {
		c.names[k] = fmt.Sprintf("chain-%s-%d", c.prefix, len(c.names)-1)
	}
	return c.names[k], true
}

// isPlainName reports whether a name is a letter followed by letters, digits, '-' and '_'.
func isPlainName(name string) bool {
	for i, r := range name {
		isLetter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		mayFollow := ('0' <= r && r <= '9') || r == '-' || r == '_'
		if !isLetter && (i == 0 || !mayFollow) {
			return false
		}
	}
	return true
}

// copyInput copies a base chain, after the rules that select the packets for it.
func (c *denialCopier) copyInput(chain string, first []nft.Rule) {
	name, _ := c.name(copied{chain: chain})
	c.chains = append(c.chains, c.table.AddChain(nft.Chain{Name: name, Kind: "filter",
		Hook: unix.NF_INET_PRE_ROUTING, Priority: denialPriority}))
	for _, r := range first {
		c.rules = append(c.rules, c.table.AddRule(name, r))
	}
	c.copyRules(chain, name, false)
}

func (c *denialCopier) copyChain(chain string, explicit bool) string {
	name, isNew := c.name(copied{chain: chain, by: cause{explicit: explicit}})
	if isNew {
		c.chains = append(c.chains, c.table.AddChain(nft.Chain{Name: name}))
		c.copyRules(chain, name, explicit)
	}
	return name
}

func (c *denialCopier) copyRules(from, to string, explicit bool) {
	for _, w := range c.source[from] {
		condition, ok := w.Condition(c.metered)
		if !ok {
			continue
		}

		subject := w.Subject()
		by := cause{explicit: explicit || subject.Port, address: subject.Address}
		if condition.Wider || w.Queues {
			// Without this rule, a later denial would close the port to the clients that it lets in.
			if w.Action == nft.ActionReturn || w.Action == nft.ActionGoto || c.ruleMayAccept(w) {
				c.addRule(to, condition, w.VerdictMap, nil, nft.Accept)
			}
			continue
		}

		// A default policy must not record the clients of a published port, or another rule would ban them.
		remembers := w.Remembers && w.Action != nft.ActionRefuse
		if action, target := c.verdict(w.Action, w.Target, by); action != nft.ActionNone {
			c.addRule(to, condition, "", nil, nft.Do(action, target))
		} else if w.VerdictMap != "" || remembers {
			c.addRule(to, condition, w.VerdictMap, &by, nil)
		}
	}
}

// addRule adds a rule along with its sets. by is the cause of the verdicts in verdictMap, or nil to omit that map.
func (c *denialCopier) addRule(chain string, tests nft.Condition, verdictMap string, by *cause, verdict nft.Rule) {
	var changes []nft.Change
	rule := tests.Rule(func(set string) string {
		k := copied{set: set}
		if set == verdictMap {
			if by == nil {
				return ""
			}
			k.by = *by
		}

		name, anonymous := c.copySet(k)
		changes = append(changes, anonymous...)
		return name
	})

	changes = append(changes, c.table.AddRule(chain, nft.Join(rule, verdict)))
	c.rules = append(c.rules, nft.Together(changes...))
}

// verdict returns what the copy of a rule, or of an element of a verdict map, does.
func (c *denialCopier) verdict(action nft.Action, target string, by cause) (nft.Action, string) {
	switch action {
	case nft.ActionAccept, nft.ActionReturn:
		return action, ""
	case nft.ActionJump, nft.ActionGoto:
		// A chain that accepts some packets from an address is a zone, whose last rule is a default policy.
		bans := by.address && (!c.mayAccept(target) || slices.Contains(firewalldBanZones, target))
		explicit := by.explicit || bans || target == ufwUserChain
		return action, c.copyChain(target, explicit && target != ufwPolicyChain)
	case nft.ActionRefuse:
		if by.explicit || by.address {
			c.denies = true
			return nft.ActionGoto, refuseChain
		}
	}
	return nft.ActionNone, ""
}

func (c *denialCopier) mayAccept(chain string) bool {
	return slices.ContainsFunc(c.source[chain], c.ruleMayAccept)
}

func (c *denialCopier) ruleMayAccept(w *nft.Written) bool {
	return w.Action == nft.ActionAccept || w.Queues || w.VerdictMap != "" || (w.Target != "" && c.mayAccept(w.Target))
}

// copySet returns the name of a set's copy. If the set is anonymous, it also returns the changes that create it.
func (c *denialCopier) copySet(k copied) (name string, anonymous []nft.Change) {
	if name, found := c.names[k]; found {
		return name, nil
	}

	s, err := c.readSet(k.set)
	if err != nil {
		c.err = fmt.Errorf("read set %s: %w", k.set, err)
	}
	for i := range s.Members {
		m := &s.Members[i]
		m.Action, m.Target = c.verdict(m.Action, m.Target, k.by)
	}

	if s.Anonymous {
		c.anonymous++
		name = fmt.Sprintf("__set-%s-%d", c.prefix, c.anonymous)
		return name, c.table.AddCopy(name, s)
	}

	name, _ = c.name(k)
	c.sets = append(c.sets, namedSet{s, c.table, name})
	c.copiedGrowingSet = c.copiedGrowingSet || c.growing[k.set]
	return name, nil
}
