package portcheck

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// Attributes with which a node reports its check. It has neither until it has a result.
const (
	// AttrOpen is set if the port is open in both directions between the node and all that it checks.
	AttrOpen = "network.encryption.port.open"
	// AttrUnreached names the nodes that do not respond on the port, for people to read.
	AttrUnreached = "network.encryption.port.unreached"
)

// Unproven returns the nodes for which the start of encryption waits, sorted by name. A node that is down counts too,
// because its tasks may still be running.
func Unproven(snap *state.Snapshot) []*state.Node {
	if snap.Level() < feature.EncryptedPods || snap.NetworkSettings().Encryption != "" {
		return nil
	}

	sites := map[string][]*state.Node{} // there is no plaintext between sites
	for n := range snap.PresentNodes() {
		if n.HasPods() && n.Attributes[state.AttrRouted] == "" {
			sites[n.Site] = append(sites[n.Site], n)
		}
	}

	var unproven []*state.Node
	for _, nodes := range sites {
		usesPlaintext := len(nodes) > 1 && slices.ContainsFunc(nodes, lacksKey)
		if usesPlaintext {
			unproven = append(unproven, slices.DeleteFunc(nodes, isOpen)...)
		}
	}
	slices.SortFunc(unproven, func(a, b *state.Node) int { return strings.Compare(a.Name, b.Name) })
	return unproven
}

func isOpen(n *state.Node) bool { return n.Attributes[AttrOpen] != "" }

func lacksKey(n *state.Node) bool { return n.NetKey == "" }
