package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// ruleset keeps the node's nftables table equal to the desired state. It writes only the differences, in one
// transaction, so that connections survive restarts and repairs.
type ruleset struct {
	cfg     Config
	conn    *nft.Conn
	current *rulesetState // nil if the kernel's table must be read again
	regions regionRules
	guard   forwardGuard

	namespaces int // how many of namespaceSet have a rule; it only grows, because a change rewrites all chains

	traffic    passTraffic
	passFailed bool               // the pass rules may not match traffic
	marks      bool               // see passMark
	blockedBy  map[nft.Table]bool // whether each table that another process owns blocks pods
	denials    denials
	closedIPv6 []nft.Change // the rules of tableIPv6
}

// rulesetState mirrors the dynamic part of the nftables table.
type rulesetState struct {
	services  map[hostPort]installedService
	selectors map[selector]bool
	sets      map[string][]setKey
}

type installedService struct {
	selector selector
	slots    []hostPort // in the kernel's order
	desired  []hostPort // in the order of the desired state
	regular  []hostPort // see backends; unknown after a reload
}

func (s installedService) matches(b backends) bool {
	return s.selector == b.selector() && slices.Equal(s.desired, b.slots) && slices.Equal(s.regular, b.regular)
}

// keepsFlows reports whether all flows to the service remain valid with new backends, as when it only gains endpoints.
// Looking for stale flows walks the kernel's entire conntrack table, and delays the start of pods meanwhile.
func (s installedService) keepsFlows(b backends) bool {
	kept := make(map[hostPort]bool, len(b.slots))
	for _, e := range slices.Concat(b.slots, b.regular) {
		kept[e] = true
	}

	removed := func(e hostPort) bool { return !kept[e] }
	return len(s.slots) > 0 && !slices.ContainsFunc(slices.Concat(s.slots, s.regular), removed)
}

func openRuleset(cfg Config) (*ruleset, error) {
	conn, err := nft.Open()
	if err != nil {
		return nil, fmt.Errorf("connect to nftables: %w", err)
	}
	reader, err := nft.Open()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to nftables: %w", err), conn.Close())
	}
	return &ruleset{cfg: cfg, conn: conn, blockedBy: map[nft.Table]bool{},
		denials: denials{reader: reader, outdated: make(chan struct{}, 1)}}, nil
}

// apply updates the nftables table to match desired, and deletes the conntrack entries of UDP flows whose backend has
// changed.
func (r *ruleset) apply(desired desiredState) error {
	// The rules for failover stay after the last one is removed, because open tunnels need them even to close.
	desired.regions.failover = desired.regions.failover || r.regions.failover
	if desired.regions != r.regions {
		r.regions, r.current = desired.regions, nil
	}
	if desired.namespaces > r.namespaces {
		r.namespaces, r.current = desired.namespaces, nil
	}

	if err := r.closeIPv6(desired, r.current == nil); err != nil {
		return err
	}

	var changed map[hostPort]bool
	write := func() (err error) {
		if changed, err = r.write(desired); err != nil {
			r.current = nil
		}
		return err
	}

	// The cached state is outdated if another program has changed the table, and the notification has not arrived yet.
	var err error
	if r.current == nil || write() != nil {
		err = retryIfOvertaken(r.conn, write)
	}
	if err != nil {
		return fmt.Errorf("write the pod network's rules: %w", err)
	}
	if len(changed) == 0 {
		return nil
	}
	err = r.conn.ForgetUDP(func(f nft.Flow) bool { return desired.isStale(f, changed) })
	if err != nil {
		return fmt.Errorf("move UDP clients to new endpoints: %w", err)
	}
	return nil
}

// errOvertaken means that every attempt to update the rules has failed during a transaction of another program.
var errOvertaken = errors.New("another program keeps changing nftables")

// retryIfOvertaken calls update, which reads rules and then changes them, and calls it again if it has failed during a
// transaction of another program. Such a transaction interrupts a listing, or deletes the rules that a change refers
// to. ufw and Docker commit dozens in a row when they start.
func retryIfOvertaken(conn *nft.Conn, update func() error) (err error) {
	const attempts = 5

	for range attempts {
		before, beforeErr := conn.ForeignCommits()
		if err = update(); err == nil {
			return nil
		}

		after, afterErr := conn.ForeignCommits()
		if beforeErr != nil || afterErr != nil || after == before {
			return err
		}
	}
	return fmt.Errorf("%w: %w", errOvertaken, err)
}

