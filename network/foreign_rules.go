package network

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// A packet must pass every table. Docker's table drops unknown traffic and firewalld's rejects it, even if Drover's
// table accepts it. Their chains therefore get rules that accept Drover's packets. See passTraffic and planPassRules.

// Agents of all versions find those rules by their comments, which must not change.
const (
	passComment     = "drover: pods"     // accepts what a default policy must not drop
	internalComment = "drover: internal" // accepts passTraffic.internal
	jumpComment     = "drover: user"     // sends passTraffic.forward to dockerUserChain
)

func isPassRule(w nft.Written) bool {
	return w.Comment == passComment || w.Comment == internalComment || w.Comment == jumpComment
}

// dialectOf returns the form that rules must have in the table of a base chain.
func dialectOf(t nft.Table, base nft.Chain) nft.Dialect {
	ofIptables := slices.Contains([]string{"filter", "mangle", "raw", "security"}, t.Name) &&
		slices.Contains([]string{"INPUT", "FORWARD", "OUTPUT"}, base.Name)

	switch {
	case t.Family == unix.NFPROTO_INET:
		return nft.DialectInet
	case ofIptables:
		return nft.DialectIptables
	}
	return nft.DialectIP
}

// iptablesForward is the forward chain of iptables, which creates it only when it first gets a rule or a policy.
var iptablesForward = nft.Chain{Name: "FORWARD", Kind: "filter", Hook: unix.NF_INET_FORWARD}

// baseChains returns the chains of other programs that see pod traffic, by table. It includes iptablesForward if that
// is missing from the table that has dockerUserChain.
func baseChains(all []nft.Place) map[nft.Table][]nft.Chain {
	bases := map[nft.Table][]nft.Chain{}
	for _, p := range all {
		if filtersPodTraffic(p) {
			bases[p.Table] = append(bases[p.Table], p.Chain)
		}
	}

	filter := nft.Table{Family: unix.NFPROTO_IPV4, Name: "filter"}
	has := func(chain string) bool {
		return slices.ContainsFunc(all, func(p nft.Place) bool { return p.Table == filter && p.Chain.Name == chain })
	}
	if has(dockerUserChain) && !has(iptablesForward.Name) {
		bases[filter] = append(bases[filter], iptablesForward)
	}
	return bases
}

// insertPassRules puts the pass rules in their places, in the given tables or in all if tables is nil. It returns the
// chains that had none before.
func (r *ruleset) insertPassRules(tables []string) (chains []string, err error) {
	err = retryIfOvertaken(r.conn, func() error {
		opened, err := r.tryPassRules(tables)
		chains = append(chains, opened...)
		return err
	})
	r.passFailed = err != nil || (r.passFailed && tables != nil)
	return chains, err
}

// prepareFirewall makes the rules of other programs ready for a desired state, before that is applied. Inspections
// report and retry a failure, which must not keep pods from starting. n.mu must be held.
func (n *Network) prepareFirewall(desired *desiredState) {
	r := n.ruleset
	if err := r.writeDenials(desired.denialElements(n.table)); err != nil {
		r.denials.err = err
	}

	regions := desired.regions
	regions.failover = regions.failover || r.regions.failover // see ruleset.apply
	traffic := n.cfg.passTraffic(regions, desired.relays())
	if traffic.equal(r.traffic) {
		return
	}

	r.traffic = traffic
	if r.marks {
		r.current = nil
	}
	chains, _ := r.insertPassRules(nil) // sets passFailed
	n.reportOpened(chains, nft.Foreign{})
}

func (r *ruleset) tryPassRules(tables []string) (chains []string, err error) {
	allChains, err := r.conn.Chains()
	if err != nil {
		return nil, err
	}
	owned, err := r.conn.OwnedTables()
	if err != nil {
		return nil, err
	}

	bases := baseChains(allChains)
	maps.DeleteFunc(r.blockedBy, func(t nft.Table, _ bool) bool {
		return bases[t] == nil || !slices.Contains(owned, t)
	})

	var errs []error
	for t := range bases {
		if tables != nil && !slices.Contains(tables, t.Name) {
			continue
		}
		added, err := r.updatePassRules(t, bases[t], slices.Contains(owned, t))
		if err != nil {
			errs = append(errs, fmt.Errorf("table %s: %w", t.Name, err))
			continue
		}
		for _, c := range added {
			chains = append(chains, fmt.Sprintf("%s of table %s", c, t.Name))
		}
	}
	return chains, errors.Join(errs...)
}

