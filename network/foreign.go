package network

import (
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// Other programs have tables of their own, and a packet must pass all of them: Docker's drops what it does not know,
// firewalld's refuses it, and accepting it in our table changes nothing. So theirs get one rule in front that lets pass
// what our chains marked.

const passComment = "drover: pods"

// letPass puts the rule where it is missing, in some tables or, with nil, in all. It names the chains that got it.
func (k *kernel) letPass(tables []string) (chains []string, err error) {
	places, err := k.conn.Chains()
	if err != nil {
		return nil, err
	}
	rules := map[nft.Table][]nft.Written{}
	var changes []nft.Change
	for _, p := range places {
		t, c := p.Table, p.Chain
		if !inTheWay(p) || tables != nil && !slices.Contains(tables, t.Name) {
			continue
		}
		if _, ok := rules[t]; !ok {
			if rules[t], err = k.conn.Rules(t); err != nil {
				return nil, err
			}
		}
		ours := func(r nft.Written) bool { return r.Chain == c.Name && r.Comment == passComment }
		refuses := func(r nft.Written) bool { return r.Refuses }
		if (c.Drops || slices.ContainsFunc(rules[t], refuses)) && !slices.ContainsFunc(rules[t], ours) {
			changes = append(changes, t.InsertRule(c.Name, passComment, nft.Join(nft.Marked(passMark), nft.Accept)))
			chains = append(chains, fmt.Sprintf("%s of table %s", c.Name, t.Name))
		}
	}
	return chains, k.conn.Commit(changes...)
}

// inTheWay reports whether packets of pods meet a chain of another program.
func inTheWay(p nft.Place) bool {
	return p.Table != table && p.Chain.Kind == "filter" &&
		(p.Table.Family == unix.NFPROTO_IPV4 || p.Table.Family == unix.NFPROTO_INET) &&
		(p.Chain.Hook == unix.NF_INET_FORWARD || p.Chain.Hook == unix.NF_INET_LOCAL_IN)
}

// guard repairs what other programs do to the pod network's rules, and tells whose work it was.
func (n *Network) guard(others iter.Seq[nft.Foreign]) {
	check := func(by nft.Foreign) {
		if err := n.repair(by); err != nil {
			n.cfg.Log.Error("the pod network's rules are not as they should be", "changed by", by, "error", err)
		}
	}
	check(nft.Foreign{}) // what happened before
	if old, err := os.ReadFile("/proc/net/ip_tables_names"); err == nil && strings.Contains(string(old), "filter") {
		n.cfg.Log.Warn("this machine has rules of iptables-legacy, which nobody can look after; should they drop what "+
			"is forwarded, put a rule for pods in front",
			"rule", "iptables-legacy -I FORWARD -m mark --mark 0x1000/0x1000 -j ACCEPT")
	}
	for by := range others {
		check(by)
	}
}

func (n *Network) repair(by nft.Foreign) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	err := n.restoreRules(by)
	if err == nil && by.Program != "" {
		n.foreign++
	}
	return err
}

// restoreRules undoes a transaction of another program, or any number of unknown ones. n.mu is held.
func (n *Network) restoreRules(by nft.Foreign) error {
	if by.Program == "" || slices.Contains(by.Tables, table.Name) {
		n.kernel.have = nil
		if err := n.settle(); err != nil {
			return err
		}
		if by.Program != "" {
			n.cfg.Event("Network Repaired", fmt.Sprintf("%s changed the rules of the pod network. They are back.", by))
		}
	}
	chains, err := n.kernel.letPass(by.Tables)
	if err != nil {
		return fmt.Errorf("let packets of pods pass other programs' rules: %w", err)
	}
	for _, c := range chains {
		if by.Program == "" {
			n.cfg.Log.Info("a rule in front lets packets of pods pass another program's rules", "chain", c)
			continue
		}
		n.cfg.Event("Network Repaired", fmt.Sprintf("%s made rules that may refuse packets of pods, in chain %s. "+
			"A rule in front lets them pass.", by, c))
	}
	return nil
}
