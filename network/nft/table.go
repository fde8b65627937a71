package nft

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Change is one operation of a transaction. See Conn.Commit.
type Change []byte

// Equal reports whether two changes are the same request. Commit numbers them, which does not count.
func (c Change) Equal(o Change) bool { return bytes.Equal(c[:8], o[:8]) && bytes.Equal(c[12:], o[12:]) }

// Together returns a change that Commit does not split into several transactions.
func Together(changes ...Change) Change { return slices.Concat(changes...) }

// Table holds chains and sets.
type Table struct {
	Family byte // unix.NFPROTO_IPV4, or NFPROTO_INET for both IPv4 and IPv6
	Name   string
}

// Chain is a list of rules. A chain without a Kind is evaluated only when a rule or a map jumps to it.
type Chain struct {
	Name     string
	Kind     string // "filter", or "nat", which sees only the first packet of a connection
	Hook     uint32 // the netfilter hook
	Priority int32  // lower values are evaluated first
	Drops    bool   // the chain's policy is drop
}

// Set is a set of keys, or a map.
type Set struct {
	Name      string
	KeyType   uint32 // determines how nft prints keys
	KeySize   uint32
	ValueType uint32
	ValueSize uint32 // 0 for a set
	Types     []byte // user data that describes the types to nft; see Slots

	// Timeout is set if rules add the elements, which then expire. See Record.
	Timeout time.Duration
}

func (t Table) request(kind, flags int, attrs ...[]byte) Change {
	return message(unix.NFNL_SUBSYS_NFTABLES<<8|kind, flags, t.Family, append([][]byte{stringAttr(1, t.Name)},
		attrs...)...)
}

// Add creates the table. As with chains and sets, it is not an error if the table exists.
func (t Table) Add() Change { return t.request(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE) }

// Delete removes the table and its contents.
func (t Table) Delete() Change { return t.request(unix.NFT_MSG_DELTABLE, 0) }

// AddChain creates a chain.
func (t Table) AddChain(c Chain) Change {
	if c.Kind == "" {
		return t.request(unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE, stringAttr(unix.NFTA_CHAIN_NAME, c.Name))
	}
	return t.request(unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE, stringAttr(unix.NFTA_CHAIN_NAME, c.Name),
		stringAttr(unix.NFTA_CHAIN_TYPE, c.Kind), nest(unix.NFTA_CHAIN_HOOK, uint32Attr(unix.NFTA_HOOK_HOOKNUM, c.Hook),
			uint32Attr(unix.NFTA_HOOK_PRIORITY, uint32(c.Priority))))
}

// DeleteChain removes a chain and its rules. Nothing may refer to the chain.
func (t Table) DeleteChain(chain string) Change {
	return t.request(unix.NFT_MSG_DELCHAIN, 0, stringAttr(unix.NFTA_CHAIN_NAME, chain))
}

// Flush removes a chain's rules.
func (t Table) Flush(chain string) Change {
	return t.request(unix.NFT_MSG_DELRULE, 0, stringAttr(unix.NFTA_RULE_CHAIN, chain))
}

// AddRule appends a rule to a chain.
func (t Table) AddRule(chain string, r Rule) Change {
	return t.request(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_APPEND, stringAttr(unix.NFTA_RULE_CHAIN, chain),
		r.attrs())
}

// InsertRule inserts a rule at the start of a chain. nft and iptables print the comment.
func (t Table) InsertRule(chain, comment string, r Rule) Change {
	return t.request(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE, stringAttr(unix.NFTA_RULE_CHAIN, chain),
		r.attrs(), commentAttr(comment))
}

// InsertRuleAfter inserts a rule after one that Rules has returned.
func (t Table) InsertRuleAfter(previous Written, comment string, r Rule) Change {
	return t.request(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_APPEND,
		stringAttr(unix.NFTA_RULE_CHAIN, previous.Chain), attr(unix.NFTA_RULE_POSITION, previous.handle),
		r.attrs(), commentAttr(comment))
}

