package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// Administrators write their rules in input chains, which a connection to a published port never meets, because it is
// forwarded. The node therefore copies those chains into a table of its own, and shows it each new connection to such a
// port before the translation. The copies keep the order of the rules, and omit the default policy; see denialCopier.

// denialTableName is the name of both denialTables.
const denialTableName = "drover-denials"

// denialTables hold the copies. Each rule stays in its family, so that nft lists and loads the copy as it does the
// original. A table exists only while the machine's firewall has an explicit denial in that family.
var denialTables = []nft.Table{
	{Family: unix.NFPROTO_IPV4, Name: denialTableName}, {Family: unix.NFPROTO_INET, Name: denialTableName},
}

const (
	// setPublishedPrefix and a protocol name the set with the addresses and ports that are translated.
	setPublishedPrefix = "published-"
	// denialPriority follows connection tracking, and precedes the chain "lead".
	denialPriority = -110
	// denialPollInterval is how often rules are read that may change without a notification.
	denialPollInterval = 2 * time.Second
)

// denials holds what the node knows about denialTables.
type denials struct {
	reader   *nft.Conn     // only for followFirewall, which uses it without Network.mu
	outdated chan struct{} // requests a call of followFirewall; capacity 1
	watched  bool          // watchRules runs

	copied  firewallCopy
	own     map[string][]setKey // the elements of denialSets
	written bool                // the kernel has both

	readAt time.Time
	err    error // of the last attempt to read or write
}

// firewallCopy is what the node has derived from the rules of other programs.
type firewallCopy struct {
	tables        []nft.Table // those of denialTables that are needed
	chains, rules []nft.Change
	sets          []namedSet

	changes bool // packets add elements to a set that was copied
	marks   bool // see passMark
}

// denialSets returns the sets that select the connections for the copies.
func denialSets() []nft.Set {
	all := []nft.Set{{Name: setCluster, KeyType: nft.TypeAddress, KeySize: 4}}
	for _, p := range transportProtocols {
		all = append(all,
			nft.Set{Name: setPublishedPrefix + p.name, KeyType: nft.Type(nft.TypeAddress, nft.TypePort), KeySize: 8})
	}
	return all
}

// inputTable holds the rules of another program's table, or of iptables-legacy.
type inputTable struct {
	nft.Table
	inputs   []string // the base chains at the input hook
	rules    []nft.Written
	readOnly bool
}

// readFirewall reads the tables that filter pod traffic.
func readFirewall(conn *nft.Conn) (all []inputTable, err error) {
	places, chainsErr := conn.Chains()
	owned, ownedErr := conn.OwnedTables()
	dormant, dormantErr := conn.DormantTables()
	if err := errors.Join(chainsErr, ownedErr, dormantErr); err != nil {
		return nil, err
	}

	for _, p := range places {
		if !filtersPodTraffic(p) || slices.Contains(dormant, p.Table) {
			continue
		}
		if len(all) == 0 || all[len(all)-1].Table != p.Table { // the kernel lists them table by table
			rules, err := conn.Rules(p.Table)
			if err != nil {
				return nil, err
			}
			all = append(all, inputTable{Table: p.Table, rules: rules, readOnly: slices.Contains(owned, p.Table)})
		}
		t := &all[len(all)-1]
		if p.Chain.Hook == unix.NF_INET_LOCAL_IN {
			t.inputs = append(t.inputs, p.Chain.Name)
		}
	}

	if !nft.HasLegacyRules() {
		return all, nil
	}
	rules, err := nft.LegacyRules()
	legacy := nft.Table{Family: unix.NFPROTO_IPV4}
	return append(all, inputTable{Table: legacy, inputs: []string{"INPUT"}, rules: rules, readOnly: true}), err
}

// read copies the current rules of other programs. That takes seconds if they have long lists of addresses.
func (d *denials) read(cfg Config) (c firewallCopy, err error) {
	err = retryIfOvertaken(d.reader, func() error {
		tables, err := readFirewall(d.reader)
		if err == nil {
			c, err = copyFirewall(cfg, tables, d.reader.ReadSet)
		}
		return err
	})
	return c, err
}

