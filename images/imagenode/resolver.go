package imagenode

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/state/cause"
)

// resolveTimeout limits tag resolution, so that an unreachable registry does not block job submission.
const resolveTimeout = 5 * time.Second

// Resolver resolves image tags to digests.
type Resolver struct {
	Peers   *peers.Peers
	Drivers map[string]runtime.Driver // query the registries if Pulls is nil
	Pulls   *containerd.PullConfig
	Local   map[string]runtime.Driver // the drivers that run this node's tasks
}

// Resolve returns the current digest of each tag. Imported images are looked up in the cluster, and all others in their
// registries.
func (r Resolver) Resolve(ctx context.Context, queries []api.ImageQuestion) []api.ImageAnswer {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	results := make([]api.ImageAnswer, len(queries))
	var g errgroup.Group
	g.SetLimit(8)
	for i, q := range queries {
		g.Go(func() error {
			err := panics.FromContext(ctx).Do(panics.API, func() error {
				results[i] = r.resolveImage(ctx, q)
				return nil
			})
			if err != nil {
				results[i] = api.ImageAnswer{Image: q.Image, Error: err.Error()}
			}
			return nil
		})
	}
	_ = g.Wait() // errors are reported per image
	return results
}

func (r Resolver) resolveImage(ctx context.Context, q api.ImageQuestion) api.ImageAnswer {
	if q.Login != "" {
		return r.tryLogin(ctx, q)
	}
	if q.Local != nil {
		return r.inspectLocal(ctx, *q.Local)
	}
	if q.Platforms {
		return r.describe(ctx, q)
	}

	out := api.ImageAnswer{Image: q.Image}
	var view *api.ImageView
	err := r.Peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		var err error
		view, _, err = peer.Image(ctx, q.Image, api.QueryOptions{Namespace: q.Namespace})
		return err
	})
	switch {
	case err == nil && view.UsableBy(q.Namespace):
		out.Digest, out.Imported = view.Digest, true
		return out
	case err != nil && !errors.Is(err, api.ErrNotFound):
		out.Error = err.Error()
		return out
	}
	return r.queryRegistry(ctx, q)
}

// queryRegistry does not send credentials that refer to a task's secrets: registries lock accounts after wrong logins.
func (r Resolver) queryRegistry(ctx context.Context, q api.ImageQuestion) api.ImageAnswer {
	interpolated := false
	for _, value := range q.Auth {
		text, _ := value.(string)
		interpolated = interpolated || strings.Contains(text, "${secret.")
	}

	config := map[string]any{"image": q.Image}
	if len(q.Auth) > 0 && !interpolated {
		config["auth"] = []any{q.Auth}
	}

	digest, registryError, err := r.resolveWithRetries(ctx, config)
	out := answerFor(err)
	out.Image, out.Digest, out.RegistryError = q.Image, digest, registryError
	if err != nil && interpolated {
		out.Error = "its credentials are in a secret, which this request cannot use; without them: " + out.Error
	}
	return out
}

// resolveWithRetries waits about three seconds for a registry that is restarting. A tag that stays unpinned makes the
// next submission replace the job's tasks.
func (r Resolver) resolveWithRetries(
	ctx context.Context, config map[string]any,
) (digest, registryError string, err error) {
	const attempts = 7
	for attempt := 1; ; attempt++ {
		digest, registryError, err = r.resolveTag(ctx, config)
		restarting := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
		if !restarting || attempt == attempts || pause.For(ctx, time.Second/2) != nil {
			return digest, registryError, err
		}
	}
}

var errNoResolver = errors.New("this agent has no driver that can query the registry")

func (r Resolver) resolveTag(
	ctx context.Context, config map[string]any,
) (digest, registryError string, err error) {
	if r.Pulls != nil {
		return r.Pulls.ResolveTag(ctx, config)
	}
	for _, d := range r.Drivers {
		if resolver, ok := d.(runtime.ImageResolver); ok {
			digest, err = resolver.ResolveImage(ctx, config)
			return digest, "", err
		}
	}
	return "", "", errNoResolver
}

// describe asks a registry for the platforms and volumes of an image.
func (r Resolver) describe(ctx context.Context, q api.ImageQuestion) api.ImageAnswer {
	if r.Pulls == nil {
		return api.ImageAnswer{Image: q.Image}
	}

	config := map[string]any{"image": q.Image}
	if len(q.Auth) > 0 {
		config["auth"] = []any{q.Auth}
	}
	img, err := r.Pulls.InspectImage(ctx, config)
	out := answerFor(err)
	out.Image, out.Platforms, out.Indexed = q.Image, strings.Join(img.Platforms, ","), img.Indexed
	out.Volumes, out.Inspected = strings.Join(img.Volumes, "\n"), img.Inspected
	out.Built, out.Manifests = img.Built, strings.Join(img.Manifests, " ")
	return out
}

// inspectLocal returns the volumes of an image that this node has.
func (r Resolver) inspectLocal(ctx context.Context, image api.LocalImage) api.ImageAnswer {
	inspector, ok := r.Local["containerd"].(runtime.VolumeInspector)
	if !ok {
		return api.ImageAnswer{Error: "this agent has no driver that can inspect images"}
	}

	var volumes []string
	var err error
	if image.Digest != "" {
		volumes, err = inspector.ImportedVolumes(ctx, image.Digest)
	} else {
		volumes, err = inspector.TaskVolumes(ctx, runtime.TaskID{AllocID: image.AllocID, Task: image.Task})
	}

	out := answerFor(err)
	out.Volumes, out.Inspected = strings.Join(volumes, "\n"), err == nil
	return out
}

func (r Resolver) tryLogin(ctx context.Context, q api.ImageQuestion) api.ImageAnswer {
	auth := taskconfig.AuthOf(map[string]any{"auth": []any{q.Auth}})
	if auth.Empty() || taskconfig.RegistryOf(q.Login+"/image") != q.Login {
		return api.ImageAnswer{Error: "a login requires a host and credentials"}
	}

	pulls := cmp.Or(r.Pulls, &containerd.PullConfig{})
	return answerFor(pulls.TryLogin(ctx, q.Login, auth.Username, auth.Password))
}

// answerFor describes the outcome of a query.
func answerFor(err error) api.ImageAnswer {
	switch {
	case err == nil:
		return api.ImageAnswer{}
	case errors.Is(err, taskconfig.ErrUnknownImage):
		return api.ImageAnswer{Error: err.Error(), Code: api.CodeNotFound}
	case errors.Is(err, taskconfig.ErrRefused):
		return api.ImageAnswer{Error: err.Error(), Code: api.CodeForbidden}
	case errors.Is(err, taskconfig.ErrRateLimited):
		return api.ImageAnswer{Error: err.Error(), Cause: cause.RateLimited}
	case errors.Is(err, taskconfig.ErrBlocked):
		return api.ImageAnswer{Error: err.Error(), Cause: cause.Blocked}
	case errors.Is(err, taskconfig.ErrUntrusted):
		return api.ImageAnswer{Error: err.Error(), Cause: cause.Untrusted}
	}
	return api.ImageAnswer{Error: err.Error()}
}
