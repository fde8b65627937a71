package namespace

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// namespaceIngress holds the ingress block of a namespace file, or the equivalent flags.
type namespaceIngress struct {
	Hosts []string `hcl:"hosts,optional"`
	Ports []int    `hcl:"ports,optional"`
}

func (in *namespaceIngress) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&in.Hosts, "ingress-hosts", nil,
		"host `names` reserved for the namespace; \"\" for none")
	cmd.Flags().Func("ingress-ports", "TCP `ports` reserved for the namespace; \"\" for none", in.addPorts)
}

func (in *namespaceIngress) addPorts(list string) error {
	if in.Ports == nil {
		in.Ports = []int{}
	}
	for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == ' ' }) {
		port, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("%q is not a port; expected a list such as 5432,6379", text)
		}
		in.Ports = append(in.Ports, port)
	}
	return nil
}

// toState converts the settings to their stored form. It returns nil if there are no hosts or ports.
func (in *namespaceIngress) toState() *state.NamespaceIngress {
	if in == nil || (len(in.Hosts) == 0 && len(in.Ports) == 0) {
		return nil
	}
	return &state.NamespaceIngress{Hosts: in.Hosts, Ports: in.Ports}
}

// merge returns old with each list replaced by its flag, if that flag was set.
func (in namespaceIngress) merge(old *state.NamespaceIngress) *state.NamespaceIngress {
	if old != nil && in.Hosts == nil {
		in.Hosts = old.Hosts
	}
	if old != nil && in.Ports == nil {
		in.Ports = old.Ports
	}
	return in.toState()
}

func ingressFields(in *state.NamespaceIngress) (pairs []string) {
	if in == nil {
		return nil
	}
	if len(in.Hosts) > 0 {
		pairs = append(pairs, "Ingress hosts", strings.Join(in.Hosts, ", "))
	}
	if len(in.Ports) > 0 {
		pairs = append(pairs, "Ingress ports", strings.Join(cli.Names(in.Ports, strconv.Itoa), ", "))
	}
	return pairs
}
