package pinning

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// Resolve returns the current digest of a stored job's unpinned tag.
func (r *Resolver) Resolve(ctx context.Context, tag imageshare.TaskImage) imageshare.TagAnswer {
	q, err := r.queryFor(tag.Job, tag.Group, tag.Task, tag.Name)
	if err != nil {
		return imageshare.TagAnswer{Denied: true}
	}

	r.ask(ctx, q)
	hasCredentials := !q.incomplete && !q.auth.Empty()
	denied := q.answer.Code == api.CodeNotFound || q.answer.Code != "" && hasCredentials
	return imageshare.TagAnswer{Digest: q.answer.Digest, Denied: denied}
}

// queryFor returns a query for an image with the credentials of a task, or else the stored login of its namespace.
func (r *Resolver) queryFor(j *state.Job, g *state.TaskGroup, t *state.Task, image string) (*query, error) {
	auth, complete := r.auth(j, g, t)
	key := queryKey{namespace: j.Namespace, image: image, auth: auth, incomplete: !complete}
	q := &query{queryKey: key, job: j, group: g}
	if !auth.Empty() {
		return q, nil
	}

	login, err := r.Login(j.Namespace, taskconfig.RegistryOf(image))
	q.auth, q.isLogin = login, !login.Empty()
	return q, err
}

// Authorize adds the credentials of its task to an order. It reports false if only an allocation could obtain them.
func (r *Resolver) Authorize(order *imageshare.FirstCopy) bool {
	j := r.Snapshot.JobVersion(order.Namespace, order.JobID, order.Version)
	if j == nil || j.Group(order.Group) == nil || j.Group(order.Group).Task(order.Task) == nil {
		return false
	}

	g := j.Group(order.Group)
	q, err := r.queryFor(j, g, g.Task(order.Task), order.Use.Name)
	if err != nil || (q.incomplete && !q.isLogin) {
		return false
	}
	order.Username, order.Password, order.IsLogin = q.auth.Username, q.auth.Password, q.isLogin
	return true
}
