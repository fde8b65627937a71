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

// kernel makes the node's packet filter equal to what is wanted. It writes differences only, in one transaction:
// connections live through restarts and repairs.
type kernel struct {
	cfg  Config
	conn *nft.Conn
	have *held // what the packet filter holds; nil: to be read
}

type held struct {
	services map[hostPort]served
	picks    map[pick]bool
	sets     map[string][]member
}

type served struct {
	pick   pick
	slots  []hostPort // in the kernel's order
	wanted []hostPort // the order that they were wanted in
}

func openKernel(cfg Config) (*kernel, error) {
	conn, err := nft.Open()
	if err != nil {
		return nil, fmt.Errorf("speak with the kernel's packet filter: %w", err)
	}
	return &kernel{cfg: cfg, conn: conn}, nil
}

// apply makes the kernel equal to w.
func (k *kernel) apply(w wanted) error {
	known := k.have != nil
	changed, err := k.write(w)
	if err != nil && known { // somebody has changed it, and the word of that is still on its way
		k.have = nil
		changed, err = k.write(w)
	}
	if err != nil {
		k.have = nil
		return fmt.Errorf("write the pod network's rules: %w", err)
	}
	if len(changed) == 0 {
		return nil
	}
	err = k.conn.ForgetUDP(func(f nft.Flow) bool {
		asked := at(f.Asked.Addr(), int(f.Asked.Port()))
		answered := at(f.Answered.Addr(), int(f.Answered.Port()))
		if _, host := slices.BinarySearch(w.sets[setHostUDP], member(asked.bytes())); host {
			return answered != asked
		}
		return changed[asked] && !slices.Contains(w.services[asked].slots, answered)
	})
	if err != nil {
		return fmt.Errorf("lead UDP clients to new endpoints: %w", err)
	}
	return nil
}

// write says which services have changed.
func (k *kernel) write(w wanted) (map[hostPort]bool, error) {
	var first, last []nft.Change
	anew := k.have == nil
	if anew {
		unknown, err := k.read()
		if err != nil {
			return nil, fmt.Errorf("read them: %w", err)
		}
		first = k.rules()
		for _, chain := range unknown {
			last = append(last, table.DeleteChain(chain))
		}
	}
	have, picks := k.have, map[pick]bool{}
	for _, b := range w.services {
		picks[b.pick()] = true
	}
	for _, p := range slices.SortedFunc(maps.Keys(picks), pick.compare) {
		if anew || !have.picks[p] {
			first = append(first, p.write()...)
		}
	}
	for p := range have.picks {
		if !picks[p] {
			last = append(last, table.DeleteChain(p.String()))
		}
	}
	var d difference
	for from, b := range w.services {
		if old := have.services[from]; old.pick != b.pick() || !slices.Equal(old.wanted, b.slots) {
			now := served{b.pick(), b.after(old.slots), b.slots}
			d.service(from, old, now)
			have.services[from] = now
		}
	}
	for from, old := range have.services {
		if _, ok := w.services[from]; !ok {
			d.service(from, old, served{})
			delete(have.services, from)
		}
	}
	d.members(have.sets, w.sets)
	have.picks, have.sets = picks, w.sets
	return d.changed, k.conn.Commit(slices.Concat(first, d.changes(), last)...)
}

// difference is what elements of sets go and come.
type difference struct {
	gone, new map[string][]nft.Element // by set
	changed   map[hostPort]bool
}

func (d *difference) replace(set string, gone, new nft.Element) {
	if d.gone == nil {
		d.gone = map[string][]nft.Element{}
		d.new = map[string][]nft.Element{}
		d.changed = map[hostPort]bool{}
	}
	if gone.Key != nil {
		d.gone[set] = append(d.gone[set], gone)
	}
	if new.Key != nil {
		d.new[set] = append(d.new[set], new)
	}
}

func (d *difference) service(from hostPort, old, now served) {
	element := func(s served) (e nft.Element) {
		if s.pick != (pick{}) {
			e = nft.Element{Key: from.bytes(), Chain: s.pick.String()}
		}
		return e
	}
	if old.pick != now.pick {
		d.replace("services", element(old), element(now))
	}
	slot := func(s served, i int) (e nft.Element) {
		if i < len(s.slots) && s.slots[i] != (hostPort{}) {
			e = nft.Element{Key: binary.NativeEndian.AppendUint32(from.bytes(), uint32(i)), Value: s.slots[i].bytes()}
		}
		return e
	}
	for i := range max(len(old.slots), len(now.slots)) {
		if o, n := slot(old, i), slot(now, i); string(o.Value) != string(n.Value) {
			d.replace("slots", o, n)
			d.changed[from] = true
		}
	}
}

