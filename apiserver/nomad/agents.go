package nomad

import (
	"net"
	"strconv"

	"github.com/drover-io/drover/api"
)

// member is a server known through gossip.
type member struct {
	Name   string
	Addr   string
	Port   int
	Tags   map[string]string
	Status string
}

func memberOf(m api.Member) member {
	out := member{Name: m.Name, Addr: m.Addr, Port: m.Port, Status: m.Status, Tags: map[string]string{
		"role": "nomad", "id": m.ID, "region": m.Region, "dc": m.Datacenter, "build": m.Version,
	}}
	if host, port, err := net.SplitHostPort(m.PeerAddr); err == nil {
		out.Tags["rpc_addr"], out.Tags["port"] = host, port
	}
	if m.Status == api.MemberSuspect {
		out.Status = api.MemberAlive // not declared failed yet
	}
	return out
}

// membersOf omits workers, because Nomad lists only servers as members.
func membersOf(m api.MembersResponse) any {
	var out struct {
		ServerName, ServerRegion, ServerDC string
		Members                            []member
	}
	out.ServerName = m.ServerName
	out.ServerRegion = m.ServerRegion
	out.ServerDC = m.ServerDC
	for _, agent := range m.Members {
		if agent.Server {
			out.Members = append(out.Members, memberOf(agent))
		}
	}
	return out
}

// self is Nomad's agent description, with the configuration fields that clients read.
type self struct {
	Config map[string]any               `json:"config"`
	Member member                       `json:"member"`
	Stats  map[string]map[string]string `json:"stats"`
}

func selfOf(s api.AgentSelf) self {
	host, port, _ := net.SplitHostPort(s.GossipAddr) // "" without gossip
	n, _ := strconv.Atoi(port)
	out := self{Stats: s.Stats, Member: memberOf(api.Member{ID: s.NodeID, Name: s.Name, Addr: host, Port: n,
		Status: api.MemberAlive, Region: s.Region, Datacenter: s.Datacenter, Version: s.Version, PeerAddr: s.PeerAddr})}
	enabled := func(on bool) map[string]bool { return map[string]bool{"Enabled": on} }
	out.Config = map[string]any{
		"Name": s.Name, "NodeName": s.Name, "Region": s.Region, "Datacenter": s.Datacenter, "DataDir": s.DataDir,
		"Version": map[string]string{"Version": s.Version}, "ACL": enabled(false),
		"Server": enabled(s.Server), "Client": enabled(s.Client),
		"AdvertiseAddrs": map[string]string{"HTTP": s.HTTPAddr, "RPC": s.PeerAddr, "Serf": s.GossipAddr},
	}
	if out.Stats == nil {
		out.Stats = map[string]map[string]string{}
	}
	if s.Client {
		out.Stats["client"] = map[string]string{"node_id": s.NodeID}
	}
	return out
}