// requestRead makes keepFollowingFirewall read the rules. One reading serves all requests that precede it.
func (d *denials) requestRead() {
	d.readAt = time.Now()
	select {
	case d.outdated <- struct{}{}:
	default:
	}
}

// keepFollowingFirewall serves requestRead until ctx is canceled.
func (n *Network) keepFollowingFirewall(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.ruleset.denials.outdated:
			n.followFirewall()
		}
	}
}

// followFirewall updates denialTables. It takes n.mu only to write the differences.
func (n *Network) followFirewall() {
	c, err := n.ruleset.denials.read(n.ruleset.cfg) // n.cfg may change meanwhile

	n.mu.Lock()
	defer n.mu.Unlock()
	n.ruleset.adoptFirewall(c, err)
	if n.ruleset.current == nil {
		_ = n.sync() // inspections retry it, and report n.syncErr
	}
}

// adoptFirewall writes the result of denials.read.
func (r *ruleset) adoptFirewall(c firewallCopy, err error) {
	d := &r.denials
	d.readAt, d.err = time.Now(), err
	if err != nil {
		return
	}
	if c.marks != r.marks {
		r.marks, r.current = c.marks, nil
	}

	changes, ok := c.changesFrom(d.copied)
	d.copied = c
	d.written = d.written && ok && r.conn.Commit(changes...) == nil // otherwise all is written again
	d.err = r.writeDenials(d.own)
}

// changesFrom returns the changes of set elements that turn old into c. ok is false if they do not suffice.
func (c firewallCopy) changesFrom(old firewallCopy) (changes []nft.Change, ok bool) {
	sameRules := slices.EqualFunc(c.chains, old.chains, nft.Change.Equal) &&
		slices.EqualFunc(c.rules, old.rules, nft.Change.Equal)
	if !sameRules || len(c.sets) != len(old.sets) {
		return nil, false
	}

	for i, s := range c.sets {
		more, ok := s.table.UpdateCopy(s.name, old.sets[i].SetCopy, s.SetCopy)
		if !ok {
			return nil, false
		}
		changes = append(changes, more...)
	}
	return changes, true
}

// mayBeOutdated reports whether the firewall must be read again, although the kernel has reported no change.
func (d *denials) mayBeOutdated(now time.Time) bool {
	isDue := now.Sub(d.readAt) >= denialPollInterval
	return d.err != nil || (isDue && (d.copied.changes || nft.HasLegacyRules()))
}

// fault describes why explicit denials may not hold, or returns "".
func (d *denials) fault() string {
	if d.err == nil {
		return ""
	}
	return "cannot apply the firewall's input rules to published ports: " + oneLine(d.err)
}

// writeDenials updates denialTables in one transaction. own has the elements of denialSets.
func (r *ruleset) writeDenials(own map[string][]setKey) error {
	d := &r.denials
	var changes []nft.Change
	for _, t := range denialTables {
		if !d.written {
			changes = append(changes, t.Add(), t.Delete())
		}
		if slices.Contains(d.copied.tables, t) {
			changes = append(changes, d.ownChanges(t, own)...)
		}
	}

	if !d.written {
		changes = append(changes, d.copied.chains...)
		for _, s := range d.copied.sets {
			changes = append(changes, s.table.AddCopy(s.name, s.SetCopy)...)
		}
		changes = append(changes, d.copied.rules...)
	}

	err := r.conn.Commit(changes...)
	d.own, d.written = own, err == nil
	return err
}

// ownChanges returns the changes that create a table and bring its denialSets up to date.
func (d *denials) ownChanges(t nft.Table, own map[string][]setKey) (changes []nft.Change) {
	if !d.written {
		changes = append(append(changes, t.Add()), addRefuseChain(t)...)
	}

	for _, set := range denialSets() {
		if d.written && slices.Equal(d.own[set.Name], own[set.Name]) {
			continue
		}

		var elements []nft.Element
		for _, key := range own[set.Name] {
			elements = append(elements, key.element(set))
		}
		changes = append(changes, t.AddSet(set), t.FlushSet(set.Name))
		changes = append(changes, t.AddElements(set.Name, elements)...)
	}
	return changes
}

