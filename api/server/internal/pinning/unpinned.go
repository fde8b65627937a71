package pinning

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/internal/task/taskconfig"
)

// Resolve returns the current digest of a stored job's unpinned tag.
func (r *Resolver) Resolve(ctx context.Context, tag imageshare.TaskImage) imageshare.TagAnswer {
	auth, complete := r.auth(tag.Job, tag.Group, tag.Task)
	q := &query{queryKey: queryKey{image: tag.Name, auth: auth}, job: tag.Job, group: tag.Group}
	if auth.Empty() {
		login, err := r.Login(tag.Job.Namespace, taskconfig.RegistryOf(tag.Name))
		if err != nil {
			return imageshare.TagAnswer{Denied: true}
		}
		q.auth, q.isLogin = login, !login.Empty()
	}

	r.ask(ctx, q)
	hasCredentials := complete && !q.auth.Empty()
	denied := q.answer.Code == api.CodeNotFound || q.answer.Code != "" && hasCredentials
	return imageshare.TagAnswer{Digest: q.answer.Digest, Denied: denied}
}
