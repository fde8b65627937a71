package imagenode

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/netguard"
)

// pullFirstCopy pulls an image as the task in the order would.
func (s *sharer) pullFirstCopy(ctx context.Context, order imageshare.FirstCopy) error {
	puller, ok := s.store.(runtime.ImagePuller)
	if !ok {
		return nil
	}
	if order.Confined {
		ctx = netguard.NewContext(ctx, &netguard.Guard{
			Pods: order.Pods, Nodes: order.Nodes, CheckPort: func(to netip.AddrPort) error {
				if slices.Contains(order.ProtectedPorts, to.Port()) {
					return netguard.ErrInternal
				}
				return nil
			},
		})
	}

	pull := func(auth taskconfig.Credentials) error {
		config := map[string]any{"image": order.Use.Name}
		if !auth.Empty() {
			config["auth"] = []any{auth.Block()}
		}
		user := runtime.ImageUser{Tenant: order.Use.Tenant}
		_, err := puller.EnsureImage(ctx, runtime.TaskSpec{Config: config, ImageUser: user})
		return err
	}
	err := pull(taskconfig.Credentials{Username: order.Username, Password: order.Password})
	if err == nil || (order.IsLogin && pull(taskconfig.Credentials{}) == nil) {
		return nil
	}

	// Readers of the node may not see the job.
	s.cfg.Logger.Warn("cannot pull the image of a job", "namespace", order.Namespace, "job", order.JobID, "error", err)
	return fmt.Errorf("the registry does not deliver image %.12s of a periodic or parameterized job; the agent's log "+
		"names the job", imageshare.ID(order.Use.Name))
}
