package imageleader

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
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

// versionImage is an image of one job version.
type versionImage struct {
	imageshare.TaskImage
	use       imageshare.ImageUse
	tagKey    string // of its state.TagDigest; "" if the image is pinned
	pool      string
	keep      bool
	inService bool // of the job
}

// demandIndex holds the demands of a snapshot.
type demandIndex struct {
	index uint64
	byUse map[imageshare.ImageUse]demand
	byTag map[string][]versionImage     // by tagKey
	byJob map[*state.Job][]versionImage // rows are immutable, so only changed jobs are read again

	ofRuns []versionImage // the pinned images of the next runs of periodic and parameterized jobs
}

func (x *demandIndex) update(snap *state.Snapshot) {
	if x.byUse != nil && snap.Index() <= x.index {
		return
	}

	previous := x.byJob
	*x = demandIndex{
		snap.Index(), map[imageshare.ImageUse]demand{}, map[string][]versionImage{}, map[*state.Job][]versionImage{},
		nil,
	}
	for j := range snap.Jobs() {
		images, ok := previous[j]
		if !ok {
			images = jobImages(snap, j)
		}
		x.byJob[j] = images

		for _, img := range images {
			if img.keep && j.StartsRuns() && !j.Stop && img.Job.Version == j.Version {
				x.ofRuns = append(x.ofRuns, img)
			}
			if img.tagKey != "" {
				x.byTag[img.tagKey] = append(x.byTag[img.tagKey], img)
				row := snap.TagDigest(img.tagKey)
				if row == nil {
					continue
				}
				img.use = pin(img.use, row.Digest)
			}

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
		for _, task := range taskImages(v) {
			img := versionImage{
				TaskImage: task, use: imageshare.ImageUse{Name: task.Name, Tenant: tenant},
				pool: state.PoolOf(v.NodePool), keep: slices.Contains(kept, v.Version), inService: j.InService(),
			}
			if imageshare.Name(task.Name) == "" {
				img.tagKey = tagKey(img.use, img.pool)
				img.keep = img.keep && !j.StartsRuns() // each run resolves the tag
			}
			out = append(out, img)
		}
	}
	return out
}

// keptVersions returns the versions of a job that the scheduler may place, or a start or a rollback would restore.
func keptVersions(snap *state.Snapshot, j *state.Job) []uint64 {
	longRunning := j.Type == state.JobTypeService || j.Type == state.JobTypeSystem || j.StartsRuns()
	stopped := j.Stop && len(j.ReplacedBy) == 0 // a renamed job runs until its successor is prepared
	switch {
	case !longRunning, stopped && j.Purge:
		return nil
	case stopped:
		return []uint64{j.Version}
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
	sameName := func(a, b imageshare.TaskImage) bool { return a.Name == b.Name }
	current := taskImages(j)
	for _, v := range versions {
		stable := v.Rollout == nil || v.Rollout.Status == state.RolloutSuccessful || v.Rollout.Proven
		if stable && !v.Stop && v.CreateIndex == j.CreateIndex && !slices.EqualFunc(taskImages(v), current, sameName) {
			return v
		}
	}
	return nil
}

// taskImages returns the images of a job that may come from a registry.
func taskImages(j *state.Job) (images []imageshare.TaskImage) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			if name := imageName(j, g, &g.Tasks[k]); name != "" {
				images = append(images, imageshare.TaskImage{Name: name, Job: j, Group: g, Task: &g.Tasks[k]})
			}
		}
	}
	return images
}

// maxReferences keeps a small job from expanding to a huge name on the leader.
const maxReferences = 8

var reference = regexp.MustCompile(`\$\{[^}]*\}`)

// imageName returns imageshare.TaskImage.Name, or "" if the name does not follow from the job alone.
func imageName(j *state.Job, g *state.TaskGroup, t *state.Task) string {
	image, _ := t.TaskImage()
	if n := strings.Count(image, "${"); n > 0 && n <= maxReferences {
		env := j.StaticEnv(g, t)
		image = reference.ReplaceAllStringFunc(image, func(m string) string {
			return cmp.Or(env[strings.Trim(m, "${ }")], m)
		})
	}

	image = taskconfig.NormalizeImage(image)
	ref, _ := state.ParseImage(image) // zero if it is invalid
	return cmp.Or(imageshare.Name(image), ref.Name)
}
