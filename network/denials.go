package network

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// Administrators write their rules in input chains, which a connection to a published port never meets, because it is
// forwarded. The node therefore copies those chains into a table of its own, and shows it each new connection to such a
// port before the translation. The copies keep the order of the rules, and omit the default policy; see denialCopier.

// denialTable exists only while the machine's firewall has an explicit denial.
var denialTable = nft.Table{Family: unix.NFPROTO_IPV4, Name: "drover-denials"}

const (
	// setPublishedPrefix and a protocol name the set of denialTable with the addresses and ports that are translated.
	setPublishedPrefix = "published-"
	// denialPriority follows connection tracking, and precedes the chain "lead".
	denialPriority = -110
	// denialPollInterval is how often rules are read that may change without a notification.
	denialPollInterval = 2 * time.Second
)

// denials holds what the node knows about denialTable.
type denials struct {
	copies    []nft.Change        // create its chains and their sets; nil if the table is not needed
	published map[string][]setKey // the elements of its other sets
	written   bool                // the kernel has both

	readAt  time.Time
	changes bool  // packets add elements to a set that was copied, or iptables-legacy has rules
	err     error // of the last attempt to read or write
}

// inputTable holds the rules of another program's table, or of iptables-legacy.
type inputTable struct {
	nft.Table
	inputs   []string // the base chains at the input hook
	rules    []nft.Written
	readOnly bool
}

// readFirewall reads the tables that filter pod traffic.
func (r *ruleset) readFirewall() (all []inputTable, err error) {
	places, chainsErr := r.conn.Chains()
	owned, ownedErr := r.conn.OwnedTables()
	dormant, dormantErr := r.conn.DormantTables()
	if err := errors.Join(chainsErr, ownedErr, dormantErr); err != nil {
		return nil, err
	}

	for _, p := range places {
		if !filtersPodTraffic(p) || slices.Contains(dormant, p.Table) {
			continue
		}
		if len(all) == 0 || all[len(all)-1].Table != p.Table { // the kernel lists them table by table
			rules, err := r.conn.Rules(p.Table)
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
	return append(all, inputTable{inputs: []string{"INPUT"}, rules: rules, readOnly: true}), err
}

// followFirewall copies the current rules of other programs. damaged is set if one may have changed denialTable.
func (r *ruleset) followFirewall(damaged bool) {
	d := &r.denials
	d.readAt, d.written = time.Now(), d.written && !damaged
	d.err = r.retryIfOvertaken(func() error {
		tables, err := r.readFirewall()
		if err != nil {
			return err
		}
		r.setMarking(tables)

		copies, changes, err := copyDenials(r.cfg, tables, r.conn.ReadSet)
		if err != nil {
			return err
		}
		d.written = d.written && slices.EqualFunc(copies, d.copies, nft.Change.Equal)
		d.copies, d.changes = copies, changes || nft.HasLegacyRules()
		return r.writeDenials(d.published)
	})
}

// setMarking decides whether the node sets passMark.
func (r *ruleset) setMarking(tables []inputTable) {
	marks := slices.ContainsFunc(tables, func(t inputTable) bool {
		return t.readOnly && slices.ContainsFunc(t.rules, acceptsPassMark)
	})
	if marks != r.marks {
		r.marks, r.current = marks, nil
	}
}

// mayBeOutdated reports whether the firewall must be read again, although the kernel has reported no change.
func (d *denials) mayBeOutdated(now time.Time) bool {
	isDue := now.Sub(d.readAt) >= denialPollInterval
	return d.err != nil || (isDue && (d.changes || nft.HasLegacyRules()))
}

// fault describes why explicit denials may not hold, or returns "".
func (d *denials) fault() string {
	if d.err == nil {
		return ""
	}
	return "cannot apply the firewall's input rules to published ports: " + oneLine(d.err)
}

// writeDenials updates denialTable in one transaction.
func (r *ruleset) writeDenials(published map[string][]setKey) error {
	d := &r.denials
	var changes []nft.Change
	if !d.written {
		changes = []nft.Change{denialTable.Add(), denialTable.Delete()}
		if d.copies != nil {
			changes = append(changes, denialTable.Add())
		}
	}

	for _, protocol := range []string{"tcp", "udp"} {
		if d.copies == nil || (d.written && slices.Equal(d.published[protocol], published[protocol])) {
			continue
		}

		set := nft.Set{Name: setPublishedPrefix + protocol, KeyType: nft.Type(nft.TypeAddress, nft.TypePort),
			KeySize: 8}
		var elements []nft.Element
		for _, key := range published[protocol] {
			elements = append(elements, key.element(set))
		}
		changes = append(changes, denialTable.AddSet(set), denialTable.FlushSet(set.Name))
		changes = append(changes, denialTable.AddElements(set.Name, elements)...)
	}
	if !d.written {
		changes = append(changes, d.copies...)
	}

	err := r.conn.Commit(changes...)
	d.published, d.written = published, err == nil
	return err
}

// publishedPorts returns the node's addresses and ports that are translated, by protocol and in ascending order. The
// firewall itself decides about those that a process of the host has.
func (d *desiredState) publishedPorts() map[string][]setKey {
	all := map[string][]setKey{}
	for port, addrs := range d.redirected {
		for _, ip := range addrs {
			at := newHostPort(ip, int(port))
			key := setKey(at.bytes())
			_, failsOver := slices.BinarySearch(d.sets[setFailover], key)

			for _, protocol := range []string{"tcp", "udp"} {
				_, mapped := d.translations[translationKey{mapPortsPrefix + protocol, at}]
				_, ofHost := slices.BinarySearch(d.sets[setHostPrefix+protocol], key)
				if (mapped || failsOver || d.services[at].slots != nil) && !ofHost {
					all[protocol] = append(all[protocol], key)
				}
			}
		}
	}
	sortSets(all)
	return all
}

// copyDenials returns the changes that fill denialTable, or nil if no table has an explicit denial. changes is set if
// packets add elements to a set that was copied.
func copyDenials(
	cfg Config, tables []inputTable, readSet func(nft.Table, string) (nft.SetCopy, error),
) (copies []nft.Change, changes bool, err error) {
	skipped := []nft.Rule{
		nft.Join(nft.Begun, nft.Accept),
		nft.Join(nft.InBy("lo"), nft.Accept),
		nft.Join(nft.InByPrefix(cfg.podLinkPrefix()), nft.Accept),
		nft.Join(nft.Protocol(unix.IPPROTO_TCP), nft.NotTo(setPublishedPrefix+"tcp"), nft.Accept),
		nft.Join(nft.Protocol(unix.IPPROTO_UDP), nft.NotTo(setPublishedPrefix+"udp"), nft.Accept),
		nft.Join(nft.NotProtocol(unix.IPPROTO_TCP), nft.NotProtocol(unix.IPPROTO_UDP), nft.Accept),
	}

	for i, t := range tables {
		c := newDenialCopier(strconv.Itoa(i), t.rules, func(set string) (nft.SetCopy, error) {
			return readSet(t.Table, set)
		})
		for _, input := range t.inputs {
			c.copyInput(input, skipped)
		}
		if c.err != nil {
			return nil, false, fmt.Errorf("table %s: %w", t.Name, c.err)
		}
		if c.denies {
			copies, changes = slices.Concat(copies, c.chains, c.sets, c.rules), changes || c.copiedGrowingSet
		}
	}
	return copies, changes, nil
}