// write commits the differences between the table and desired, and returns the addresses whose flows may be stale.
func (r *ruleset) write(desired desiredState) (map[hostPort]bool, error) {
	var setup, cleanup []nft.Change
	reload := r.current == nil
	if reload {
		unknown, err := r.read()
		if err != nil {
			return nil, fmt.Errorf("read the current rules: %w", err)
		}
		setup = r.staticRules()
		for _, chain := range unknown {
			cleanup = append(cleanup, table.DeleteChain(chain))
		}
	}
	current, selectors := r.current, map[selector]bool{}
	for _, b := range desired.services {
		selectors[b.selector()] = true
	}
	for _, p := range slices.SortedFunc(maps.Keys(selectors), selector.compare) {
		if reload || !current.selectors[p] {
			setup = append(setup, p.changes()...)
		}
	}
	for p := range current.selectors {
		if !selectors[p] {
			cleanup = append(cleanup, table.DeleteChain(p.String()))
		}
	}
	d := elementDiff{sets: r.sets(), changed: map[hostPort]bool{}}
	for addr, b := range desired.services {
		old := current.services[addr]
		if reload || !old.matches(b) {
			if reload || !old.keepsFlows(b) {
				d.changed[addr] = true
			}
			updated := installedService{b.selector(), b.stableOrder(old.slots), b.slots, b.regular}
			d.diffService(addr, old, updated)
			current.services[addr] = updated
		}
	}
	for addr, old := range current.services {
		if _, ok := desired.services[addr]; !ok {
			d.diffService(addr, old, installedService{})
			d.changed[addr] = true
			delete(current.services, addr)
		}
	}
	d.diffSets(current.sets, desired.sets)
	current.selectors, current.sets = selectors, desired.sets
	return d.changed, r.conn.Commit(slices.Concat(setup, d.changes(), cleanup)...)
}

// elementDiff collects the set elements to remove and to add.
type elementDiff struct {
	sets           []nft.Set
	removed, added map[string][]nft.Element // by set
	changed        map[hostPort]bool
}

func (d *elementDiff) replace(set string, removed, added nft.Element) {
	if d.removed == nil {
		d.removed = map[string][]nft.Element{}
		d.added = map[string][]nft.Element{}
	}
	if removed.Key != nil {
		d.removed[set] = append(d.removed[set], removed)
	}
	if added.Key != nil {
		d.added[set] = append(d.added[set], added)
	}
}

func (d *elementDiff) diffService(addr hostPort, old, updated installedService) {
	element := func(s installedService) (e nft.Element) {
		if s.selector != (selector{}) {
			e = nft.Element{Key: addr.bytes(), Chain: s.selector.String()}
		}
		return e
	}
	if old.selector != updated.selector {
		d.replace("services", element(old), element(updated))
	}
	slot := func(s installedService, i int) (e nft.Element) {
		if i < len(s.slots) && s.slots[i] != (hostPort{}) {
			e = nft.Element{Key: binary.NativeEndian.AppendUint32(addr.bytes(), uint32(i)), Value: s.slots[i].bytes()}
		}
		return e
	}
	for i := range max(len(old.slots), len(updated.slots)) {
		if o, n := slot(old, i), slot(updated, i); string(o.Value) != string(n.Value) {
			d.replace("slots", o, n)
		}
	}
}

// diffSets records the differences between two groups of sorted sets.
func (d *elementDiff) diffSets(current, want map[string][]setKey) {
	for _, set := range d.sets {
		old, updated := current[set.Name], want[set.Name]
		if slices.Equal(old, updated) {
			continue
		}
		for _, m := range old {
			if _, ok := slices.BinarySearch(updated, m); !ok {
				d.replace(set.Name, nft.Element{Key: m.element(set).Key}, nft.Element{})
				d.markChanged(set.Name, m)
			}
		}
		for _, m := range updated {
			if _, ok := slices.BinarySearch(old, m); !ok {
				d.replace(set.Name, nft.Element{}, m.element(set))
				d.markChanged(set.Name, m)
			}
		}
	}
}

// markChanged records a change of a set that decides where UDP flows go.
func (d *elementDiff) markChanged(set string, m setKey) {
	switch set {
	case mapUDPPorts:
		d.changed[decodeHostPort([]byte(m))] = true
	case mapReplicas:
		d.changed[hostPort{ip: [4]byte([]byte(m))}] = true
	}
}

func (d *elementDiff) changes() []nft.Change {
	var out []nft.Change
	for _, set := range d.sets {
		out = append(out, table.DeleteElements(set.Name, d.removed[set.Name])...)
	}
	for _, set := range d.sets { // slots are added before the services that refer to them
		out = append(out, table.AddElements(set.Name, d.added[set.Name])...)
	}
	return out
}

// selector is a method of choosing one of a service's slots. Each selector has its own chain.
type selector struct {
	slots  int
	sticky bool
}

func (b backends) selector() selector { return selector{len(b.slots), b.sticky} }

const pickChain, stickChain = "pick-", "stick-"

