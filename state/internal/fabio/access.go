package fabio

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const maxNetworks = 100

// access translates the allow and deny options to a list of allowed networks.
func (t *translator) access(options map[string]string) {
	allow, allows := options["allow"]
	deny, denies := options["deny"]
	if !allows && !denies {
		return
	}
	networks, err := parseNetworks(allow + deny)
	if allows && denies {
		err = errors.New("they cannot be combined")
	}
	if err != nil {
		t.Closed = "invalid allow or deny option: " + err.Error()
		return
	}
	if denies {
		networks = slices.Concat(subtract(netip.PrefixFrom(netip.IPv4Unspecified(), 0), networks),
			subtract(netip.PrefixFrom(netip.IPv6Unspecified(), 0), networks))
	}
	var texts []string
	for _, n := range networks {
		texts = append(texts, n.String())
	}
	t.use("ipallowlist", "sourcerange", strings.Join(texts, ","))
}

// parseNetworks parses a list such as ip:10.0.0.0/8,ip:192.0.2.7.
func parseNetworks(list string) (all []netip.Prefix, err error) {
	for item := range strings.SplitSeq(list, ",") {
		text, isIP := strings.CutPrefix(item, "ip:")
		n, err := netip.ParsePrefix(text)
		if ip, ipErr := netip.ParseAddr(text); ipErr == nil {
			n, err = ip.Unmap().Prefix(ip.Unmap().BitLen())
		}
		if !isIP || err != nil || n.Addr().Is4In6() {
			return nil, fmt.Errorf("expected a network such as ip:10.0.0.0/8, got %.64q", item)
		}
		if all = append(all, n.Masked()); len(all) > maxNetworks {
			return nil, fmt.Errorf("more than %d networks", maxNetworks)
		}
	}
	return all, nil
}

// subtract returns the networks that cover the addresses of whole that are in none of the excluded networks.
func subtract(whole netip.Prefix, excluded []netip.Prefix) []netip.Prefix {
	excluded = slices.DeleteFunc(slices.Clone(excluded), func(n netip.Prefix) bool { return !n.Overlaps(whole) })
	if len(excluded) == 0 {
		return []netip.Prefix{whole}
	}
	if slices.ContainsFunc(excluded, func(n netip.Prefix) bool { return n.Bits() <= whole.Bits() }) {
		return nil
	}
	b := whole.Addr().AsSlice()
	b[whole.Bits()/8] |= 0x80 >> (whole.Bits() % 8)
	upper, _ := netip.AddrFromSlice(b)
	return append(subtract(netip.PrefixFrom(whole.Addr(), whole.Bits()+1), excluded),
		subtract(netip.PrefixFrom(upper, whole.Bits()+1), excluded)...)
}