// members compares sets that are in order.
func (d *difference) members(have, want map[string][]member) {
	for _, set := range sets() {
		old, now := have[set.Name], want[set.Name]
		if slices.Equal(old, now) {
			continue
		}
		for _, m := range old {
			if _, ok := slices.BinarySearch(now, m); !ok {
				d.replace(set.Name, nft.Element{Key: []byte(m)}, nft.Element{})
				d.moved(set.Name, m)
			}
		}
		for _, m := range now {
			if _, ok := slices.BinarySearch(old, m); !ok {
				d.replace(set.Name, nft.Element{}, nft.Element{Key: []byte(m)})
				d.moved(set.Name, m)
			}
		}
	}
}

// moved notes a UDP port that has gone to a host process, or has come back from one.
func (d *difference) moved(set string, m member) {
	if set == setHostUDP {
		d.changed[hostPortOf([]byte(m))] = true
	}
}

func (d *difference) changes() []nft.Change {
	var out []nft.Change
	for _, set := range sets() {
		out = append(out, table.DeleteElements(set.Name, d.gone[set.Name])...)
	}
	for _, set := range sets() { // slots come before services that lead there
		out = append(out, table.AddElements(set.Name, d.new[set.Name])...)
	}
	return out
}

// pick is a way to choose a slot, with a chain for it.
type pick struct {
	slots  int
	sticky bool
}

func (b balance) pick() pick { return pick{len(b.slots), b.sticky} }

const pickChain, stickChain = "pick-", "stick-"

func (p pick) String() string {
	if p.sticky {
		return fmt.Sprint(stickChain, p.slots)
	}
	return fmt.Sprint(pickChain, p.slots)
}

func (p pick) compare(q pick) int { return strings.Compare(p.String(), q.String()) }

// pickOf is the way that a chain stands for; ok is false for other chains.
func pickOf(chain string) (p pick, ok bool) {
	n, ok := strings.CutPrefix(chain, pickChain)
	if !ok {
		n, p.sticky = strings.CutPrefix(chain, stickChain)
	}
	var err error
	p.slots, err = strconv.Atoi(n)
	return p, err == nil && p.String() == chain
}

func (p pick) write() []nft.Change {
	c := ruled{Chain: nft.Chain{Name: p.String()}}
	for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		c.rules = append(c.rules, nft.Join(nft.Protocol(protocol), nft.Pick("slots", p.slots, p.sticky)))
	}
	return c.write()
}

// rules are the fixed part, written anew as a whole.
func (k *kernel) rules() []nft.Change {
	changes := []nft.Change{table.Add()}
	for _, s := range sets() {
		changes = append(changes, table.AddSet(s))
	}
	for _, c := range k.cfg.chains() {
		changes = append(changes, c.write()...)
	}
	return changes
}

func (c ruled) write() []nft.Change {
	changes := []nft.Change{table.AddChain(c.Chain), table.Flush(c.Name)}
	for _, r := range c.rules {
		changes = append(changes, table.AddRule(c.Name, r))
	}
	return changes
}

// read fills k.have, and names the chains that this version does not know.
func (k *kernel) read() (unknown []string, err error) {
	have := &held{map[hostPort]served{}, map[pick]bool{}, map[string][]member{}}
	all, err := k.conn.Chains()
	if err != nil {
		return nil, err
	}
	fixed := k.cfg.chains()
	for _, p := range all {
		if p.Table != table || slices.ContainsFunc(fixed, func(c ruled) bool { return c.Name == p.Chain.Name }) {
			continue
		}
		if pick, ok := pickOf(p.Chain.Name); ok {
			have.picks[pick] = true
		} else {
			unknown = append(unknown, p.Chain.Name)
		}
	}
	for _, set := range sets() {
		for e, err := range k.conn.Elements(table, set.Name) {
			if errors.Is(err, unix.ENOENT) {
				break // there is no such set yet
			}
			if err != nil {
				return nil, err
			}
			have.take(set.Name, e)
		}
	}
	for from, s := range have.services {
		s.wanted = s.slots
		have.services[from] = s
	}
	order(have.sets)
	k.have = have
	return unknown, nil
}

// take takes over an element that the kernel has.
func (h *held) take(set string, e nft.Element) {
	switch set {
	case "services":
		s := h.services[hostPortOf(e.Key)]
		s.pick, _ = pickOf(e.Chain)
		h.services[hostPortOf(e.Key)] = s
	case "slots":
		s := h.services[hostPortOf(e.Key)]
		i := int(binary.NativeEndian.Uint32(e.Key[8:]))
		if i >= len(s.slots) {
			s.slots = append(s.slots, make([]hostPort, i+1-len(s.slots))...)
		}
		s.slots[i] = hostPortOf(e.Value)
		h.services[hostPortOf(e.Key)] = s
	default:
		h.sets[set] = append(h.sets[set], member(e.Key))
	}
}

// bytes is how the kernel has it in keys and values, where each part fills up four bytes.
func (h hostPort) bytes() []byte {
	return append(binary.BigEndian.AppendUint16(h.ip[:], h.port), 0, 0)
}

func hostPortOf(b []byte) hostPort { return hostPort{[4]byte(b), binary.BigEndian.Uint16(b[4:])} }
