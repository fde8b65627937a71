package apiserver

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// maxJobDetails limits the images, and the routes, of a job in a list.
const maxJobDetails = 8

// addJobDetails sets the images and routes of the listed jobs that the caller may read.
func (c *call) addJobDetails(snap *state.Snapshot, items []api.JobListItem) {
	readable := map[state.JobKey]*api.JobListItem{}
	for i := range items {
		if item := &items[i]; c.grant.Allows(api.CapReadJob, item.Namespace) {
			item.Images = imagesOf(snap.Job(item.Namespace, item.ID))
			readable[state.JobKey{Namespace: item.Namespace, ID: item.ID}] = item
		}
	}

	for key, routes := range c.jobRoutes(snap, func(key state.JobKey) bool { return readable[key] != nil }) {
		readable[key].Routes = routes[:min(len(routes), maxJobDetails)]
	}
}

// jobRoutes returns the routes of the selected jobs in the request's namespace. A stopped job has none.
func (c *call) jobRoutes(snap *state.Snapshot, selected func(state.JobKey) bool) map[state.JobKey][]state.IngressRoute {
	routes := map[state.JobKey][]state.IngressRoute{}
	routing := snap.Routing(snap.Lent(), c.canSee)
	for s := range snap.ServiceNames(c.opts.namespace, "") {
		for _, id := range s.Jobs {
			key := state.JobKey{Namespace: s.Namespace, ID: id}
			if !selected(key) || snap.Job(s.Namespace, id).Stop {
				continue
			}
			for _, r := range routing.ServiceRoutes(s, snap.Offers(s.Namespace, s.Name)) {
				if r.BelongsTo(id) && !r.Route.SendsOn() {
					routes[key] = append(routes[key], r)
				}
			}
		}
	}
	return routes
}

func imagesOf(job *state.Job) (images []string) {
	for _, g := range job.TaskGroups {
		for i := range g.Tasks {
			ref, _ := g.Tasks[i].TaskImage()
			if ref != "" && len(images) < maxJobDetails && !slices.Contains(images, ref) {
				images = append(images, ref)
			}
		}
	}
	return images
}
