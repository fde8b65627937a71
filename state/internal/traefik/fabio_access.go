package traefik

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const maxNetworks = 100

// access translates the allow and deny options.
func (t *fabioTranslator) access(options map[string]string) {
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

	var texts []string
	for _, n := range networks {
		texts = append(texts, n.String())
	}
	switch {
	case allows:
		t.use("ipallowlist", "sourcerange", strings.Join(texts, ","))
	case t.allowed == nil:
		t.Deny = texts
	default:
		t.allowed.subtract(netip.PrefixFrom(netip.IPv4Unspecified(), 0), networks)
		t.allowed.subtract(netip.PrefixFrom(netip.IPv6Unspecified(), 0), networks)
		t.use("ipallowlist", "sourcerange", t.allowed.String())
	}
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

// complement lists the networks that a deny list leaves, separated by commas.
type complement struct {
	strings.Builder
	limit int // the list is incomplete if it is longer
}

// subtract adds the networks that cover the addresses of whole that are in none of the excluded networks.
func (c *complement) subtract(whole netip.Prefix, excluded []netip.Prefix) {
	excluded = slices.DeleteFunc(slices.Clone(excluded), func(n netip.Prefix) bool { return !n.Overlaps(whole) })
	covers := func(n netip.Prefix) bool { return n.Bits() <= whole.Bits() }
	if c.Len() > c.limit || slices.ContainsFunc(excluded, covers) {
		return
	}
	if len(excluded) == 0 {
		if c.Len() > 0 {
			c.WriteByte(',')
		}
		c.WriteString(whole.String())
		return
	}

	b := whole.Addr().AsSlice()
	b[whole.Bits()/8] |= 0x80 >> (whole.Bits() % 8)
	upper, _ := netip.AddrFromSlice(b)
	c.subtract(netip.PrefixFrom(whole.Addr(), whole.Bits()+1), excluded)
	c.subtract(netip.PrefixFrom(upper, whole.Bits()+1), excluded)
}
