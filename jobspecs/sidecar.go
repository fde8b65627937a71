package jobspecs

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/drover-io/drover/internal/values"
)

// bypassSidecar points the ports and checks that lead to a service's Connect sidecar at its task, because Drover runs
// no sidecar. network is that of the service's group, or nil.
func (c *collector) bypassSidecar(s, network *node) {
	c.dropSidecarChecks(s)
	connect := s.child("connect")
	for _, k := range s.all("check") {
		switch {
		case k.attrs["expose"].value != true:
		case connect == nil || s.str("port") == "":
			c.ignore(k, "expose", "it applies only to a service with a port and a connect block")
		default:
			delete(k.attrs, "port") // the sidecar would forward from that port to the service's
		}
	}
	if connect != nil && connect.child("sidecar_service") != nil {
		c.bypassProxy(s, network, connect.child("sidecar_service").child("proxy"))
	}
	for _, k := range s.all("check") {
		delete(k.attrs, "expose")
	}
}

// bypassProxy applies and removes the port settings of a proxy block, which may be nil.
func (c *collector) bypassProxy(s, network, proxy *node) {
	if proxy != nil {
		c.localServicePort(s, network, proxy.attrs["local_service_port"])
		c.exposePaths(network, proxy.attrs["expose"])
		delete(proxy.attrs, "local_service_port")
		delete(proxy.attrs, "expose")
	}
}

// dropSidecarChecks removes the checks of a service that probe the port of its Connect sidecar.
func (c *collector) dropSidecarChecks(s *node) {
	s.children = slices.DeleteFunc(s.children, func(k *node) bool {
		ofSidecar := k.Name() == "check" && s.child("connect") != nil && k.str("port") == "connect-proxy-"+s.str("name")
		if ofSidecar {
			c.warnf(k.at, "check is ignored: it probes the sidecar proxy, and Drover runs none")
		}
		return ofSidecar
	})
}

// localServicePort makes the port at which the sidecar would reach the task the service's port, unless the service
// names another fixed port.
func (c *collector) localServicePort(s, network *node, local attr) {
	want, _ := local.value.(int64)
	if want == 0 || s.attrs["port"].invalid {
		return
	}
	fixed, _ := strconv.ParseInt(s.str("port"), 10, 64) // 0 for a label
	if port := network.labelled("port", s.str("port")); port != nil {
		to, _ := port.attrs["to"].value.(int64)
		static, _ := port.attrs["static"].value.(int64)
		fixed = cmp.Or(max(to, 0), static)
	}
	switch fixed {
	case want:
	case 0:
		for _, k := range s.all("check") { // checks that bypass the sidecar keep their port
			if k.attrs["expose"].value != true && k.str("port") == "" && s.str("port") != "" {
				k.attrs["port"] = s.attrs["port"]
			}
		}
		s.attrs["port"] = attr{value: strconv.FormatInt(want, 10), at: local.at}
	default:
		c.warnf(local.at, "local_service_port is ignored: Drover runs no sidecar proxy, so upstreams connect to the "+
			"service's port, %d", fixed)
	}
}

// exposePaths maps the ports on which the sidecar would serve single paths to the ports of the task.
func (c *collector) exposePaths(network *node, expose attr) {
	block := blockOf(expose.value)
	for _, key := range []string{"path", "Path", "Paths"} { // HCL, and both names in JSON
		paths, _ := block[key].([]any)
		for _, entry := range paths {
			path := blockOf(entry)
			label, _ := values.String(either(path, "listener_port", "ListenerPort"))
			to, err := values.Int(either(path, "local_path_port", "LocalPathPort"))
			port := network.labelled("port", label)
			if port == nil || err != nil || to < 1 {
				c.warnf(expose.at, "an exposed path is ignored: it needs a local_path_port, and a port of the group "+
					"as its listener_port")
				continue
			}
			port.attrs["to"] = attr{value: to, at: expose.at}
			c.warnf(expose.at, "port %q leads to all paths of port %d, not only to the exposed ones: Drover runs no "+
				"sidecar proxy", label, to)
		}
	}
}

// either returns the value of a key in a schemaless block by its HCL name or its JSON name.
func either(block map[string]any, hclName, jsonName string) any {
	if v, ok := block[hclName]; ok {
		return v
	}
	return block[jsonName]
}