func commentAttr(comment string) []byte {
	return attr(unix.NFTA_RULE_USERDATA, []byte{0, byte(len(comment) + 1)}, []byte(comment), []byte{0})
}

// AddSet creates a set or a map.
func (t Table) AddSet(s Set) Change {
	attrs := [][]byte{stringAttr(unix.NFTA_SET_NAME, s.Name), uint32Attr(unix.NFTA_SET_KEY_TYPE, s.KeyType),
		uint32Attr(unix.NFTA_SET_KEY_LEN, s.KeySize), uint32Attr(unix.NFTA_SET_ID, 1)}
	if s.ValueSize > 0 {
		attrs = append(attrs, uint32Attr(unix.NFTA_SET_FLAGS, unix.NFT_SET_MAP), uint32Attr(unix.NFTA_SET_DATA_TYPE,
			s.ValueType),
			uint32Attr(unix.NFTA_SET_DATA_LEN, s.ValueSize))
	}
	if s.Timeout > 0 {
		attrs = append(attrs, uint32Attr(unix.NFTA_SET_FLAGS, unix.NFT_SET_TIMEOUT|unix.NFT_SET_EVAL),
			attr(unix.NFTA_SET_TIMEOUT, binary.BigEndian.AppendUint64(nil, uint64(s.Timeout.Milliseconds()))),
			nest(unix.NFTA_SET_DESC, uint32Attr(unix.NFTA_SET_DESC_SIZE, maxRecorded)))
	}
	if len(s.Types) > 0 {
		attrs = append(attrs, attr(unix.NFTA_SET_USERDATA, s.Types))
	}
	return t.request(unix.NFT_MSG_NEWSET, unix.NLM_F_CREATE, attrs...)
}

// Element is a member of a set, or an entry of a map.
type Element struct {
	Key   []byte
	Value []byte
	Chain string // in a verdict map, the chain to go to
}

// AddElements adds elements to a set. The transaction fails if a key exists with another value.
func (t Table) AddElements(set string, elements []Element) []Change {
	return t.elements(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, set, elements)
}

// DeleteElements removes elements from a set. The transaction fails if one does not exist.
func (t Table) DeleteElements(set string, elements []Element) []Change {
	return t.elements(unix.NFT_MSG_DELSETELEM, 0, set, elements)
}

// FlushSet removes all elements of a set.
func (t Table) FlushSet(set string) Change {
	return t.request(unix.NFT_MSG_DELSETELEM, 0, stringAttr(unix.NFTA_SET_ELEM_LIST_SET, set))
}

// maxElementBytes is the size at which a list of elements ends, because an attribute holds at most 65,535 bytes.
const maxElementBytes = 60_000

func (t Table) elements(kind, flags int, set string, elements []Element) []Change {
	var changes []Change
	var list []byte
	flush := func() {
		if len(list) > 0 {
			changes = append(changes, t.request(kind, flags, stringAttr(unix.NFTA_SET_ELEM_LIST_SET, set),
				nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, list)))
		}
		list = nil
	}
	for _, e := range elements {
		parts := [][]byte{dataAttr(unix.NFTA_SET_ELEM_KEY, e.Key)}
		if len(e.Value) > 0 {
			parts = append(parts, dataAttr(unix.NFTA_SET_ELEM_DATA, e.Value))
		} else if e.Chain != "" {
			parts = append(parts, nest(unix.NFTA_SET_ELEM_DATA, nest(unix.NFTA_DATA_VERDICT,
				uint32Attr(unix.NFTA_VERDICT_CODE, verdictGoto), stringAttr(unix.NFTA_VERDICT_CHAIN, e.Chain))))
		}
		list = append(list, nest(unix.NFTA_LIST_ELEM, parts...)...)
		if len(list) > maxElementBytes {
			flush()
		}
	}
	flush()
	return changes
}