func (s selector) String() string {
	if s.sticky {
		return fmt.Sprint(stickChain, s.slots)
	}
	return fmt.Sprint(pickChain, s.slots)
}

func (s selector) compare(other selector) int { return strings.Compare(s.String(), other.String()) }

// parseSelector returns the selector that a chain name stands for. ok is false for other chains.
func parseSelector(chain string) (s selector, ok bool) {
	n, ok := strings.CutPrefix(chain, pickChain)
	if !ok {
		n, s.sticky = strings.CutPrefix(chain, stickChain)
	}
	var err error
	s.slots, err = strconv.Atoi(n)
	return s, err == nil && s.String() == chain
}

func (s selector) changes() []nft.Change {
	c := chainSpec{Chain: nft.Chain{Name: s.String()}}
	for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		c.rules = append(c.rules, nft.Join(nft.Protocol(protocol), nft.Pick("slots", s.slots, s.sticky)))
	}
	return c.changes()
}

// sets returns all sets whose elements the desired state determines.
func (r *ruleset) sets() []nft.Set {
	all := sets()
	for i := range r.namespaces {
		all = append(all, namespaceSet(i))
	}
	return all
}

// staticRules returns the changes that create the table and its sets, and rewrite all static chains.
func (r *ruleset) staticRules() []nft.Change {
	changes := []nft.Change{table.Add(), table.AddSet(unansweredSet)}
	for _, s := range r.sets() {
		if r.regions.failover || !strings.HasPrefix(s.Name, setFailover) {
			changes = append(changes, table.AddSet(s))
		}
	}

	first := r.regions.byChain(r.cfg)
	first[forwardGuardChain] = r.guard.rules(r.cfg.Range)
	if r.marks {
		for chain, rules := range r.traffic.markRules() {
			first[chain] = append(rules, first[chain]...)
		}
	}
	cfg := r.cfg
	cfg.namespaces = r.namespaces
	for _, c := range cfg.chains() {
		c.rules = slices.Concat(first[c.Name], c.rules)
		changes = append(changes, c.changes()...)
	}
	return changes
}

func (c chainSpec) changes() []nft.Change {
	changes := []nft.Change{table.AddChain(c.Chain), table.Flush(c.Name)}
	for _, r := range c.rules {
		changes = append(changes, table.AddRule(c.Name, r))
	}
	return changes
}

// read loads the kernel's table into r.current, and returns the chains that this version does not know.
func (r *ruleset) read() (unknown []string, err error) {
	current := &rulesetState{map[hostPort]installedService{}, map[selector]bool{}, map[string][]setKey{}}
	all, err := r.conn.Chains()
	if err != nil {
		return nil, err
	}
	static := r.cfg.chains()
	for _, p := range all {
		if p.Table != table || slices.ContainsFunc(static, func(c chainSpec) bool { return c.Name == p.Chain.Name }) {
			continue
		}
		if sel, ok := parseSelector(p.Chain.Name); ok {
			current.selectors[sel] = true
		} else {
			unknown = append(unknown, p.Chain.Name)
		}
	}
	for _, set := range r.sets() {
		for e, err := range r.conn.Elements(table, set.Name) {
			if errors.Is(err, unix.ENOENT) {
				break // the set does not exist yet
			}
			if err != nil {
				return nil, err
			}
			current.addElement(set.Name, e)
		}
	}
	for addr, s := range current.services {
		s.desired = s.slots
		current.services[addr] = s
	}
	sortSets(current.sets)
	r.current = current
	return unknown, nil
}

// addElement records a set element that was read from the kernel.
func (state *rulesetState) addElement(set string, e nft.Element) {
	switch set {
	case "services":
		s := state.services[decodeHostPort(e.Key)]
		s.selector, _ = parseSelector(e.Chain)
		state.services[decodeHostPort(e.Key)] = s
	case "slots":
		s := state.services[decodeHostPort(e.Key)]
		i := int(binary.NativeEndian.Uint32(e.Key[8:]))
		if i >= len(s.slots) {
			s.slots = append(s.slots, make([]hostPort, i+1-len(s.slots))...)
		}
		s.slots[i] = decodeHostPort(e.Value)
		state.services[decodeHostPort(e.Key)] = s
	default:
		state.sets[set] = append(state.sets[set], setKey(e.Key)+setKey(e.Value))
	}
}

// bytes returns the encoding of h in nftables keys and values, where each field is padded to four bytes.
func (h hostPort) bytes() []byte {
	return append(binary.BigEndian.AppendUint16(h.ip[:], h.port), 0, 0)
}

func decodeHostPort(b []byte) hostPort { return hostPort{[4]byte(b), binary.BigEndian.Uint16(b[4:])} }
