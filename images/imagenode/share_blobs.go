package imagenode

import (
	"context"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/runtime"
)

const (
	// manifestTimeout limits the time in which one holder must send the manifests of an image.
	manifestTimeout = 3 * time.Second
	// allManifestsTimeout limits that time for all images of a share.
	allManifestsTimeout = 15 * time.Second
	// maxManifestReaders limits the images whose manifests are read at once.
	maxManifestReaders = 4
)

// blobCache has the blobs of imported images, by digest.
type blobCache struct {
	mu      sync.Mutex
	byImage map[string]imageimport.Blobs
}

// update adds found, forgets the images that the cluster no longer lists, and returns a copy of the rest.
func (c *blobCache) update(
	found map[string]imageimport.Blobs, listed []api.ImageListItem,
) map[string]imageimport.Blobs {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := map[string]imageimport.Blobs{}
	for _, img := range listed {
		if blobs := found[img.Digest]; blobs != nil {
			kept[img.Digest] = blobs
		} else if blobs := c.byImage[img.Digest]; blobs != nil {
			kept[img.Digest] = blobs
		}
	}

	c.byImage = kept
	return maps.Clone(kept)
}

// shareImages returns the images that the leader lists for a share. It reads the manifests that this node lacks from
// other nodes, so that all nodes count the same.
func (m *Manager) shareImages(ctx context.Context, store imageimport.Store, owner string) ([]imageimport.Image, error) {
	all, err := m.listImages(ctx)
	if err != nil {
		return nil, err
	}
	local, err := store.ImportedBlobs(ctx)
	if err != nil {
		return nil, err
	}

	known := m.blobs.update(local, all)
	var images []imageimport.Image
	for _, img := range all {
		if _, o := imageimport.SplitSource(img.Source); o == owner {
			images = append(images, imageimport.Image{Digest: img.Digest, Size: img.Size, Blobs: known[img.Digest]})
		}
	}

	m.completeBlobs(ctx, images)
	for _, img := range images {
		known[img.Digest] = img.Blobs
	}
	m.blobs.update(known, all)
	return images, ctx.Err()
}

func (m *Manager) listImages(ctx context.Context) (all []api.ImageListItem, err error) {
	err = m.cfg.Peers.Each(ctx, func(ctx context.Context, peer *api.Client) (err error) {
		all, _, err = api.All(ctx, peer.Images, api.QueryOptions{})
		return err
	})
	return all, err
}

// importBases returns the digests of the images that the owner of a share may run, and so may build on.
func (m *Manager) importBases(ctx context.Context, owner string) (map[string]bool, error) {
	all, err := m.listImages(ctx)
	isOwner := func(namespace string) bool { return imageimport.Slug(namespace) == owner }

	bases := map[string]bool{}
	for _, img := range all {
		bases[img.Digest] = !img.Private || slices.ContainsFunc(img.Namespaces, isOwner)
	}
	return bases, err
}

// completeBlobs sets the blobs of the images that have none, as far as their holders respond.
func (m *Manager) completeBlobs(ctx context.Context, images []imageimport.Image) {
	ctx, cancel := context.WithTimeout(ctx, allManifestsTimeout)
	defer cancel()

	var readers errgroup.Group
	readers.SetLimit(maxManifestReaders)
	for i, img := range images {
		if img.Blobs == nil {
			readers.Go(func() error { images[i].Blobs = m.readBlobs(ctx, img.Digest); return nil })
		}
	}
	_ = readers.Wait() // they return no errors
}

// readBlobs returns the blobs of an image, or nil if no holder sends its manifests.
func (m *Manager) readBlobs(ctx context.Context, digest string) imageimport.Blobs {
	img, err := m.FindImage(ctx, "", digest)
	if err != nil || img == nil {
		return nil
	}

	for _, holder := range slices.DeleteFunc(img.From, func(h runtime.ImageHolder) bool { return !h.Up }) {
		ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
		blobs, err := imageimport.ReadBlobs(&img.Image, func(digest string) (io.ReadCloser, error) {
			return m.ReadBlob(ctx, holder, digest, 0)
		})
		cancel()
		if err == nil {
			return blobs
		}
		m.log.Debug("cannot read the manifests of an image", "digest", digest, "node", holder.Name, "error", err)
	}
	return nil
}
