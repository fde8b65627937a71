package regions

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/state"
)

// Gateways returns the addresses of up to MaxGateways nodes that can accept traffic from other regions. It agrees with
// GatewayAddr.
func Gateways(snap *state.Snapshot) (addrs []netip.Addr) {
	usesSites := false
	for n := range snap.PresentNodes() {
		usesSites = usesSites || !n.Location().IsZero()
	}

	for n := range snap.PresentNodes() {
		switch v, listed := n.NetNode(); {
		case !listed || !canBeGateway(n):
		case v.Public.IsValid():
			addrs = append(addrs, v.Public)
		case !usesSites:
			addrs = append(addrs, v.HostIP)
		}

		if len(addrs) == MaxGateways {
			break
		}
	}
	return addrs
}

func canBeGateway(n *state.Node) bool {
	_, runsContainers := n.Drivers["containerd"]
	hasEdge := runsContainers && n.HasPods()

	works := n.Status == state.NodeStatusReady && n.Impairment() == "" && !n.HasCondition(state.ConditionGatewayFailing)
	return hasEdge && works
}

// Failover describes a service port that has a failover but no usable endpoint in this region.
type Failover struct {
	Port int
	// Region is the first region in which the port was last known to be ready, or "" if there is none. A region that
	// the leader can reach takes precedence.
	Region string
	// Unreachable is set if the leader cannot reach Region.
	Unreachable bool
	// Blocked is set if a node reports that it cannot send traffic to Region.
	Blocked bool
	// Stranded is set if the port has ready endpoints, but only on nodes that are disconnected or isolated.
	Stranded bool
	// Doubtful is state.ReadyPort.Doubtful in Region.
	Doubtful bool
}

// ActiveFailovers returns the ports of a service whose traffic cannot be served in this region, and has a failover.
func ActiveFailovers(snap *state.Snapshot, k state.ServiceKey) (out []Failover) {
	row := snap.ServiceName(k.Namespace, k.Name)
	if !snap.Paired() || row == nil {
		return nil
	}

	var blocks []state.NetFailover
	var jobs []*state.Job
	for _, id := range row.Jobs {
		j := snap.Job(k.Namespace, id)
		exports, failovers := j.RegionPorts()
		if len(exports)+len(failovers) > 0 {
			jobs = append(jobs, j)
		}
		blocks = append(blocks, slices.DeleteFunc(failovers, func(f state.NetFailover) bool { return f.Key() != k })...)
	}
	if len(blocks) == 0 || len(snap.OnDemandGroups(k)) > 0 {
		return nil
	}

	covered := map[int]bool{}
	for _, port := range snap.AmbiguousPorts(jobs) {
		covered[port.Port] = covered[port.Port] || port.Key() == k // it has no failover
	}
	ready, reachable := readyPorts(snap, k)
	maps.Copy(covered, reachable)

	_, backends := snap.PortBackends(jobs)
	for _, block := range blocks {
		block.Backend = backends[block.ServicePort]
		if covered[block.Port] {
			continue
		}
		covered[block.Port] = true

		f := failoverOf(snap, &block)
		f.Stranded = ready[block.Port]
		out = append(out, f)
	}
	return out
}

// readyPorts returns the ports of a service that have a ready endpoint, and those that have one on a node that is not
// known to be cut off.
func readyPorts(snap *state.Snapshot, k state.ServiceKey) (ready, reachable map[int]bool) {
	ready, reachable = map[int]bool{}, map[int]bool{}
	for _, o := range snap.Offers(k.Namespace, k.Name) {
		n := snap.Node(o.NodeID)
		if o.Why != "" || n == nil {
			continue
		}

		ready[o.Listen()] = true
		if !IsCutOff(n.Impairment(), int(o.Slot)) {
			reachable[o.Listen()] = true
		}
	}
	return ready, reachable
}

// IsCutOff reports whether an impairment of its node may keep traffic from the endpoint in a slot.
func IsCutOff(node state.Impairment, slot int) bool {
	return node == state.ImpairedDisconnected || node == state.ImpairedIsolated && slot > 0
}

func failoverOf(snap *state.Snapshot, block *state.NetFailover) Failover {
	targets := Targets(snap, block)
	if len(targets) == 0 {
		return Failover{Port: block.Port}
	}

	reachable := func(name string) bool { return snap.Peer(name).Status != state.PeerUnreachable }
	i := slices.IndexFunc(targets, reachable)
	region := targets[max(0, i)]
	return Failover{Port: block.Port, Region: region, Unreachable: i < 0, Blocked: isBlocked(snap, region),
		Doubtful: FindReady(snap.Peer(region).Ready, block.ServicePort).Doubtful}
}

func isBlocked(snap *state.Snapshot, region string) bool {
	failing := func(c state.Condition) bool { return c.Code == state.ConditionFailoverFailing && c.Subject == region }
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusReady && slices.ContainsFunc(n.Conditions, failing) {
			return true
		}
	}
	return false
}

// String describes where the port's traffic goes, as a sentence.
func (f Failover) String() string {
	switch {
	case f.Region == "" && f.Stranded:
		return fmt.Sprintf("Port %d has endpoints only on disconnected or isolated nodes, and no region to fail over "+
			"to. Requests may be failing.", f.Port)
	case f.Region == "":
		return fmt.Sprintf("Port %d cannot fail over: none of its regions has a ready endpoint that is exported to "+
			"this region by a matching service block.", f.Port)
	case f.Doubtful:
		return fmt.Sprintf("Port %d should fail over to region %s, but that has only preview canaries, or endpoints "+
			"on disconnected or isolated nodes. Requests may be failing.", f.Port, f.Region)
	case f.Blocked:
		return fmt.Sprintf("Port %d should fail over to region %s, but a node cannot send traffic there.", f.Port,
			f.Region)
	case f.Stranded:
		return fmt.Sprintf("Port %d has endpoints only on disconnected or isolated nodes. Nodes that cannot reach "+
			"them fail over to region %s.", f.Port, f.Region)
	case f.Unreachable:
		return fmt.Sprintf("Port %d fails over to region %s, whose servers are unreachable.", f.Port, f.Region)
	}
	return fmt.Sprintf("Port %d fails over to region %s.", f.Port, f.Region)
}
