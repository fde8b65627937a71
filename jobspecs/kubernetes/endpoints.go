package kubernetes

import (
	"cmp"
	"maps"
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

// writeEndpoint writes what the Services of this and later versions need to know about a pod.
func (c *converter) writeEndpoint(w *workload, pod *hclgen.Body) {
	hasHostname := w.isIndexed() || w.pod.Hostname != ""
	if subdomain := w.subdomain(); hasHostname && subdomain != "" {
		pod.Set("dns_name", c.value(w.pod.position, w.ownHostname()+literal("."+string(subdomain))))
	}

	pod.SetNonEmpty("labels", w.withPullLabels(w.versionLabels(w.podMeta.Labels)))
	pod.SetNonEmpty("ports", w.namedPorts())
}

func (w *workload) subdomain() dnsName {
	if w.stateful != nil {
		return w.stateful.ServiceName
	}
	return w.pod.Subdomain
}

// rollsOut reports whether pods of several templates can run at once.
func (w *workload) rollsOut() bool { return w.jobType != state.JobTypeBatch && w.kind != "Pod" }

// versionLabels returns the labels that may differ between the workload's templates. Those in its selector cannot.
func (w *workload) versionLabels(labels map[string]string) map[string]string {
	selector := w.root.field("spec", "selector") // defaults to all labels
	if !w.rollsOut() || isEmpty(selector.node) {
		return nil
	}

	labels = maps.Clone(labels)
	for key := range w.indexLabels(0) {
		delete(labels, key)
	}
	if fixed := resolve(selector.field("matchLabels").node); fixed != nil {
		for i := 0; i < len(fixed.Content); i += 2 {
			delete(labels, fixed.Content[i].Value)
		}
	}
	return labels
}

// namedPorts returns the ports whose numbers may differ between the workload's templates.
func (w *workload) namedPorts() map[string]string {
	ports := map[string]string{}
	for _, ct := range w.containers() {
		for _, p := range ct.Ports {
			if p.Name != "" && p.ContainerPort != 0 && w.rollsOut() {
				ports[p.Name] = cmp.Or(ports[p.Name], strconv.Itoa(int(p.ContainerPort)))
			}
		}
	}
	return ports
}

func (s *serviceBlock) writeSelector(b *hclgen.Body) {
	if s.index != nil {
		b.Set("index", *s.index)
	}

	b.SetNonEmpty("labels", s.workload.versionLabels(s.spec.Selector))
	if isName := strings.Trim(s.port.TargetPort, "0123456789") != ""; isName && s.workload.rollsOut() {
		b.Set("port", s.port.TargetPort)
	}
}

// writeSRVNames names the port for both protocols, which share a block.
func (s *serviceBlock) writeSRVNames(meta *hclgen.Body) {
	var names []string
	for _, p := range s.spec.Ports {
		if p.Port == s.port.Port && p.Name != "" {
			names = append(names, "_"+string(p.Name)+"._"+strings.ToLower(cmp.Or(p.Protocol, "TCP")))
		}
	}

	meta.SetNonEmpty(state.MetaPortName, string(s.port.Name))
	if len(names) > 1 || s.port.Protocol == "UDP" {
		meta.SetNonEmpty(state.MetaSRVNames, strings.Join(names, " "))
	}
}
