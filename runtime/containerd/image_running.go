package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// runningImages holds the results of VerifyRunning.
type runningImages struct {
	mu      sync.Mutex
	invalid map[string]bool // by image name; a result outlasts the removal of its image, as containers do
	passed  bool            // final, because this version verifies an image before it creates a container
}

// VerifyRunning implements imageshare.Store.
func (d *Driver) VerifyRunning(ctx context.Context) error {
	r := &d.runningImages
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.passed {
		return nil
	}
	if r.invalid == nil {
		r.invalid = map[string]bool{}
	}

	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	own, err := s.ContainerService().List(ctx, `labels."`+runtime.LabelNode+`"==`+quote(d.cfg.NodeID))
	if err != nil {
		return daemonerr.Wrap(err, "list containers")
	}

	var failure error
	allocs := map[string]bool{}
	for _, c := range own {
		if _, known := r.invalid[c.Image]; !known {
			invalid, err := s.hasForeignLayers(ctx, c.Image)
			if err != nil {
				failure = daemonerr.Wrap(err, "allocation %.8s", c.Labels[runtime.LabelAlloc])
				continue
			}
			r.invalid[c.Image] = invalid
		}
		if r.invalid[c.Image] {
			allocs[fmt.Sprintf("%.8s", c.Labels[runtime.LabelAlloc])] = true
		}
	}

	if len(allocs) > 0 {
		return fmt.Errorf("an invalid image may have exposed the files of private images; rotate the secrets in "+
			"those, and stop the jobs of these allocations: %s", strings.Join(slices.Sorted(maps.Keys(allocs)), ", "))
	}
	r.passed = failure == nil
	return failure
}

// hasForeignLayers reports whether an image has layers that its archive or registry did not contain.
func (s *session) hasForeignLayers(ctx context.Context, name string) (bool, error) {
	img, err := s.GetImage(ctx, name)
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	if err != nil || img.Labels()[labelLayersVerified] != "" {
		return false, err
	}

	err = errors.Join(checkPlatformImported(ctx, img), s.verifyBottomLayer(ctx, img))
	if errors.Is(err, runtime.ErrNotRetryable) || errors.Is(err, errChainID) {
		return true, nil
	}

	fromArchive := isUnverifiedImport(img) || strings.HasPrefix(name, fileImagePrefix)
	if err == nil && fromArchive {
		err = verifyLayers(ctx, img)
	}
	if err == nil {
		return false, nil
	}

	if damaged, err := hasDamagedBlob(ctx, img); damaged || err != nil { // the next start fetches it again
		return false, err
	}
	switch {
	case errors.Is(err, runtime.ErrBadImage):
		return true, nil
	case errdefs.IsNotFound(err): // the name has moved to an image that is not unpacked
		return false, nil
	}
	return false, err
}

// hasDamagedBlob reports whether a blob of an image is missing or does not match its digest.
func hasDamagedBlob(ctx context.Context, img client.Image) (bool, error) {
	blobs, _, err := images.PlatformBlobs(ctx, img.ContentStore(), img.Target())
	if errdefs.IsNotFound(err) {
		return true, nil
	}

	for _, id := range blobs {
		if damaged, err := images.BlobDamaged(ctx, img.ContentStore(), digest.Digest(id)); damaged || err != nil {
			return damaged, err
		}
	}
	return false, err
}
