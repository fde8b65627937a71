package nft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// iptables-legacy keeps its rules outside nftables, in the structs of linux/netfilter_ipv4/ip_tables.h. These are their
// sizes and the offsets of their fields on a 64-bit machine.
const (
	legacyGetInfo, legacyGetEntries = 64, 65 // socket options

	infoHooks, infoSize, infoBytes = 36, 80, 84 // struct ipt_getinfo
	entriesSize, entriesStart      = 32, 40     // struct ipt_get_entries

	// struct ipt_entry
	entrySource, entryDestination, entryMasks = 0, 4, 8
	entryInBy, entryOutBy, entryInByMask      = 16, 32, 48
	entryProtocol, entryFlags, entryInverted  = 80, 82, 83
	entryTarget, entryNext, entryMatches      = 88, 90, 112

	extensionName, extensionRevision, extensionInfo = 2, 31, 32 // struct xt_entry_match and xt_entry_target
)

// HasLegacyRules reports whether iptables-legacy has a table "filter".
func HasLegacyRules() bool {
	names, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names") // missing unless the kernel module is loaded
	return slices.Contains(strings.Fields(string(names)), "filter")
}

// LegacyRules returns the rules of that table, including each chain's policy, as if nftables had them. It omits those
// that match only an output interface or later fragments. Unless HasLegacyRules, it creates the table.
func LegacyRules() ([]Written, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	defer func() { _ = unix.Close(fd) }() // nothing was written

	info := make([]byte, infoBytes)
	if err := getLegacyOption(fd, legacyGetInfo, info); err != nil {
		return nil, err
	}
	entries := make([]byte, entriesStart+binary.NativeEndian.Uint32(info[infoSize:]))
	copy(entries[entriesSize:], info[infoSize:])
	if err := getLegacyOption(fd, legacyGetEntries, entries); err != nil {
		return nil, err
	}

	chains := map[int]string{}
	for hook, name := range map[int]string{
		unix.NF_INET_LOCAL_IN: "INPUT", unix.NF_INET_FORWARD: "FORWARD", unix.NF_INET_LOCAL_OUT: "OUTPUT",
	} {
		chains[int(binary.NativeEndian.Uint32(info[infoHooks+4*hook:]))] = name
	}
	return parseLegacy(entries[entriesStart:], chains), nil
}

func getLegacyOption(fd, option int, buf []byte) error {
	copy(buf, "filter")
	size := uint32(len(buf))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.IPPROTO_IP, uintptr(option),
		uintptr(unsafe.Pointer(&buf[0])), uintptr(unsafe.Pointer(&size)), 0)
	switch {
	case errors.Is(errno, unix.EAGAIN):
		return ErrChanged
	case errno != 0:
		return fmt.Errorf("read the rules of iptables-legacy: %w", errno)
	}
	return nil
}

// legacyEntry is a struct ipt_entry with its matches and its target, which the kernel has validated.
type legacyEntry []byte

func (e legacyEntry) number(at int) int { return int(binary.NativeEndian.Uint16(e[at:])) }

func (e legacyEntry) target() (name string, info []byte) {
	target := e[e.number(entryTarget):]
	return untilZero(target[extensionName:extensionRevision]), target[extensionInfo:]
}

// parseLegacy converts the entries of a table. chains has the names of the built-in chains by offset.
func parseLegacy(entries []byte, chains map[int]string) (rules []Written) {
	var offsets []int
	for at := 0; at < len(entries); at += legacyEntry(entries[at:]).number(entryNext) {
		e := legacyEntry(entries[at:])
		if name, info := e.target(); name == "ERROR" { // names the chain that follows
			chains[at+e.number(entryNext)] = untilZero(info)
		} else {
			offsets = append(offsets, at)
		}
	}

	chain := ""
	for _, at := range offsets {
		if name, begins := chains[at]; begins {
			chain = name
		}
		e := legacyEntry(entries[at:])
		if tests, ok := e.tests(); ok {
			body := Join(tests, e.action(chains))
			w := parseRule(slices.Concat(stringAttr(unix.NFTA_RULE_CHAIN, chain), body.attrs()))
			w.legacy = true
			rules = append(rules, w)
		}
	}
	return rules
}

func (e legacyEntry) tests() (r Rule, ok bool) {
	const isFragment = 1 // IPT_F_FRAG
	const notInBy, notOutBy, notSource, notDestination, notFragment, notProtocol = 1, 2, 8, 0x10, 0x20, 0x40
	operator := func(inverted byte) uint32 {
		return map[bool]uint32{false: unix.NFT_CMP_EQ, true: unix.NFT_CMP_NEQ}[e[entryInverted]&inverted != 0]
	}

	needsOutput := e[entryOutBy] != 0 && operator(notOutBy) == unix.NFT_CMP_EQ
	needsFragment := e[entryFlags]&isFragment != 0 && operator(notFragment) == unix.NFT_CMP_EQ
	if needsOutput || needsFragment {
		return nil, false
	}

	if size := bytes.Count(e[entryInByMask:][:unix.IFNAMSIZ], []byte{0xff}); size > 0 {
		r = Join(meta(unix.NFT_META_IIFNAME), compare(operator(notInBy), e[entryInBy:][:size]))
	}
	if protocol := e.number(entryProtocol); protocol != 0 {
		r = Join(r, meta(unix.NFT_META_L4PROTO), compare(operator(notProtocol), []byte{byte(protocol)}))
	}
	address := func(f Field, at int, inverted byte) Rule {
		mask := e[at+entryMasks:][:4]
		if binary.BigEndian.Uint32(mask) == 0 {
			return nil
		}
		return Join(loadAddress(reg0, f), bitwise(mask, make([]byte, 4)), compare(operator(inverted), e[at:][:4]))
	}
	r = Join(r, address(Source, entrySource, notSource), address(Destination, entryDestination, notDestination))

	for at := entryMatches; at < e.number(entryTarget); at += e.number(at) {
		m := e[at:][:e.number(at)]
		name := untilZero(m[extensionName:extensionRevision])
		r = Join(r, extension(name, uint32(m[extensionRevision]), m[extensionInfo:]))
	}
	return r, true
}

func (e legacyEntry) action(chains map[int]string) Rule {
	const isGoto = 2 // IPT_F_GOTO
	name, info := e.target()
	if name != "" {
		return expression("target", stringAttr(unix.NFTA_TARGET_NAME, name))
	}

	// A standard target is a negative verdict, or the offset at which to continue.
	const drop, accept, leave = -1, -2, -5
	code := int(int32(binary.NativeEndian.Uint32(info)))
	chain, isChain := chains[code]
	switch {
	case isChain && e[entryFlags]&isGoto != 0:
		return Do(ActionGoto, chain)
	case isChain:
		return Do(ActionJump, chain)
	}
	return Do(map[int]Action{drop: ActionRefuse, accept: ActionAccept, leave: ActionReturn}[code], "")
}
