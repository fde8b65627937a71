package apply

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// convertProject converts a project. At a terminal, it asks what becomes of directories outside the project. The answer
// stands for --host-paths, which the cluster keeps.
func (o *applyOptions) convertProject(ctx context.Context, a *cli.App, in *compose.Input) (*compose.Result, error) {
	r, err := compose.Convert(ctx, *in)
	outside, isUndecided := errors.AsType[*compose.OutsidePathsError](err)
	if !isUndecided || o.git != nil || !cli.IsTerminal(a.In) {
		return r, err
	}

	fmt.Fprintf(a.Err, "The project mounts directories outside its own:\n  %s\n"+
		"Where do the services keep that data? Later applies use the same answer.\n"+
		"  volumes  in volumes of the cluster, which move with a service and can be backed up\n"+
		"  node     at the same paths on the node that runs the service, which must allow that\n",
		strings.Join(outside.Paths, "\n  "))
	if in.HostPaths, err = a.Choose("volumes", "node"); err != nil {
		return nil, err
	}

	if err := o.flags.Set("host-paths", in.HostPaths); err != nil {
		return nil, err
	}
	return compose.Convert(ctx, *in)
}

// dockerSocketEntries returns the checklist's entry for the services that mount docker.sock, if there are any. The
// cluster cannot list them, because their job lacks the mount.
func (o *applyOptions) dockerSocketEntries() []state.Prerequisite {
	if o.project == nil || len(o.project.UsesDocker) == 0 {
		return nil
	}

	return []state.Prerequisite{{
		Kind: "Docker socket", Jobs: []state.JobKey{{Namespace: o.projectJob.Namespace, ID: o.projectJob.ID}},
		Summary: fmt.Sprintf("Nodes do not run Docker, so docker.sock is not mounted in %s. If a service works "+
			"without it, remove the mount. Otherwise remove the service, and the depends_on entries that name it.",
			strings.Join(o.project.UsesDocker, ", ")),
	}}
}
