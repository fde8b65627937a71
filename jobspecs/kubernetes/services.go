package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// serviceBlock is one port of a Service in one workload.
type serviceBlock struct {
	name     string
	spec     *serviceSpec // empty if the block only identifies the workload to network policies
	workload *workload
	port     servicePort
	target   portNumber
	index    *int // of the only pod that it selects

	tags    []string
	ingress *hclgen.Body
}

func (s *serviceSpec) isHeadless() bool {
	return s.ClusterIP == "None" || slices.Contains(s.ClusterIPs, "None")
}

func (s *serviceSpec) selector() *labelSelector {
	return &labelSelector{position: s.field("selector"), MatchLabels: s.Selector}
}

// blocksOf returns the blocks of one port.
func (s *serviceSpec) blocksOf(port portNumber) []*serviceBlock {
	return slices.DeleteFunc(slices.Clone(s.blocks), func(b *serviceBlock) bool { return b.port.Port != port })
}

func (c *converter) attachServices() {
	for o, s := range each[serviceSpec](c, "Service") {
		selector := s.selector()
		workloads := c.selected(o.namespace, selector)

		switch {
		case s.Type == "ExternalName":
			c.fail(s.field("type"), "ExternalName is not supported: services resolve only to allocations",
				"use the external name in the clients, and "+o.skipHint())
		case len(s.Selector) == 0:
			c.fail(selector.position, "a Service without a selector is not supported",
				"use the backend's address in the clients, and "+o.skipHint())
		case len(workloads) == 0:
			c.fail(selector.position, "selects no workload in the input"+c.namespaceHint(o),
				"add the workload or correct the labels, or "+o.skipHint())
		case len(s.Ports) == 0 && !s.isHeadless():
			c.fail(s.field("ports"), "is required", "list the ports, or set clusterIP: None")
		case dnsLabel(o.name, 63) != strings.ToLower(o.name):
			c.fail(o.meta.field("name"), "is not a DNS label", "use up to 63 letters, digits and hyphens")
		default:
			c.attachService(s, workloads)
		}
	}
}

func (c *converter) attachService(s *serviceSpec, workloads []*workload) {
	const maxPorts = 100
	if len(s.Ports) > maxPorts {
		c.fail(s.field("ports"), fmt.Sprintf("has more than %d elements", maxPorts), "use hostNetwork for port ranges")
		return
	}
	if !c.spend(s.position, 16*nodeCost*len(workloads)*(1+len(s.Ports))) {
		return
	}

	if s.ClusterIP != "" && !s.isHeadless() {
		c.note(s.field("clusterIP"), "omitted: Drover assigns the address, so clients must use the name")
	}
	if s.object.meta.Annotations["service.alpha.kubernetes.io/tolerate-unready-endpoints"] == "true" {
		s.PublishNotReadyAddresses = true
	}

	for _, w := range workloads {
		blocks := c.portBlocks(s, w)
		if len(blocks) == 0 && s.isHeadless() {
			blocks = []*serviceBlock{{name: s.object.name, spec: s, workload: w}}
		}

		index := c.serviceIndex(s, w)
		for _, b := range blocks {
			b.index = index
		}
		w.services, s.blocks = append(w.services, blocks...), append(s.blocks, blocks...)
	}

	if len(s.blocks) == 0 {
		c.fail(s.Ports[0].field("targetPort"), "no selected container has this port",
			"write a number, or the name of a container's port")
	}
}

func (c *converter) portBlocks(s *serviceSpec, w *workload) (blocks []*serviceBlock) {
	containers := w.containers()

	targets := map[portNumber]portNumber{}
	for _, p := range s.Ports {
		target := p.Port
		if cmp.Or(p.TargetPort, "0") != "0" {
			target = findPort(p.TargetPort, containers...)
		}

		switch other := targets[p.Port]; {
		case p.Port == 0:
			c.fail(p.field("port"), "invalid value", "write a number from 1 to 65535")
		case target == 0:
			c.note(p.field("targetPort"), fmt.Sprintf("%s has no port %s, and gets no traffic from port %d", w,
				shorten(p.TargetPort), p.Port))
		case other == 0:
			targets[p.Port] = target
			blocks = append(blocks, &serviceBlock{name: s.object.name, spec: s, workload: w, port: p, target: target})
		case other != target:
			c.fail(p.field("targetPort"), "a port has the same target for TCP and UDP", "use two Services")
		}
	}
	return blocks
}

func (c *converter) writeService(s *serviceBlock, b *hclgen.Body) {
	b.Set("name", s.name)
	if s.target != 0 {
		b.Set("port", strconv.Itoa(int(s.target)))
		setUnless(b, "listen", s.port.Port, s.target)
	}

	b.SetNonEmpty("headless", s.spec.isHeadless())
	b.SetNonEmpty("publish_not_ready", s.spec.PublishNotReadyAddresses)
	b.SetNonEmpty("sticky", s.spec.SessionAffinity == "ClientIP")
	b.SetNonEmpty("tags", s.tags)

	s.writeSelector(b.OptionalBlock("selector"))
	s.writeSRVNames(b.OptionalBlock("meta"))
	if s.ingress != nil {
		b.Block("ingress").Append(s.ingress)
	}
}
