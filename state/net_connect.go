package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// Connect lists the services that a group's tasks reach through localhost. It uses the job file syntax of Consul's
// service mesh, but the kernel forwards the connections and no sidecar runs.
type Connect struct {
	SidecarService *SidecarService `json:",omitempty"`
}

// SidecarService is the sidecar_service block. It only holds the proxy block.
type SidecarService struct {
	Proxy *SidecarProxy `json:",omitempty"`
}

// SidecarProxy is the proxy block, which lists the upstreams.
type SidecarProxy struct {
	Upstreams []Upstream `json:",omitempty"`
}

// Upstream is a service that the tasks of an allocation reach at a localhost port.
type Upstream struct {
	DestinationName      string `diff:",label"`
	DestinationNamespace string `json:",omitempty"` // "" means the job's namespace
	LocalBindAddress     string `json:",omitempty"` // "" means 127.0.0.1
	LocalBindPort        int
}

// maxUpstreams limits the upstreams of a service.
const maxUpstreams = 100

// Service returns the destination of the upstream for a job in the given namespace.
func (u *Upstream) Service(namespace string) ServiceKey {
	return ServiceKey{cmp.Or(u.DestinationNamespace, namespace), u.DestinationName}
}

// Address returns the local IP address at which tasks reach the upstream.
func (u *Upstream) Address() string { return cmp.Or(u.LocalBindAddress, "127.0.0.1") }

// Upstreams returns the upstreams of all services of the group.
func (g *TaskGroup) Upstreams() (out []Upstream) {
	for _, s := range g.sharedServices() {
		out = append(out, s.upstreams()...)
	}
	return out
}

func (s *Service) hasSidecar() bool { return s.Connect != nil && s.Connect.SidecarService != nil }

func (s *Service) upstreams() []Upstream {
	if !s.hasSidecar() || s.Connect.SidecarService.Proxy == nil {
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
		v.errorf(at, "upstreams require a private network namespace; set network { mode = %q }",
			NetworkBridge)
	}
	v.atMost(at, len(upstreams), maxUpstreams)
	for i := range upstreams[:min(len(upstreams), maxUpstreams)] {
		u, at := &upstreams[i], fmt.Sprintf("%s[%d]", at, i)
		v.serviceReference(at+".destination_name", u.DestinationName)
		if u.DestinationNamespace != "" {
			v.name(at+".destination_namespace", u.DestinationNamespace)
		}
		if ip, err := netip.ParseAddr(u.Address()); err != nil || !ip.Is4() || !ip.IsLoopback() {
			v.errorf(at+".local_bind_address", "%q is not an IPv4 loopback address, such as 127.0.0.1",
				truncate(u.LocalBindAddress, maxNameBytes))
		}
		v.between(at+".local_bind_port", u.LocalBindPort, 1, 1<<16-1, "")
		all := g.Upstreams()
		first := slices.IndexFunc(all, func(o Upstream) bool { return o.LocalBindPort == u.LocalBindPort })
		if all[first] != *u {
			v.errorf(at+".local_bind_port", "port %d is already used by upstream %s", u.LocalBindPort,
				all[first].DestinationName)
		}
	}
}
