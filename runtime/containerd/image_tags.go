package containerd

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// labelSubstitute marks a tag whose digest came from the leader instead of the registry. It holds for one tenant only.
const labelSubstitute = "drover.substitute"

// spareInterval is how often the pull of a tag asks the leader again for the recorded digest.
const spareInterval = 5 * time.Second

// wantsNewest reports whether a task checks the registry at every start.
func wantsNewest(named reference.Named, o taskconfig.Options) bool {
	tagged, ok := named.(reference.Tagged)
	return ok && (o.ForcePull || tagged.Tag() == "latest")
}

// pinnedName returns the name under which a pulled image is shared.
func pinnedName(row c8dimages.Image) string {
	return cmp.Or(imageshare.Name(row.Name), imageshare.Name(row.Name+"@"+row.Target.Digest.String()))
}

// pullTag calls pull, unless the leader offers the digest that it has recorded for the tag. local may be nil.
func (d *Driver) pullTag(ctx context.Context, s *session, named reference.Named, o taskconfig.Options,
	local client.Image, pull func(context.Context) (client.Image, error)) (client.Image, error) {
	cluster, ok := d.imageSource().(imageshare.Cluster)
	if !ok {
		return pull(ctx)
	}

	tag := imageshare.ImageUse{Name: named.String(), Tenant: o.ImageUser.Tenant}
	var cached content.Info
	if d.taskAccess(ctx, local, o) == always {
		cached, _ = s.ContentStore().Info(ctx, local.Target().Digest) // on failure, it counts as not cached
	}
	ask := func(ctx context.Context) string {
		pinned, err := cluster.PinTag(ctx, tag, imageshare.TagQuery{
			Newest: wantsNewest(named, o), Start: imageshare.StartFrom(ctx),
			Cached: cached.Digest.String(), CachedFor: time.Since(cached.CreatedAt),
		})
		if err != nil && ctx.Err() == nil {
			d.log.Warn("cannot find the nodes that have an image, trying its registry", "error", err)
		}
		return pinned
	}

	pinned := ask(ctx)
	if pinned == "" {
		untilOffer, stop := watchForSpare(ctx, ask)
		img, err := pull(untilOffer)
		if pinned = stop(); err == nil || pinned == "" {
			return img, err
		}
	}

	if img, err := d.pullOrUseSpare(ctx, s, named, o, pinned, cached.Digest); img != nil || err != nil {
		return img, err
	}
	return pull(ctx)
}

// watchForSpare returns a context that is canceled once ask returns an image, which stop then returns. The leader's
// answer can change during a pull: a restart becomes a failover if the old node dies.
func watchForSpare(ctx context.Context, ask func(context.Context) string) (_ context.Context, stop func() string) {
	ctx, cancel := context.WithCancel(ctx)
	var pinned string
	var wg sync.WaitGroup
	wg.Go(func() {
		defer cancel()
		for pinned == "" && pause.For(ctx, spareInterval) == nil {
			pinned = ask(ctx)
		}
	})

	return ctx, func() string {
		cancel()
		wg.Wait()
		return pinned
	}
}

// pullOrUseSpare pulls a tag, or uses the image pinned if the registry fails. That image keeps its name. It returns nil
// and no error if neither is available. cached is the tag's digest on this node, or "".
func (d *Driver) pullOrUseSpare(ctx context.Context, s *session, named reference.Named, o taskconfig.Options,
	pinned string, cached digest.Digest) (client.Image, error) {
	tag := imageshare.ImageUse{Name: named.String(), Tenant: o.ImageUser.Tenant}
	name := ownedName(tag.Name, pullOwner(ctx, o))
	limited, stop := d.pulls.limitRefresh(ctx, name)
	defer stop()
	go func() { // ends with limited
		defer stop()
		waitStalled(limited, func() (done, total int64) {
			return cmp.Or(d.pulls.find(name), &transfer{}).activity(limited, s)
		})
	}()

	img, err := d.pullShared(limited, s, named, o)
	if err == nil || ctx.Err() != nil {
		return img, err
	}

	d.log.Warn("the registry does not deliver a tag, using its last known digest", "image", pinned, "error", err)
	o.Image = pinned
	spare, err := d.registryImage(ctx, s, o, false)
	if err != nil {
		d.log.Warn("cannot fetch the last known digest of a tag", "image", pinned, "error", err)
		return nil, nil
	}
	if spare.Target().Digest == cached || d.lacksVerifiedGrant(spare, tag.Tenant) {
		return spare, nil
	}

	if err := d.grant(tag.Name, tag.Tenant, spare.Target().Digest.String()); err != nil {
		return nil, err
	}

	defer d.copiesChanged()
	labels := map[string]string{labelSubstitute: "true"}
	_, err = s.saveImage(ctx, c8dimages.Image{Name: tag.Name, Target: spare.Target(), Labels: labels})
	return spare, images.WrapDaemonError(err, "tag image %s", pinned)
}

// adoptTagged returns a pinned image that this node has pulled by a tag, or nil.
func (d *Driver) adoptTagged(ctx context.Context, s *session, pinned, tenant string) (client.Image, error) {
	rows, err := s.ImageService().List(ctx)
	if err != nil {
		return nil, images.WrapDaemonError(err, "list images")
	}

	for _, row := range rows {
		if row.Name == pinned || pinnedName(row) != pinned {
			continue
		}
		c, err := d.describeCopy(ctx, s, row)
		recipient := tenant
		if slices.Contains(c.Tenants, everyTenant) {
			recipient = everyTenant
		}
		if err != nil || !slices.Contains(c.Tenants, recipient) {
			continue
		}

		if img, _ := localImage(ctx, s, row.Name); img != nil { // otherwise, it is fetched
			return d.publish(ctx, s, pinned, recipient, row.Target)
		}
	}
	return nil, nil
}
