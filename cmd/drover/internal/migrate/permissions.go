package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
)

// checkWrite returns why Drover would refuse to write an object of a kind that belongs to no namespace.
func (m *migration) checkWrite(kind string) error {
	needed := map[string]api.Capability{kindNamespace: api.CapOperatorWrite, kindNodePool: api.CapNodeWrite,
		kindPolicy: api.CapACLWrite, kindRole: api.CapACLWrite}[kind]

	if needed != "" && !m.self.Management && !slices.Contains(m.self.Capabilities, string(needed)) {
		return fmt.Errorf("permission denied: writing it requires %s; use a management token of Drover", needed)
	}
	return nil
}

// checkVariableWrite returns an error if Drover's token may not write a variable.
func (m *migration) checkVariableWrite(ctx context.Context, o *object) error {
	if m.self.Management {
		return nil
	}

	allowed, err := m.drover.MayWriteVariable(ctx, o.Name, api.QueryOptions{Namespace: o.Namespace})
	if err == nil && !allowed {
		return errors.New("permission denied: the token may not write it; use a management token of Drover")
	}
	return err
}
