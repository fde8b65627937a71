package server

import (
	"context"

	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
	"github.com/drover-io/drover/volumes/csi/csileader"
)

// manageCSIVolumes creates, attaches, detaches and deletes CSI volumes until ctx is canceled.
func (t *term) manageCSIVolumes(ctx context.Context) error {
	return csileader.Run(ctx, csileader.Config{
		Store: t.s.store, Term: t.number, Now: t.clock.Now, Dial: t.s.dialController, Open: trust.Open,
		Log:    t.log.Named("csi"),
		Commit: t.commit,
	})
}

// dialController returns a client whose calls reach a plugin task through the agent of its node.
func (s *Server) dialController(task *state.CSIPluginTask) csi.Controller {
	return csi.Controller{Transport: s.peers.To(task.HostAddr).CSITransport(task.AllocID, task.ID)}
}

// CSISnapshots returns the client for the snapshot calls of CSI plugins.
func (s *Server) CSISnapshots() apiserver.CSISnapshots { return csileader.Dialer(s.dialController) }
