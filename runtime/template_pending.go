package runtime

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// errPendingNode makes a template wait. Either address of a pending node could be the wrong one, and correcting it
// would restart the task.
var errPendingNode = fmt.Errorf("has not responded at its address yet: %w", ErrUnavailable)

// templateView returns the table in which pending and inherited nodes have their own addresses.
func templateView(t *state.NetTable) *state.NetTable {
	view := *t
	view.Unverified = slices.DeleteFunc(slices.Clone(t.Unverified), func(node int) bool {
		return slices.Contains(t.Pending, node) || slices.Contains(t.Inherited, node)
	})
	return &view
}

// checkPending returns errPendingNode if the result of a service function includes a pending node.
func checkPending(t *state.NetTable, result any) error {
	for _, number := range t.Pending {
		if n := t.Node(number); includesNode(result, n.ID) {
			return fmt.Errorf("node %s %w", n.Name, errPendingNode)
		}
	}
	return nil
}

func includesNode(result any, id string) bool {
	switch r := result.(type) {
	case []templates.Instance:
		return slices.ContainsFunc(r, func(i templates.Instance) bool { return i.Node.ID == id })
	case []templates.Node:
		return slices.ContainsFunc(r, func(n templates.Node) bool { return n.ID == id })
	case templates.NodeServices:
		return r.Node.ID == id
	}
	return false
}

// addressDigest returns a number that changes with how templates treat the address of a tunneled node.
func addressDigest(t *state.NetTable, node int) uint64 {
	switch digest := 3 * uint64(node); {
	case slices.Contains(t.Pending, node):
		return digest + 1
	case slices.Contains(t.Inherited, node):
		return digest + 2
	default:
		return digest
	}
}