// denialElements returns the elements of denialSets: the addresses of the nodes, and this node's addresses and ports
// that are translated. The firewall itself decides about those that a process of the host has.
func (d *desiredState) denialElements(table *state.NetTable) map[string][]setKey {
	all := map[string][]setKey{setCluster: clusterAddresses(table)}
	for port, addrs := range d.redirected {
		for _, ip := range addrs {
			at := newHostPort(ip, int(port))
			key := setKey(at.bytes())
			_, failsOver := slices.BinarySearch(d.sets[setFailover], key)
			_, tcpOnly := slices.BinarySearch(d.sets[setTCPOnly], key)

			for _, protocol := range []string{"tcp", "udp"} {
				_, mapped := d.translations[translationKey{mapPortsPrefix + protocol, at}]
				balanced := d.services[at].slots != nil && (protocol == "tcp" || !tcpOnly)
				if mapped || balanced || (failsOver && protocol == "tcp") {
					all[setPublishedPrefix+protocol] = append(all[setPublishedPrefix+protocol], key)
				}
			}
		}
	}
	sortSets(all)
	return all
}

// exemptions returns the rules that accept all but new connections to published ports from outside the cluster. The
// pods of other nodes arrive with their node's address.
func (c Config) exemptions(family byte) (rules []nft.Rule) {
	var ipv4 nft.Rule // tells nft how to list the addresses
	if family == unix.NFPROTO_INET {
		ipv4 = nft.Match{}.Rule(nft.DialectInet)
		rules = append(rules, nft.Join(nft.NotIPv4, nft.Accept))
	}

	return append(rules,
		nft.Join(nft.Begun, nft.Accept),
		nft.Join(nft.InBy("lo"), nft.Accept),
		nft.Join(nft.InByPrefix(c.podLinkPrefix()), nft.Accept),
		nft.Join(ipv4, nft.In(nft.Source, c.Range), nft.Accept),
		nft.Join(ipv4, nft.Known(setCluster, nft.Source), nft.Accept),
		nft.Join(ipv4, nft.Protocol(unix.IPPROTO_TCP), nft.NotTo(setPublishedPrefix+"tcp"), nft.Accept),
		nft.Join(ipv4, nft.Protocol(unix.IPPROTO_UDP), nft.NotTo(setPublishedPrefix+"udp"), nft.Accept),
		nft.Join(nft.NotProtocol(unix.IPPROTO_TCP), nft.NotProtocol(unix.IPPROTO_UDP), nft.Accept),
	)
}

// copyFirewall copies the tables that have an explicit denial.
func copyFirewall(
	cfg Config, tables []inputTable, readSet func(nft.Table, string) (nft.SetCopy, error),
) (all firewallCopy, err error) {
	for i, t := range tables {
		all.marks = all.marks || (t.readOnly && slices.ContainsFunc(t.rules, acceptsPassMark))

		into := nft.Table{Family: t.Family, Name: denialTableName}
		c := newDenialCopier(into, strconv.Itoa(i), t.rules, func(set string) (nft.SetCopy, error) {
			return readSet(t.Table, set)
		})
		for _, input := range t.inputs {
			c.copyInput(input, cfg.exemptions(t.Family))
		}
		if c.err != nil {
			return firewallCopy{}, fmt.Errorf("table %s: %w", t.Name, c.err)
		}

		if c.denies {
			all.tables, all.sets = append(all.tables, into), append(all.sets, c.sets...)
			all.chains, all.rules = append(all.chains, c.chains...), append(all.rules, c.rules...)
			all.changes = all.changes || c.copiedGrowingSet
		}
	}
	return all, nil
}
