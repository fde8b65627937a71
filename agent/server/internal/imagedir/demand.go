package imagedir

import (
	"slices"

	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/state"
)

// demand is what a tenant's job versions need of an image.
type demand struct {
	pools []string // the node pools in which they may run
	keep  bool     // a failover or a rollback needs the image
}

// allows reports whether a node, which may be nil, could be assigned a job with the image.
func (d demand) allows(n *state.Node) bool {
	if n == nil {
		return false
	}
	return slices.Contains(d.pools, state.NodePoolAll) || slices.Contains(d.pools, state.PoolOf(n.NodePool))
}

// versionImage is a pinned image of one job version.
type versionImage struct {
	use  imageshare.ImageUse
	pool string
	keep bool
}

// demandIndex holds the demands of a snapshot.
type demandIndex struct {
	index uint64
	byUse map[imageshare.ImageUse]demand
	byJob map[*state.Job][]versionImage // rows are immutable, so only changed jobs are read again
}

func (x *demandIndex) update(snap *state.Snapshot) {
	if x.byUse != nil && snap.Index() <= x.index {
		return
	}

	previous := x.byJob
	*x = demandIndex{snap.Index(), map[imageshare.ImageUse]demand{}, map[*state.Job][]versionImage{}}
	for j := range snap.Jobs() {
		images, ok := previous[j]
		if !ok {
			images = jobImages(snap, j)
		}
		x.byJob[j] = images

		for _, img := range images {
			d := x.byUse[img.use]
			d.keep = d.keep || img.keep
			if !slices.Contains(d.pools, img.pool) {
				d.pools = append(d.pools, img.pool)
			}
			x.byUse[img.use] = d
		}
	}
}

func jobImages(snap *state.Snapshot, j *state.Job) (out []versionImage) {
	scope := snap.ImageScope(j, &state.TaskGroup{})
	if scope == nil {
		return nil
	}

	tenant := imageshare.Tenant(j.Namespace, scope.NamespaceIndex)
	kept := keptVersions(snap, j)
	for _, v := range snap.JobVersions(j.Namespace, j.ID) {
		for _, name := range pinnedImages(v) {
			use := imageshare.ImageUse{Name: name, Tenant: tenant}
			out = append(out, versionImage{use, state.PoolOf(v.NodePool), slices.Contains(kept, v.Version)})
		}
	}
	return out
}

// keptVersions returns the versions of a running service that the scheduler may place or a rollback would restore.
func keptVersions(snap *state.Snapshot, j *state.Job) []uint64 {
	longRunning := j.Type == state.JobTypeService || j.Type == state.JobTypeSystem
	if j.Stop || !longRunning {
		return nil
	}

	others := []*state.Job{snap.StableVersion(j, ""), previousRelease(j, snap.JobVersions(j.Namespace, j.ID))}
	for i := range j.TaskGroups {
		others = append(others, snap.FallbackVersion(j, j.TaskGroups[i].Name))
	}

	kept := []uint64{j.Version}
	for _, v := range others {
		if v != nil {
			kept = append(kept, v.Version)
		}
	}
	return kept
}

// previousRelease returns the newest stable version whose images differ from the current ones, or nil.
func previousRelease(j *state.Job, versions []*state.Job) *state.Job {
	current := pinnedImages(j)
	for _, v := range versions {
		stable := v.Rollout == nil || v.Rollout.Status == state.RolloutSuccessful || v.Rollout.Proven
		if stable && !v.Stop && v.CreateIndex == j.CreateIndex && !slices.Equal(pinnedImages(v), current) {
			return v
		}
	}
	return nil
}

func pinnedImages(j *state.Job) (names []string) {
	for _, g := range j.TaskGroups {
		for i := range g.Tasks {
			image, _ := g.Tasks[i].TaskImage()
			if name := imageshare.Name(taskconfig.NormalizeImage(image)); name != "" {
				names = append(names, name)
			}
		}
	}
	return names
}
