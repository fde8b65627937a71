package backupleader

import (
	"errors"
	"fmt"

	"github.com/drover-io/drover/api"
)

// nodeError describes a failed request to a node. The client's advice on choosing an agent is meant for the CLI.
func nodeError(name string, err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok && (e.Code == api.CodeUnreachable || e.Code == api.CodeTimeout) {
		err = api.NewError(e.Code, "check its agent and the network from the leader", "%s", e.Message)
	}
	return fmt.Errorf("node %s: %w", name, err)
}
