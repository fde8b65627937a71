package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// Connect says which services the allocations of a group call at addresses of their own. It has the form that job files
// have for Consul's service mesh; here the kernel leads there, without sidecars.
type Connect struct {
	SidecarService *SidecarService `json:",omitempty"`
}

// SidecarService is what a job file says of the sidecar that there is none of.
type SidecarService struct {
	Proxy *SidecarProxy `json:",omitempty"`
}

// SidecarProxy has the upstreams.
type SidecarProxy struct {
	Upstreams []Upstream `json:",omitempty"`
}

// Upstream is a service that the tasks of an allocation reach at their own localhost.
type Upstream struct {
	DestinationName      string
	DestinationNamespace string `json:",omitempty"` // "" is the job's own
	LocalBindAddress     string `json:",omitempty"` // "" is 127.0.0.1
	LocalBindPort        int
}

// maxUpstreams bounds those of a group.
const maxUpstreams = 100

// Service is what the upstream leads to, for a job of a namespace.
func (u *Upstream) Service(namespace string) ServiceKey {
	return ServiceKey{cmp.Or(u.DestinationNamespace, namespace), u.DestinationName}
}

// Address is where tasks reach it.
func (u *Upstream) Address() string { return cmp.Or(u.LocalBindAddress, "127.0.0.1") }

// Upstreams are those of all services of the group.
func (g *TaskGroup) Upstreams() (out []Upstream) {
	for _, s := range g.AllServices() {
		out = append(out, s.upstreams()...)
	}
	return out
}

func (s *Service) upstreams() []Upstream {
	if s.Connect == nil || s.Connect.SidecarService == nil || s.Connect.SidecarService.Proxy == nil {
		return nil
	}
	return s.Connect.SidecarService.Proxy.Upstreams
}

// connect checks the upstreams of a service.
func (v validation) connect(at string, s *Service, g *TaskGroup) {
	at += ".connect.sidecar_service.proxy.upstreams"
	upstreams := s.upstreams()
	if len(upstreams) == 0 {
		return
	}
	if g.network().Mode != NetworkBridge {
		v.refuse(at, "tasks that share the node's network have no localhost of their own; write network { mode = %q }",
			NetworkBridge)
	}
	v.atMost(at, len(upstreams), maxUpstreams)
	for i := range upstreams[:min(len(upstreams), maxUpstreams)] {
		u, at := &upstreams[i], fmt.Sprintf("%s[%d]", at, i)
		v.otherService(at+".destination_name", u.DestinationName)
		if u.DestinationNamespace != "" {
			v.name(at+".destination_namespace", u.DestinationNamespace)
		}
		if ip, err := netip.ParseAddr(u.Address()); err != nil || !ip.Is4() || !ip.IsLoopback() {
			v.refuse(at+".local_bind_address", "%q is not an address of localhost, such as 127.0.0.1",
				truncate(u.LocalBindAddress, maxNameBytes))
		}
		v.between(at+".local_bind_port", u.LocalBindPort, 1, 1<<16-1, "")
		all := g.Upstreams()
		first := slices.IndexFunc(all, func(o Upstream) bool { return o.LocalBindPort == u.LocalBindPort })
		if all[first] != *u {
			v.refuse(at+".local_bind_port", "port %d leads to %s already", u.LocalBindPort, all[first].DestinationName)
		}
	}
}