// Elements yields the elements of a set.
func (c *Conn) Elements(t Table, set string) iter.Seq2[Element, error] {
	return func(yield func(Element, error) bool) {
		request := t.request(unix.NFT_MSG_GETSETELEM, unix.NLM_F_DUMP, stringAttr(unix.NFTA_SET_ELEM_LIST_SET, set))
		for b, err := range c.query(request) {
			if err != nil {
				yield(Element{}, err)
				return
			}
			for _, b := range attributes(findAttr(b.attrs, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
				if !yield(Element{
					Key:   findAttr(b, unix.NFTA_SET_ELEM_KEY, unix.NFTA_DATA_VALUE),
					Value: findAttr(b, unix.NFTA_SET_ELEM_DATA, unix.NFTA_DATA_VALUE),
					Chain: parseString(findAttr(b, unix.NFTA_SET_ELEM_DATA, unix.NFTA_DATA_VERDICT,
						unix.NFTA_VERDICT_CHAIN)),
				}, nil) {
					return
				}
			}
		}
	}
}

// Chains returns the chains of all tables.
func (c *Conn) Chains() ([]Place, error) {
	var out []Place
	for b, err := range c.query(message(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETCHAIN, unix.NLM_F_DUMP, 0)) {
		if err != nil {
			return nil, err
		}
		policy := findAttr(b.attrs, unix.NFTA_CHAIN_POLICY)
		out = append(out, Place{
			Table: Table{Family: b.family, Name: parseString(findAttr(b.attrs, unix.NFTA_CHAIN_TABLE))},
			Chain: Chain{
				Name:     parseString(findAttr(b.attrs, unix.NFTA_CHAIN_NAME)),
				Kind:     parseString(findAttr(b.attrs, unix.NFTA_CHAIN_TYPE)),
				Hook:     parseUint32(findAttr(b.attrs, unix.NFTA_CHAIN_HOOK, unix.NFTA_HOOK_HOOKNUM)),
				Priority: int32(parseUint32(findAttr(b.attrs, unix.NFTA_CHAIN_HOOK, unix.NFTA_HOOK_PRIORITY))),
				Drops:    len(policy) == 4 && parseUint32(policy) == 0,
			},
		})
	}
	return out, nil
}

// Place is a chain along with its table.
type Place struct {
	Table Table
	Chain Chain
}

// OwnedTables returns the tables that only the process that has created them may change.
func (c *Conn) OwnedTables() ([]Table, error) {
	const ownerFlag = 2 // NFT_TABLE_F_OWNER
	return c.tablesWith(ownerFlag)
}

// DormantTables returns the tables that are turned off.
func (c *Conn) DormantTables() ([]Table, error) { return c.tablesWith(unix.NFT_TABLE_F_DORMANT) }

func (c *Conn) tablesWith(flag uint32) ([]Table, error) {
	var out []Table
	for b, err := range c.query(message(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETTABLE, unix.NLM_F_DUMP, 0)) {
		if err != nil {
			return nil, err
		}
		if parseUint32(findAttr(b.attrs, unix.NFTA_TABLE_FLAGS))&flag != 0 {
			out = append(out, Table{Family: b.family, Name: parseString(findAttr(b.attrs, unix.NFTA_TABLE_NAME))})
		}
	}
	return out, nil
}

// Rules returns the rules of all chains of a table. Those of each chain are in the order of evaluation.
func (c *Conn) Rules(t Table) ([]Written, error) {
	var out []Written
	for b, err := range c.query(t.request(unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP)) {
		if err != nil {
			return nil, err
		}
		out = append(out, parseRule(b.attrs))
	}
	return out, nil
}

// DeleteRule removes a rule that Rules has returned.
func (t Table) DeleteRule(r Written) Change {
	return t.request(unix.NFT_MSG_DELRULE, 0, stringAttr(unix.NFTA_RULE_CHAIN, r.Chain), attr(unix.NFTA_RULE_HANDLE,
		r.handle))
}

func parseUint32(b []byte) uint32 {
	if len(b) != 4 {
		return 0
	}
	return binary.BigEndian.Uint32(b)
}