// updatePassRules updates one table in one transaction, and returns the base chains that had no pass rule before.
func (r *ruleset) updatePassRules(t nft.Table, bases []nft.Chain, owned bool) (added []string, err error) {
	rules, err := r.conn.Rules(t)
	if err != nil {
		return nil, err
	}
	if owned { // the kernel would refuse any change
		r.blockedBy[t] = blocksPods(bases, rules, r.cfg.Range)
		return nil, nil
	}

	plan := planPassRules(t, bases, rules, r.traffic)
	var changes []nft.Change
	if slices.Contains(bases, iptablesForward) && slices.Contains(plan.opened, iptablesForward.Name) {
		changes = append(changes, t.AddChain(iptablesForward)) // keeps an existing chain and its policy
	}
	for _, w := range plan.remove {
		changes = append(changes, t.DeleteRule(w))
	}
	for _, p := range plan.insert {
		if p.after == nil {
			changes = append(changes, t.InsertRule(p.chain, p.comment, p.body()))
		} else {
			changes = append(changes, t.InsertRuleAfter(*p.after, p.comment, p.body()))
		}
	}
	return plan.opened, r.conn.Commit(changes...)
}

// ownedTableFault describes a table that blocks pods and that Drover cannot change. It returns "" if there is none.
func (r *ruleset) ownedTableFault() string {
	var names []string
	for t, blocks := range r.blockedBy {
		if blocks {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}

	return fmt.Sprintf("the firewall's nftables table %s blocks the traffic of allocations, and only its owner can "+
		"change it; `drover doctor` on this node prints the commands that allow the traffic", slices.Min(names))
}

// filtersPodTraffic reports whether a chain belongs to another program and sees pod traffic.
func filtersPodTraffic(p nft.Place) bool {
	hooks := []uint32{unix.NF_INET_LOCAL_IN, unix.NF_INET_FORWARD, unix.NF_INET_LOCAL_OUT}
	seesIPv4 := p.Table.Family == unix.NFPROTO_IPV4 || p.Table.Family == unix.NFPROTO_INET
	return p.Table != table && p.Chain.Kind == "filter" && seesIPv4 && slices.Contains(hooks, p.Chain.Hook)
}

// watchRules repairs the rules after each transaction of another program, and reports which program it was.
func (n *Network) watchRules(commits iter.Seq[nft.Foreign]) {
	check := func(commit nft.Foreign) {
		// After an error, the next inspection retries, and reports a lasting failure as PodNetworkFailing.
		switch err := n.handleForeignCommit(commit); {
		case errors.Is(err, errOvertaken):
			n.cfg.Log.Debug("postponed restoring the pod network's nftables rules", "changed by", commit, "error", err)
		case err != nil:
			n.cfg.Log.Error("cannot restore the pod network's nftables rules", "changed by", commit, "error", err)
		}
	}
	check(nft.Foreign{}) // covers changes made before the watch started
	if nft.HasLegacyRules() {
		n.cfg.Log.Warn("this machine has iptables-legacy rules, which Drover cannot change; if they drop forwarded " +
			"packets, `drover doctor` prints the rules that accept pod traffic")
	}
	for commit := range commits {
		check(commit)
	}
}

func (n *Network) handleForeignCommit(commit nft.Foreign) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if commit.Program == "" || slices.Contains(commit.Tables, denialTableName) {
		n.ruleset.denials.written = false
	}
	n.ruleset.denials.watched = true

	err := n.restoreRules(commit)
	if err == nil && commit.Program != "" {
		n.foreignCommits++
	}
	return err
}

// restoreRules undoes the effects of one transaction of another program, or of any number of transactions if the
// program is unknown. n.mu must be held.
func (n *Network) restoreRules(commit nft.Foreign) error {
	touchesTable := commit.Program == "" || slices.Contains(commit.Tables, table.Name)
	n.ruleset.denials.requestRead()
	if touchesTable {
		n.ruleset.current = nil
	}
	if n.ruleset.current == nil {
		if err := n.sync(); err != nil {
			return err
		}
	}
	if commit.Program != "" && touchesTable {
		n.cfg.Event("Network Repaired",
			fmt.Sprintf("%s changed the nftables rules of the pod network. They have been restored.", commit))
	}

	chains, err := n.ruleset.insertPassRules(commit.Tables)
	if err != nil {
		return fmt.Errorf("allow pod traffic in other programs' nftables chains: %w", err)
	}
	n.reportOpened(chains, commit)
	return nil
}

// reportOpened reports the chains that have got their first pass rules after a transaction.
func (n *Network) reportOpened(chains []string, commit nft.Foreign) {
	for _, c := range chains {
		if commit.Program == "" {
			n.cfg.Log.Info("inserted a rule that allows pod traffic into another program's chain", "chain", c)
			continue
		}
		n.cfg.Event("Network Repaired",
			fmt.Sprintf("%s added rules to chain %s that may block pod traffic. Drover inserted a rule that allows it.",
				commit, c))
	}
}
