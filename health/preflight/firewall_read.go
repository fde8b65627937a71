//go:build linux

package preflight

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// Firewall holds the packet filter rules of a machine, excluding Drover's own table.
type Firewall struct {
	rulesets []*ruleset
	iface    string     // interface with the node's address; "" if unknown
	pod      netip.Addr // an address in the pod network; invalid if unknown
	err      error      // why some rules could not be read
}

func readFirewall(ctx context.Context, addr netip.Addr) Firewall {
	f := Firewall{iface: interfaceOf(addr), pod: podAddress()}
	tables, err := filterTables(addr.Is6())
	if errors.Is(err, os.ErrPermission) {
		return Firewall{err: errors.New("only root can read the rules")}
	}
	add := func(r *ruleset, err error) {
		f.err = errors.Join(f.err, err)
		if err == nil {
			f.rulesets = append(f.rulesets, r)
		}
	}
	f.err = err
	iptables := "iptables"
	legacyTables := "/proc/net/ip_tables_names"
	if addr.Is6() {
		iptables = "ip6tables"
		legacyTables = "/proc/net/ip6_tables_names"
	}
	for _, t := range tables {
		if t.isIptables { // nft does not show the arguments of its extensions
			if r, err := readIptables(ctx, iptables+"-nft"); err == nil && r.chains["INPUT"] != nil {
				add(r, nil)
				continue
			}
		}
		r, err := readNft(ctx, t.family, t.name, addr.Is6())
		if err == nil {
			r.owned = t.owned
		}
		add(r, err)
	}
	// Listing a legacy table that does not exist would create it.
	if names, _ := os.ReadFile(legacyTables); slices.Contains(strings.Fields(string(names)), "filter") {
		add(readIptables(ctx, iptables+"-legacy"))
	}
	return f
}

// filterTable is an nftables table that has an input, forward or output chain.
type filterTable struct {
	family, name string
	isIptables   bool // the table and the chain have the names that iptables gives them
	owned        bool
}

// filterTables queries the kernel for the tables that filter packets. Most machines have none, so neither nft
// nor iptables needs to be installed.
func filterTables(ipv6 bool) (tables []filterTable, err error) {
	conn, err := nft.Open()
	if err != nil {
		return nil, err
	}
	families := map[int]string{unix.NFPROTO_INET: "inet", unix.NFPROTO_IPV4: "ip"}
	if ipv6 {
		families = map[int]string{unix.NFPROTO_INET: "inet", unix.NFPROTO_IPV6: "ip6"}
	}
	hooks := map[int]string{
		unix.NF_INET_LOCAL_IN: "INPUT", unix.NF_INET_FORWARD: "FORWARD", unix.NF_INET_LOCAL_OUT: "OUTPUT",
	}
	owned, ownedErr := conn.OwnedTables()
	chains, err := conn.Chains()
	for _, p := range chains {
		family := families[int(p.Table.Family)]
		name := p.Table.Name
		c := p.Chain
		builtIn, checked := hooks[int(c.Hook)]
		if family != "" && name != "drover" && c.Kind == "filter" && checked {
			isIptables := family != "inet" && name == "filter" && c.Name == builtIn
			tables = appendUnique(tables, filterTable{family, name, isIptables, slices.Contains(owned, p.Table)})
		}
	}
	return tables, errors.Join(ownedErr, err, conn.Close())
}

func readIptables(ctx context.Context, tool string) (*ruleset, error) {
	text, err := commandOutput(ctx, tool, "-w", "-S")
	return parseIptables(tool, string(text)), err
}

func readNft(ctx context.Context, family, name string, ipv6 bool) (*ruleset, error) {
	table := family + " " + name
	text, err := commandOutput(ctx, "nft", "-j", "list", "table", family, name)
	if err != nil {
		return nil, fmt.Errorf("read table %s: %w", table, err)
	}
	return parseNft(table, text, ipv6)
}

func commandOutput(ctx context.Context, program string, args ...string) ([]byte, error) {
	path := findProgram(program)
	if path == "" {
		return nil, fmt.Errorf("%s is not installed", program)
	}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.WaitDelay = time.Second
	text, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", program, errors.Join(ctx.Err(), err))
	}
	return text, nil
}

// podAddress returns an address in the pod network, whose unassigned addresses the agent routes to lo. It returns the
// zero value if the machine has no such route.
func podAddress() netip.Addr {
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}
	routes, _ := netlink.RouteList(lo, netlink.FAMILY_V4) // without an address, rules for sources may or may not match
	for _, r := range routes {
		if r.Dst != nil && r.Src != nil && r.Scope == netlink.SCOPE_UNIVERSE {
			first, _ := netip.AddrFromSlice(r.Dst.IP.To4())
			return first.Next()
		}
	}
	return netip.Addr{}
}

func interfaceOf(addr netip.Addr) string {
	all, _ := net.Interfaces() // without a name, rules for an interface may or may not match
	for _, i := range all {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr() == addr {
				return i.Name
			}
		}
	}
	return ""
}
