package network

import (
	"encoding/json"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

const dockerConfigFile = "/etc/docker/daemon.json"

// FreeRange returns an address range for a new cluster that overlaps neither Docker's address pools nor any network
// this machine has a route to. It prefers the default range. If no range is free, it returns one that overlaps only a
// wider route, or else the default, so that the nodes report the conflict.
func FreeRange(routed bool) string {
	return freeRange(routed, slices.Concat(dockerPools(dockerConfigFile), policyRouted()))
}

func freeRange(routed bool, reserved []netip.Prefix) string {
	// Docker's default pools take up 172.17.0.0 to 172.31.255.255, and 192.168.0.0/16.
	candidates := []string{state.DefaultPodRange, "10.192.0.0/10", "198.18.0.0/15"}

	for _, keepWider := range []bool{true, false} {
		for _, pods := range candidates {
			c := Config{Range: netip.MustParsePrefix(pods), Routed: routed, KeepWiderRoutes: keepWider}
			if !slices.ContainsFunc(reserved, c.Range.Overlaps) && c.checkOverlap(&netlink.Handle{}) == nil {
				return pods
			}
		}
	}
	return state.DefaultPodRange
}

// dockerPools returns the networks that a configuration file of Docker reserves. Docker does not start with an invalid
// file, so there are none in that case.
func dockerPools(file string) (pools []netip.Prefix) {
	var config struct {
		Bridge string                  `json:"bip"`
		Pools  []struct{ Base string } `json:"default-address-pools"`
	}
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &config) != nil {
		return nil
	}

	networks := []string{config.Bridge}
	for _, p := range config.Pools {
		networks = append(networks, p.Base)
	}
	for _, network := range networks {
		if p, err := netip.ParsePrefix(network); err == nil {
			pools = append(pools, p.Masked())
		}
	}
	return pools
}

// policyRouted returns the networks in other routing tables than the main one, without default routes.
func policyRouted() (networks []netip.Prefix) {
	// If this fails, the node reports a diverted range later.
	routes, _ := netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{}, netlink.RT_FILTER_TABLE)
	for _, r := range routes {
		inOtherTable := r.Table != unix.RT_TABLE_MAIN && r.Table != unix.RT_TABLE_LOCAL
		if dst := destination(r); inOtherTable && r.Type != unix.RTN_THROW && dst.Bits() > 1 {
			networks = append(networks, dst)
		}
	}
	return networks
}
