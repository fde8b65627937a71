package preflight

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// Check names. Scripts depend on these values.
const (
	NameRunc         = "runc"
	NameCgroups      = "cgroups"
	NamePool         = "storage-pool"
	NameRestic       = "restic"
	NamePorts        = "ports"
	NameIngress      = "ingress"
	NameClock        = "clock"
	NameFirewall     = "firewall"
	NameDriver       = "driver"
	NamePodNetwork   = "pod-network"
	NameForwarding   = "forwarding"
	NameDNS          = "dns"
	NameTaskDNS      = "task-dns"
	NameTaskTraffic  = "task-traffic"
	NameExposure     = "exposure"
	NameAgent        = "agent"
	NameLeader       = "leader"
	NameReachability = "reachability"
	NameSkew         = "clock-skew"
)

func finding(check, status, format string, args ...any) api.Finding {
	return api.Finding{Check: check, Status: status, Message: fmt.Sprintf(format, args...)}
}

func withFix(f api.Finding, fix string, commands ...string) api.Finding {
	f.Fix, f.Commands = fix, commands
	return f
}

// List joins items for a message: "a, b and c".
func List[T any](items []T) string {
	var words []string
	for _, x := range items[:min(len(items), maxListed)] {
		words = append(words, fmt.Sprint(x))
	}
	if n := len(items) - len(words); n > 0 {
		words = append(words, fmt.Sprintf("%d more", n))
	}
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " and " + words[last]
	}
	return strings.Join(words, "")
}

func appendUnique[T comparable](list []T, x T) []T {
	if slices.Contains(list, x) {
		return list
	}
	return append(list, x)
}

// maxListed is the maximum number of items listed in a message.
const maxListed = 8
