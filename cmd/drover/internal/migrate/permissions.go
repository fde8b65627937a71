package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/feature"
)

// findOldServer records a server that keeps the cluster below feature.PolicySemantics.
func (m *migration) findOldServer(ctx context.Context) error {
	all, err := m.drover.AgentMembers(ctx)
	if err != nil {
		return err
	}
	for _, a := range all.Members {
		if a.Server && a.Status == api.MemberAlive && a.Level < feature.PolicySemantics {
			m.oldServer = a.Name
		}
	}
	return nil
}

// checkWrite returns why Drover would refuse to write an object of a kind that belongs to no namespace.
func (m *migration) checkWrite(kind string) error {
	needed := map[string]api.Capability{kindNamespace: api.CapOperatorWrite, kindNodePool: api.CapNodeWrite,
		kindPolicy: api.CapACLWrite, kindRole: api.CapACLWrite}[kind]

	switch {
	case needed != "" && !m.self.Management && !slices.Contains(m.self.Capabilities, string(needed)):
		return fmt.Errorf("permission denied: writing it requires %s; use a management token of Drover", needed)
	case kind == kindPolicy && m.oldServer != "":
		return fmt.Errorf("keeping its meaning requires feature level %d; upgrade the servers, including %s",
			feature.PolicySemantics, m.oldServer)
	}
	return nil
}

// checkVariableWrite returns an error if Drover's token may not write a variable.
func (m *migration) checkVariableWrite(ctx context.Context, o *object) error {
	if m.self.Management {
		return nil
	}

	allowed, err := m.drover.MayWriteVariable(ctx, o.Name, api.QueryOptions{Namespace: o.Namespace})
	switch {
	case errors.Is(err, api.ErrInvalid):
		o.note("the servers are too old to predict whether the token may write it")
		return nil
	case err == nil && !allowed:
		return errors.New("permission denied: the token may not write it; use a management token of Drover")
	}
	return err
}
