package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// With Network.DockerDNS, each index of a service with aliases has a service IP, which forwards all traffic to the
// allocation with that index. A ServiceName row named SERVICE/JOB/INDEX reserves the address. No service can have such
// a name.

// maxReplicaAddresses limits the service IPs that the replicas of one job version reserve.
const maxReplicaAddresses = 1000

// NetReplica is one index of a job's service.
type NetReplica struct {
	Index   int
	Number  int      `json:",omitempty"` // see ServiceAddr; 0 if it has no service IP
	Pods    []NetPod `json:",omitempty"` // its allocations, by preference; several during an update
	PerNode bool     `json:",omitempty"` // it belongs to a system job, so clients prefer their node's allocation

	Hostnames []string `json:",omitempty"` // of each of Pods
}

// UsesDockerDNS reports whether the group sets Network.DockerDNS.
func (g *TaskGroup) UsesDockerDNS() bool { return g.network().DockerDNS }

func replicaName(service, job string, index int) string {
	return fmt.Sprintf("%s/%s/%d", service, job, index)
}

func (s *ServiceName) isReplica() bool { return strings.Contains(s.Name, "/") }

// replicaNames returns the names of the rows that the job's replicas need, including those that the autoscaler may add.
// It stops once they exceed maxReplicaAddresses.
func (j *Job) replicaNames() (names []string) {
	if j.ParentID != "" { // nothing limits the number of runs, so they could take all addresses
		return nil
	}

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if !g.UsesDockerDNS() {
			continue
		}

		count := max(g.Count, 1)
		if g.Scaling != nil {
			count = max(count, g.Scaling.Max)
		}
		for _, def := range g.sharedServices() {
			if len(def.Aliases) == 0 {
				continue
			}
			for index := range min(count, maxReplicaAddresses+1-len(names)) {
				names = append(names, replicaName(def.Name, j.ID, index))
			}
		}
	}
	return names
}

// addressNames returns the sorted names of all rows that a job version reserves.
func (j *Job) addressNames() []string {
	return sortedSet(append(j.serviceNames(), j.replicaNames()...))
}

// netReplicas returns the indexes of a job's service that have allocations, in ascending order. If none has, it returns
// the first index, so that clients can resolve the name before the service starts.
func (s *Snapshot) netReplicas(row *ServiceName, job string, offers []Offer) (out []NetReplica) {
	replica := func(index int) NetReplica {
		r := NetReplica{Index: index}
		if reserved := s.ServiceName(row.Namespace, replicaName(row.Name, job, index)); reserved != nil {
			r.Number = reserved.Number
		}
		return r
	}

	var own []*Offer
	for i := range offers {
		if o := &offers[i]; o.JobID == job && s.hasAliasedPod(o) {
			own = append(own, o)
		}
	}
	if len(own) == 0 {
		return []NetReplica{replica(0)}
	}

	// Without checks, a replacement is ready before it listens. The older allocation serves until it is stopped.
	slices.SortStableFunc(own, func(a, b *Offer) int {
		return cmp.Or(a.Index-b.Index, s.replicaRank(a)-s.replicaRank(b), cmp.Compare(a.CreateIndex, b.CreateIndex))
	})
	for _, o := range own {
		if len(out) == 0 || out[len(out)-1].Index != o.Index {
			out = append(out, replica(o.Index))
		}

		r := &out[len(out)-1]
		r.Pods, r.PerNode = append(r.Pods, NetPod{s.Node(o.NodeID).Number, int(o.Slot)}), OnEveryNode(o.JobType)
		r.Hostnames = append(r.Hostnames, s.hostname(o))
	}
	return out
}

// replicaRank orders the allocations of one index. The lowest rank receives the traffic.
func (s *Snapshot) replicaRank(o *Offer) int {
	switch {
	case o.ClientStatus != ClientRunning && o.TerminalDesired():
		return 5
	case o.ClientStatus != ClientRunning:
		return 4
	case o.TerminalDesired():
		return 3
	case o.Why != "":
		return 2
	case s.Node(o.NodeID).Impairment() != "":
		return 1
	}
	return 0
}

// dockerDNS checks the settings that Network.DockerDNS depends on.
func (v validation) dockerDNS(n *Network) {
	if n.DockerDNS && n.Mode != NetworkBridge {
		v.errorf("network.docker_dns", "requires allocations with their own address; set mode = %q", NetworkBridge)
	}
}

// replicaAliases rejects groups that would share their replicas' addresses, although their aliases differ.
func (v validation) replicaAliases(j *Job) {
	type block struct {
		group   *TaskGroup
		aliases []string
	}

	first, differs, stable := map[string]block{}, map[string]string{}, map[string]bool{}
	j.eachService(func(g *TaskGroup, def *Service) {
		if len(def.Aliases) == 0 {
			return
		}

		stable[def.Name] = stable[def.Name] || g.UsesDockerDNS()
		if b, seen := first[def.Name]; !seen {
			first[def.Name] = block{g, def.Aliases}
		} else if b.group != g && !slices.Equal(b.aliases, def.Aliases) {
			differs[def.Name] = g.Name
		}
	})

	for _, name := range sortedKeys(differs) {
		if stable[name] {
			v.errorf("service", "groups %.128q and %.128q have a service %.128q with different aliases, which "+
				"network.docker_dns cannot tell apart; rename one service", first[name].group.Name, differs[name], name)
		}
	}
}
