package state

import "slices"

// Impairment is what the cluster already knows to be wrong with a node. Its peers do not report their paths to it, so
// that one failure does not cause a log entry for every node.
type Impairment string

// Impairments.
const (
	ImpairedDown         Impairment = "down"         // the node or its pod network is down
	ImpairedDisconnected Impairment = "disconnected" // its allocations may still be running
	ImpairedIsolated     Impairment = "isolated"     // it has ConditionPodNetworkIsolated
)

// Impairment returns the node's impairment, or "" if it has none.
func (n *Node) Impairment() Impairment {
	switch {
	case n.Status == NodeStatusDown:
		return ImpairedDown
	case n.Status != NodeStatusReady: // precedes the next case, because its peers expect a ready node to respond
		return ImpairedDisconnected
	case n.HasPods() && !n.PodsWork():
		return ImpairedDown
	case n.HasCondition(ConditionPodNetworkIsolated):
		return ImpairedIsolated
	}
	return ""
}

// ImpairedDigest returns a hash of Impaired, Isolation, Regions, Relays, Access and the nodes' locations. The other
// digests omit them, because level 4 agents do.
func (t *NetTable) ImpairedDigest() (sum uint64) {
	if t.Isolation != nil {
		sum = t.Isolation.Digest
	}
	if t.Regions != nil {
		sum += t.Regions.Digest
	}
	for number, impairment := range t.Impaired {
		s := newHasher()
		s.numbers(number)
		s.texts(string(impairment))
		sum += s.Sum64()
	}
	return sum + t.sitesDigest() + accessDigest(t.Access)
}

// Avoids reports whether an endpoint is behind a dead path. Endpoints in the host network of this site do not use
// that path, so they are avoided only if their node is also disconnected or unverified.
func (t *NetTable) Avoids(e Endpoint) bool {
	_, dead := slices.BinarySearch(t.DeadPaths, e.Node)
	return dead && (e.Slot > 0 || t.Tunnels(e.Node) || t.Impaired[e.Node] == ImpairedDisconnected)
}

// Reaches reports whether a selected endpoint is not behind a dead path. If none is, another region takes precedence
// over the results of Reachable and Nearest.
func (t *NetTable) Reaches(all []Endpoint, selects func(*Endpoint) bool) bool {
	for i := range all {
		if selects(&all[i]) && !t.Avoids(all[i]) {
			return true
		}
	}
	return false
}

// Reachable omits the endpoints that are behind dead paths, unless that leaves none that the caller selects. A nil
// function selects all. The result may contain endpoints that are not selected, and must not be modified.
func (t *NetTable) Reachable(all []Endpoint, selects func(*Endpoint) bool) []Endpoint {
	if len(t.DeadPaths) == 0 || !slices.ContainsFunc(all, t.Avoids) {
		return all
	}

	left := slices.DeleteFunc(slices.Clone(all), t.Avoids)
	for i := range left {
		if selects == nil || selects(&left[i]) {
			return left
		}
	}
	return all
}
