package imageleader

import (
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// firstCopyKey identifies an image on the nodes of one architecture.
type firstCopyKey struct {
	use  imageshare.ImageUse
	arch string
}

// firstCopyFailures counts the failed pulls of an image.
type firstCopyFailures struct {
	count   int
	retryAt time.Time
}

// planFirstCopies orders a pull of each image that a periodic or parameterized job needs and no node has. The registry
// may delete the digest before the next run.
func (d *Directory) planFirstCopies(snap *state.Snapshot, now time.Time) {
	if snap.Passive() {
		return
	}

	d.demands.update(snap)
	failures := map[firstCopyKey]firstCopyFailures{}
	for _, img := range d.demands.ofRuns {
		if snap.FindImageFor(img.Job.Namespace, state.ImageRef{Digest: img.Task.ImageDigest()}) != nil {
			continue // imported
		}

		for arch, nodes := range d.nodesWithoutCopy(snap, img) {
			key := firstCopyKey{img.use, arch}
			if _, planned := failures[key]; !planned {
				failures[key] = d.orderFirstCopy(img, nodes, d.firstFailures[key], now)
			}
		}
	}
	d.firstFailures = failures
}

// nodesWithoutCopy returns the nodes that could run an image and have room for it, for each architecture that lacks it.
func (d *Directory) nodesWithoutCopy(snap *state.Snapshot, img versionImage) map[string][]*state.Node {
	held := map[string]bool{}
	for _, n := range d.holders(snap, img.use) {
		held[archOf(n)] = true
	}

	var shortfall func(*state.Node) sched.Shortfall
	images := taskconfig.PlatformImages(img.Job, img.Group)
	byArch := map[string][]*state.Node{}
	for _, id := range slices.Sorted(maps.Keys(d.reports)) {
		n := snap.Node(id)
		available := n != nil && n.TakesWork() && d.reports[id].Room > 0
		if !available || held[archOf(n)] || taskconfig.UnsupportedImage(images, n) != nil {
			continue
		}

		if shortfall == nil {
			shortfall = sched.ShortfallFunc(snap, img.Job, img.Group)
		}
		if s := shortfall(n); !s.NodePool && !s.Datacenter && len(s.Drivers)+len(s.Constraints) == 0 {
			byArch[archOf(n)] = append(byArch[archOf(n)], n)
		}
	}
	return byArch
}

// orderFirstCopy gives the order to one of the nodes. After a failure, it waits and then tries the next one, because
// registries lock accounts after wrong logins.
func (d *Directory) orderFirstCopy(
	img versionImage, nodes []*state.Node, failures firstCopyFailures, now time.Time,
) firstCopyFailures {
	if now.Before(failures.retryAt) {
		return failures
	}

	id := imageshare.ID(img.use.Name)
	slices.SortFunc(nodes, func(a, b *state.Node) int { return compareRank(id, a, b) })
	n := nodes[failures.count%len(nodes)]
	if slices.Contains(d.reports[n.ID].Failed, id) {
		count := failures.count + 1
		return firstCopyFailures{count, now.Add(min(time.Duration(count)*retryInterval, deniedInterval))}
	}

	orders := d.orders[n.ID]
	orders.First = append(orders.First, imageshare.FirstCopy{
		Use: img.use, Namespace: img.Job.Namespace, JobID: img.Job.ID, Version: img.Job.Version,
		Group: img.Group.Name, Task: img.Task.Name,
	})
	d.orders[n.ID] = orders
	return failures
}
