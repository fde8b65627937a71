package containerd

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/distribution/reference"

	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
)

// labelSubstitute marks a tag whose digest came from the leader instead of the registry. It holds for one tenant only.
const labelSubstitute = "drover.substitute"

// wantsNewest reports whether a task checks the registry at every start.
func wantsNewest(named reference.Named, o taskconfig.Options) bool {
	tagged, ok := named.(reference.Tagged)
	return ok && (o.ForcePull || tagged.Tag() == "latest")
}

// pinnedName returns the name under which a pulled image is shared.
func pinnedName(row c8dimages.Image) string {
	return cmp.Or(imageshare.Name(row.Name), imageshare.Name(row.Name+"@"+row.Target.Digest.String()))
}

// pullOrUseSpare pulls a tag, or uses the digest that the leader has recorded for it if the registry fails. That image
// has its pinned name. It returns nil and no error if there is none. local may be nil.
func (d *Driver) pullOrUseSpare(ctx context.Context, s *session, named reference.Named,
	o taskconfig.Options, local client.Image) (client.Image, error) {
	cluster, ok := d.imageSource().(imageshare.Cluster)
	if !ok {
		return nil, nil
	}
	tag := imageshare.ImageUse{Name: named.String(), Tenant: o.ImageUser.Tenant}
	q := imageshare.TagQuery{Newest: wantsNewest(named, o), Start: imageshare.StartFrom(ctx)}
	if d.taskAccess(ctx, local, o) == always {
		info, _ := s.ContentStore().Info(ctx, local.Target().Digest) // on failure, it counts as not cached
		q.Cached, q.CachedFor = info.Digest.String(), time.Since(info.CreatedAt)
	}
	pinned, err := cluster.PinTag(ctx, tag, q)
	if err != nil {
		d.log.Warn("cannot find the nodes that have an image, trying its registry", "error", err)
	}
	if pinned == "" {
		return nil, nil
	}

	limited, stop := d.pulls.limitRefresh(ctx, ownedName(tag.Name, pullOwner(ctx, o)))
	defer stop()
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
	if spare.Target().Digest.String() == q.Cached {
		return spare, nil
	}

	if err := d.grant(tag.Name, tag.Tenant, spare.Target().Digest.String()); err != nil {
		return nil, err
	}

	defer d.copiesChanged()
	labels := map[string]string{labelSubstitute: "true"}
	_, err = s.saveImage(ctx, c8dimages.Image{Name: tag.Name, Target: spare.Target(), Labels: labels})
	return spare, daemonerr.Wrap(err, "tag image %s", pinned)
}

// adoptTagged returns a pinned image that this node has pulled by a tag, or nil.
func (d *Driver) adoptTagged(ctx context.Context, s *session, pinned, tenant string) (client.Image, error) {
	rows, err := s.ImageService().List(ctx)
	if err != nil {
		return nil, daemonerr.Wrap(err, "list images")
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
