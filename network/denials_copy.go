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

// denialCopier copies the input chains of one table into denialTable. It keeps a rule that drops or rejects only if
// that is explicit: the rule names an address or a port, or one that leads to it does. The others are the default
// policy.
type denialCopier struct {
	prefix  string // of the names of the copies
	source  foreignChains
	growing map[string]bool // the sets to which rules add elements
	readSet func(name string) (nft.SetCopy, error)
	names   map[copied]string

	chains, sets, rules []nft.Change // must be applied in this order
	denies              bool         // a copy drops packets
	copiedGrowingSet    bool
	err                 error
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

func newDenialCopier(prefix string, rules []nft.Written, readSet func(string) (nft.SetCopy, error)) *denialCopier {
	c := &denialCopier{prefix: prefix, readSet: readSet, names: map[copied]string{}, growing: map[string]bool{}}
	c.source, _ = splitRules(rules)
	for _, w := range rules {
		c.growing[w.AddsTo] = true
	}
	return c
}

// name returns the name of a copy, and whether that has yet to be made.
func (c *denialCopier) name(k copied) (name string, isNew bool) {
	if name, found := c.names[k]; found {
		return name, false
	}

	// Sets without a name have a generated one, which nft would not load from a saved ruleset.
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
	c.chains = append(c.chains, denialTable.AddChain(nft.Chain{Name: name, Kind: "filter",
		Hook: unix.NF_INET_PRE_ROUTING, Priority: denialPriority}))
	for _, r := range first {
		c.rules = append(c.rules, denialTable.AddRule(name, r))
	}
	c.copyRules(chain, name, false)
}

func (c *denialCopier) copyChain(chain string, explicit bool) string {
	name, isNew := c.name(copied{chain: chain, by: cause{explicit: explicit}})
	if isNew {
		c.chains = append(c.chains, denialTable.AddChain(nft.Chain{Name: name}))
		c.copyRules(chain, name, explicit)
	}
	return name
}

func (c *denialCopier) copyRules(from, to string, explicit bool) {
	for _, w := range c.source[from] {
		if _, portable := w.Condition(func(set string) string { return set }); !portable {
			continue
		}

		subject := w.Subject()
		by := cause{explicit: explicit || subject.Port, address: subject.Address}
		action, target := c.verdict(w.Action, w.Target, by)
		if action == nft.ActionNone && w.VerdictMap == "" && !w.Remembers {
			continue
		}

		rule, _ := w.Condition(func(set string) string {
			if set == w.VerdictMap {
				return c.copySet(set, by)
			}
			return c.copySet(set, cause{})
		})
		if action != nft.ActionNone {
			rule = nft.Join(rule, nft.Do(action, target))
		}
		c.rules = append(c.rules, denialTable.AddRule(to, rule))
	}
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
			return action, ""
		}
	}
	return nft.ActionNone, ""
}

func (c *denialCopier) mayAccept(chain string) bool {
	return slices.ContainsFunc(c.source[chain], func(w *nft.Written) bool {
		return w.Action == nft.ActionAccept || w.VerdictMap != "" || (w.Target != "" && c.mayAccept(w.Target))
	})
}

func (c *denialCopier) copySet(set string, by cause) string {
	name, isNew := c.name(copied{set: set, by: by})
	if !isNew {
		return name
	}

	s, err := c.readSet(set)
	if err != nil {
		c.err = fmt.Errorf("read set %s: %w", set, err)
	}
	for i := range s.Members {
		m := &s.Members[i]
		m.Action, m.Target = c.verdict(m.Action, m.Target, by)
	}

	c.sets = append(c.sets, denialTable.AddCopy(name, s)...)
	c.copiedGrowingSet = c.copiedGrowingSet || c.growing[set]
	return name
}
