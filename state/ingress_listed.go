package state

import (
	"strings"

	"github.com/drover-io/drover/internal/rule"
)

// NamespaceIngress are the host names and ingress TCP ports that an operator has given to a namespace. A name that is
// listed for several namespaces is shared by them.
type NamespaceIngress struct {
	Hosts []string `json:",omitempty"` // *.example.com stands for all names below example.com
	Ports []int    `json:",omitempty"`
}

func (v validation) namespaceIngress(in *NamespaceIngress) {
	if in == nil {
		return
	}
	v.atMost("ingress.hosts", len(in.Hosts), maxNamespaceNames)
	for _, host := range in.Hosts[:min(len(in.Hosts), maxNamespaceNames)] {
		if _, err := rule.Host(truncate(host, maxPath)); err != nil {
			v.refuse("ingress.hosts", "%v", err)
		} else if strings.ContainsAny(host, ":/") {
			v.refuse("ingress.hosts", "must have names without a scheme or a port, not %q", truncate(host, maxPath))
		}
	}
	v.atMost("ingress.ports", len(in.Ports), maxNamespaceNames)
	for _, port := range in.Ports[:min(len(in.Ports), maxNamespaceNames)] {
		v.between("ingress.ports", port, 1, 1<<16-1, "")
	}
}
