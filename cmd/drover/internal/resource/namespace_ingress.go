package resource

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// namespaceIngress is the ingress block of a namespace's file, or the flags that stand for it.
type namespaceIngress struct {
	Hosts []string `hcl:"hosts,optional"`
	Ports []int    `hcl:"ports,optional"`
}

func (in *namespaceIngress) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&in.Hosts, "ingress-hosts", nil,
		"host `names` that belong to the namespace; \"\" for none")
	cmd.Flags().Func("ingress-ports", "TCP `ports` that belong to the namespace; \"\" for none", in.addPorts)
}

func (in *namespaceIngress) addPorts(list string) error {
	if in.Ports == nil {
		in.Ports = []int{}
	}
	for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == ' ' }) {
		port, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("%q is not a port; write a list such as 5432,6379", text)
		}
		in.Ports = append(in.Ports, port)
	}
	return nil
}

// listed returns nil if nothing is listed.
func (in *namespaceIngress) listed() *state.NamespaceIngress {
	if in == nil || len(in.Hosts) == 0 && len(in.Ports) == 0 {
		return nil
	}
	return &state.NamespaceIngress{Hosts: in.Hosts, Ports: in.Ports}
}

// replace returns old with the lists that were given as flags.
func (in namespaceIngress) replace(old *state.NamespaceIngress) *state.NamespaceIngress {
	if old != nil && in.Hosts == nil {
		in.Hosts = old.Hosts
	}
	if old != nil && in.Ports == nil {
		in.Ports = old.Ports
	}
	return in.listed()
}

func ingressFacts(in *state.NamespaceIngress) (pairs []string) {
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
