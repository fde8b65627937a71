package nft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// SetCopy is a set of any type with its elements.
type SetCopy struct {
	// Members are in the order in which they must be added.
	Members []Member
	// Anonymous is set if the set is part of a rule. It serves only one, which must be added in the same transaction.
	// It cannot become a named set, because it lacks what nft needs to declare the type of one.
	Anonymous bool

	attrs     []byte
	hasRanges bool
}

// Member is an element of a SetCopy.
type Member struct {
	Action Action // in a verdict map; ActionNone continues with the next rule
	Target string // the chain of ActionJump and ActionGoto

	key        []byte
	attrs      []byte    // without the verdict and the timeout
	expires    time.Time // zero if it does not
	hasVerdict bool
	endsRange  bool
}

// ReadSet returns a copy of a set, in which each element expires when the original does. Transactions in the
// meantime are no error, or a long list could never be read on a busy machine. After one that has changed the set, the
// caller must read it again.
func (c *Conn) ReadSet(t Table, name string) (s SetCopy, err error) {
	const (
		concat     = 0x80 // NFT_SET_CONCAT
		descConcat = 2    // NFTA_SET_DESC_CONCAT
		keptFlags  = unix.NFT_SET_ANONYMOUS | unix.NFT_SET_CONSTANT | unix.NFT_SET_INTERVAL | unix.NFT_SET_MAP |
			unix.NFT_SET_TIMEOUT | concat
	)

	for m, err := range c.query(t.request(unix.NFT_MSG_GETSET, 0, stringAttr(unix.NFTA_SET_NAME, name))) {
		if err != nil {
			return s, err
		}
		flags := parseUint32(findAttr(m.attrs, unix.NFTA_SET_FLAGS)) & keptFlags
		s.Anonymous, s.hasRanges = flags&unix.NFT_SET_ANONYMOUS != 0, flags&unix.NFT_SET_INTERVAL != 0
		s.attrs = slices.Concat(uint32Attr(unix.NFTA_SET_FLAGS, flags),
			keepAttrs(m.attrs, unix.NFTA_SET_KEY_TYPE, unix.NFTA_SET_KEY_LEN, unix.NFTA_SET_DATA_TYPE,
				unix.NFTA_SET_DATA_LEN, unix.NFTA_SET_USERDATA),
			nest(unix.NFTA_SET_DESC, keepAttrs(findAttr(m.attrs, unix.NFTA_SET_DESC), descConcat)))
	}

	request := t.request(unix.NFT_MSG_GETSETELEM, unix.NLM_F_DUMP, stringAttr(unix.NFTA_SET_ELEM_LIST_SET, name))
	for m, err := range c.query(request) {
		if err != nil && !errors.Is(err, ErrChanged) {
			return s, err
		}
		for _, element := range attributes(findAttr(m.attrs, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
			s.Members = append(s.Members, parseMember(element))
		}
	}

	// A range is two elements, and may begin at the key at which the previous one ends.
	slices.SortFunc(s.Members, func(a, b Member) int {
		if order := bytes.Compare(a.key, b.key); order != 0 || a.endsRange == b.endsRange {
			return order
		}
		return map[bool]int{true: -1, false: 1}[a.endsRange]
	})
	s.Members = slices.CompactFunc(s.Members, Member.equal) // an interrupted listing may repeat some
	return s, nil
}

func parseMember(attrs []byte) Member {
	const keyEnd = 10 // NFTA_SET_ELEM_KEY_END
	m := Member{
		key:       bytes.Clone(findAttr(attrs, unix.NFTA_SET_ELEM_KEY, unix.NFTA_DATA_VALUE)),
		attrs:     keepAttrs(attrs, unix.NFTA_SET_ELEM_KEY, unix.NFTA_SET_ELEM_FLAGS, keyEnd),
		endsRange: parseUint32(findAttr(attrs, unix.NFTA_SET_ELEM_FLAGS))&unix.NFT_SET_ELEM_INTERVAL_END != 0,
	}

	if left := findAttr(attrs, unix.NFTA_SET_ELEM_EXPIRATION); len(left) == 8 && !m.endsRange {
		m.expires = time.Now().Add(time.Duration(binary.BigEndian.Uint64(left)) * time.Millisecond)
	}

	if verdict := findAttr(attrs, unix.NFTA_SET_ELEM_DATA, unix.NFTA_DATA_VERDICT); verdict != nil {
		m.hasVerdict = true
		m.Action, m.Target = parseVerdict(verdict)
	} else {
		m.attrs = append(m.attrs, keepAttrs(attrs, unix.NFTA_SET_ELEM_DATA)...)
	}
	return m
}

// expiryTolerance is by how much two readings of an element may differ in when it expires.
const expiryTolerance = time.Second

func (m Member) equal(o Member) bool {
	sameVerdict := m.Action == o.Action && m.Target == o.Target
	return sameVerdict && bytes.Equal(m.attrs, o.attrs) && m.expires.Sub(o.expires).Abs() < expiryTolerance
}

func (m Member) element() []byte {
	var timeout, verdict []byte
	if !m.expires.IsZero() {
		left := max(1, time.Until(m.expires).Milliseconds()) // 0 would never expire
		timeout = attr(unix.NFTA_SET_ELEM_TIMEOUT, binary.BigEndian.AppendUint64(nil, uint64(left)))
	}
	if m.hasVerdict {
		verdict = nest(unix.NFTA_SET_ELEM_DATA, verdictAttr(m.Action, m.Target))
	}
	return nest(unix.NFTA_LIST_ELEM, m.attrs, timeout, verdict)
}

// AddCopy creates a set with the type and the elements of s.
func (t Table) AddCopy(name string, s SetCopy) []Change {
	create := t.request(unix.NFT_MSG_NEWSET, unix.NLM_F_CREATE, stringAttr(unix.NFTA_SET_NAME, name),
		uint32Attr(unix.NFTA_SET_ID, 1), s.attrs)
	return append([]Change{create}, t.members(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, name, s.Members)...)
}

// UpdateCopy returns the changes that turn the copy old into s. ok is false if the set must be created again. The
// elements that stay get their former expiry in s, so that small extensions add up.
func (t Table) UpdateCopy(name string, old, s SetCopy) (changes []Change, ok bool) {
	var removed, added []Member
	for before, after := old.Members, s.Members; len(before) > 0 || len(after) > 0; {
		switch {
		case len(before) > 0 && len(after) > 0 && before[0].equal(after[0]):
			after[0].expires = before[0].expires
			before, after = before[1:], after[1:]
		case len(after) == 0 || (len(before) > 0 && bytes.Compare(before[0].key, after[0].key) <= 0):
			removed, before = append(removed, before[0]), before[1:]
		default:
			added, after = append(added, after[0]), after[1:]
		}
	}

	// The elements of ranges depend on their neighbors.
	if !bytes.Equal(old.attrs, s.attrs) || (s.hasRanges && len(removed)+len(added) > 0) {
		return nil, false
	}

	// Deleting an element that has expired would fail, so each is first added, without a timeout.
	for i := range removed {
		removed[i].expires = time.Time{}
	}
	return slices.Concat(t.members(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, name, removed),
		t.members(unix.NFT_MSG_DELSETELEM, 0, name, removed),
		t.members(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, name, added)), true
}

func (t Table) members(kind, flags int, set string, members []Member) (changes []Change) {
	var list []byte
	for i, m := range members {
		list = append(list, m.element()...)

		isLast := i == len(members)-1
		if isLast || (len(list) > maxElementBytes && !members[i+1].endsRange) {
			changes = append(changes, t.request(kind, flags, stringAttr(unix.NFTA_SET_ELEM_LIST_SET, set),
				nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, list)))
			list = nil
		}
	}
	return changes
}
