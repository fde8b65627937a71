package apply

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// isCopy reports whether a volume holds one version of a project's read-only files.
func isCopy(volume string) bool {
	project, _, _ := strings.Cut(volume, ".")
	return strings.HasPrefix(volume, compose.CopyPrefix(project))
}

// succeeds reports whether two volumes are the same, or copies of the same path.
func succeeds(volume, earlier string) bool {
	const contentDigits = 12
	withoutHash := func(name string) string { return name[:max(0, len(name)-contentDigits)] }
	return volume == earlier || (isCopy(volume) && withoutHash(volume) == withoutHash(earlier))
}

// planFunc returns the plan for a version of the project's job.
type planFunc func(*state.Job) (*api.JobPlanResponse, error)

// planCopies puts each new copy on the node where its services run, unless one of them would then fit nowhere. The
// first step of a plan avoids that node while they hold its ports. It returns these nodes, and the resulting plan.
func planCopies(j *state.Job, allocs []api.AllocListItem, planOf planFunc) (
	nodes map[string]string, plan *api.JobPlanResponse, err error,
) {
	if plan, err = planOf(j); err != nil {
		return nil, nil, err
	}

	nodes = map[string]string{}
	for _, name := range cli.SortedKeys(plan.NewVolumes) {
		nodeID := commonNode(j, name, allocs)
		if !isCopy(name) || nodeID == "" {
			continue
		}

		tied := tiedTo(j, name, nodeID)
		trial, err := planOf(tied)
		if err != nil {
			return nil, nil, err
		}
		if len(unplacedGroups(&trial.PlanView, false)) <= len(unplacedGroups(&plan.PlanView, false)) {
			nodes[name], j, plan = nodeID, tied, trial
		}
	}
	return nodes, plan, nil
}

// tiedTo returns a job in which the groups that mount a volume can run only on one node.
func tiedTo(j *state.Job, volume, nodeID string) *state.Job {
	tied := *j
	tied.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range tied.TaskGroups {
		g := &tied.TaskGroups[i]
		onNode := state.Constraint{LTarget: "${node.unique.id}", Operand: "=", RTarget: nodeID}
		if _, mounts := g.Volumes[volume]; mounts && !slices.Contains(g.Constraints, onNode) {
			g.Constraints = append(slices.Clip(g.Constraints), onNode)
		}
	}
	return &tied
}

// commonNode returns the node of all running allocations whose groups mount a volume in j, or "".
func commonNode(j *state.Job, volume string, allocs []api.AllocListItem) (nodeID string) {
	for _, a := range allocs {
		g := j.Group(a.TaskGroup)
		if g == nil || a.DesiredStatus != state.DesiredRun || a.ClientStatus != state.ClientRunning {
			continue
		}
		if _, mounts := g.Volumes[volume]; !mounts {
			continue
		}

		if nodeID != "" && nodeID != a.NodeID {
			return ""
		}
		nodeID = a.NodeID
	}
	return nodeID
}

// pruneCopies deletes the copies of the project's files that no stored version of its job mounts. It leaves them to a
// later apply if the token may not, or if they are in use.
func (o *applyOptions) pruneCopies(ctx context.Context, a *cli.App, c *api.Client) {
	if o.storedProject == nil {
		return
	}

	unused, err := o.unusedCopies(ctx, c)
	for _, name := range unused {
		_, failed := c.DeleteVolume(ctx, name, false, api.WriteOptions{Namespace: o.storedProject.Namespace})
		if !errors.Is(failed, api.ErrConflict) && !cli.IsNotFound(failed) {
			err = errors.Join(err, failed)
		}
	}
	if err != nil && !errors.Is(err, api.ErrForbidden) {
		a.Warnf("old copies of the project's files were not deleted: %v", err)
	}
}

func (o *applyOptions) unusedCopies(ctx context.Context, c *api.Client) (names []string, err error) {
	j, prefix := o.storedProject, compose.CopyPrefix(o.storedProject.ID)
	volumes, _, err := api.All(ctx, c.Volumes, api.QueryOptions{Namespace: j.Namespace, Prefix: prefix})
	if err != nil || len(volumes) == 0 {
		return nil, err
	}
	history, _, err := c.JobVersions(ctx, j.ID, api.QueryOptions{Namespace: j.Namespace})
	if err != nil {
		return nil, err
	}

	mounted := map[string]bool{}
	for _, version := range history.Versions {
		for _, use := range version.VolumeUses() {
			mounted[use.Name] = true
		}
	}
	for _, v := range volumes {
		// A newer one may belong to an apply that is about to register its version.
		isOld := v.Volume != nil && v.CreateIndex < j.JobModifyIndex
		if isOld && strings.HasPrefix(v.Name, prefix) && !mounted[v.Name] && v.Status != api.VolumeDeleting {
			names = append(names, v.Name)
		}
	}
	return names, nil
}
