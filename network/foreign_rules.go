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

// passComment identifies the rule that Drover inserts into the chains of other programs. Agents of all versions find
// the rule by this text, so it must not change.
//
// A packet must pass every table. Docker's table drops unknown traffic and firewalld's rejects it, even if Drover's
// table accepts it. Their chains therefore get a first rule that accepts the packets that Drover has marked.

const passComment = "drover: pods"

// insertPassRules inserts the pass rule into the chains that need it, in the given tables or in all if tables is nil.
// It returns the chains that it changed.
func (r *ruleset) insertPassRules(tables []string) (chains []string, err error) {
	allChains, err := r.conn.Chains()
	if err != nil {
		return nil, err
	}
	rules := map[nft.Table][]nft.Written{}
	var changes []nft.Change
	for _, p := range allChains {
		t, c := p.Table, p.Chain
		if !filtersPodTraffic(p) || tables != nil && !slices.Contains(tables, t.Name) {
			continue
		}
		if _, ok := rules[t]; !ok {
			if rules[t], err = r.conn.Rules(t); err != nil {
				return nil, err
			}
		}
		isPassRule := func(w nft.Written) bool { return w.Chain == c.Name && w.Comment == passComment }
		rejects := func(w nft.Written) bool { return w.Refuses }
		if (c.Drops || slices.ContainsFunc(rules[t], rejects)) && !slices.ContainsFunc(rules[t], isPassRule) {
			changes = append(changes, t.InsertRule(c.Name, passComment, nft.Join(nft.Marked(passMark), nft.Accept)))
			chains = append(chains, fmt.Sprintf("%s of table %s", c.Name, t.Name))
		}
	}
	return chains, r.conn.Commit(changes...)
}

// filtersPodTraffic reports whether a chain belongs to another program and sees pod traffic.
func filtersPodTraffic(p nft.Place) bool {
	return p.Table != table && p.Chain.Kind == "filter" &&
		(p.Table.Family == unix.NFPROTO_IPV4 || p.Table.Family == unix.NFPROTO_INET) &&
		(p.Chain.Hook == unix.NF_INET_FORWARD || p.Chain.Hook == unix.NF_INET_LOCAL_IN)
}

// watchRules repairs the rules after each transaction of another program, and reports which program it was.
func (n *Network) watchRules(commits iter.Seq[nft.Foreign]) {
	check := func(commit nft.Foreign) {
		if err := n.handleForeignCommit(commit); err != nil {
			// The next inspection retries, and reports a failure as PodNetworkFailing.
			n.cfg.Log.Error("cannot restore the pod network's nftables rules", "changed by", commit, "error", err)
		}
	}
	check(nft.Foreign{}) // covers changes made before the watch started
	if legacyTables, err := os.ReadFile("/proc/net/ip_tables_names"); err == nil &&
		strings.Contains(string(legacyTables), "filter") {
		n.cfg.Log.Warn("this machine has iptables-legacy rules, which Drover cannot manage; if they drop forwarded "+
			"packets, insert a rule that accepts pod traffic",
			"rule", "iptables-legacy -I FORWARD -m mark --mark 0x1000/0x1000 -j ACCEPT")
	}
	for commit := range commits {
		check(commit)
	}
}

func (n *Network) handleForeignCommit(commit nft.Foreign) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	err := n.restoreRules(commit)
	if err == nil && commit.Program != "" {
		n.foreignCommits++
	}
	return err
}

// restoreRules undoes the effects of one transaction of another program, or of any number of transactions if the
// program is unknown. n.mu must be held.
func (n *Network) restoreRules(commit nft.Foreign) error {
	if commit.Program == "" || slices.Contains(commit.Tables, table.Name) {
		n.ruleset.current = nil
		if err := n.sync(); err != nil {
			return err
		}
		if commit.Program != "" {
			n.cfg.Event("Network Repaired",
				fmt.Sprintf("%s changed the nftables rules of the pod network. They have been restored.", commit))
		}
	}
	chains, err := n.ruleset.insertPassRules(commit.Tables)
	if err != nil {
		return fmt.Errorf("allow pod traffic in other programs' nftables chains: %w", err)
	}
	for _, c := range chains {
		if commit.Program == "" {
			n.cfg.Log.Info("inserted a rule that allows pod traffic into another program's chain", "chain", c)
			continue
		}
		n.cfg.Event("Network Repaired",
			fmt.Sprintf("%s added rules to chain %s that may block pod traffic. Drover inserted a rule that allows it.",
				commit, c))
	}
	return nil
}
