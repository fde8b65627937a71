package containerd

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"

	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/diskspace"
)

// ImageGC configures the garbage collection of unused images. The zero value keeps all images.
type ImageGC struct {
	Enabled     bool
	Delay       time.Duration // time since last use after which an image is removed; 0 disables removal by age
	DiskPercent int           // disk usage above which the least recently used images are removed; 0 disables it
}

const (
	// labelUsed is the image label with the time when the image was last requested or seen in use by a container.
	labelUsed = "drover.used"
	// imageGrace is how long a requested image is kept regardless of disk usage, so that its container can be created.
	imageGrace = 5 * time.Minute
	// lowSpaceGrace replaces imageGrace while space is short.
	lowSpaceGrace = 30 * time.Second
	// markUsedInterval limits how often labelUsed is updated.
	markUsedInterval = time.Minute
	tidyTimeout      = 5 * time.Minute
)

// markUsed records that an image is in use. Errors are only logged, because an unmarked image ages from its download.
func (d *Driver) markUsed(ctx context.Context, s *session, img c8dimages.Image) {
	now := time.Now()
	if now.Sub(usedAt(img)).Abs() < markUsedInterval && img.Labels[labelUsed] != "" {
		return
	}
	mark := c8dimages.Image{Name: img.Name, Labels: map[string]string{labelUsed: now.UTC().Format(time.RFC3339)}}
	if _, err := s.ImageService().Update(ctx, mark, "labels."+labelUsed); err != nil &&
		!errdefs.IsNotFound(err) {
		d.log.Debug("cannot record that an image is in use", "image", img.Name, "error", err)
	}
}

// usedAt returns the time of an image's last known use.
func usedAt(img c8dimages.Image) time.Time {
	at := img.UpdatedAt
	if t, err := time.Parse(time.RFC3339, img.Labels[labelUsed]); err == nil && t.After(at) {
		at = t
	}
	return at
}

// Tidy garbage-collects unused images and abandoned downloads. It never removes an image that a container uses, that
// was just requested or is being fetched, or that was imported and so cannot be pulled again.
func (d *Driver) Tidy(ctx context.Context) error {
	return d.TidyExcept(ctx, func() []string { return nil }, func() bool { return false })
}

// TidyExcept is like Tidy, but also keeps the images whose names needed returns. While short returns true, it removes
// the others even below ImageGC.DiskPercent.
func (d *Driver) TidyExcept(ctx context.Context, needed func() []string, short func() bool) error {
	if !d.cfg.Images.Enabled {
		return d.outputFailure()
	}
	ctx, cancel := context.WithTimeout(ctx, tidyTimeout)
	defer cancel()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	err = d.tidyImages(ctx, s, time.Now(), diskspace.Stat, needed, short)
	return errors.Join(err, d.tidyDownloads(ctx, s, time.Now()), d.outputFailure())
}

// tidyDownloads removes the partial downloads that this or an earlier agent process abandoned.
func (d *Driver) tidyDownloads(ctx context.Context, s *session, now time.Time) error {
	ingests, err := s.ContentStore().ListStatuses(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "list downloads")
	}
	running := d.pulls.activeRefs()
	var errs []error
	for _, st := range ingests {
		if running[st.Ref] || now.Sub(st.UpdatedAt) < images.StaleAfter {
			continue
		}
		if err := s.ContentStore().Abort(ctx, st.Ref); err != nil && !errdefs.IsNotFound(err) {
			errs = append(errs, images.WrapDaemonError(err, "remove download %s", st.Ref))
			continue
		}
		d.log.Info("removed an abandoned download", "download", st.Ref, "bytes", st.Offset, "still_for",
			now.Sub(st.UpdatedAt).Round(time.Second))
	}
	allLeases, err := s.LeasesService().List(ctx)
	if err != nil {
		return errors.Join(append(errs, images.WrapDaemonError(err, "list downloads"))...)
	}
	for _, l := range allLeases { // leases retain the blobs that were completed
		if !strings.HasPrefix(l.ID, d.pullLeasePrefix()) || running[l.ID] || now.Sub(l.CreatedAt) < images.StaleAfter {
			continue
		}
		if holdsRecentDownload(ctx, s, l, ingests, now) {
			continue
		}
		if err := s.LeasesService().Delete(ctx, l); err != nil && !errdefs.IsNotFound(err) {
			errs = append(errs, images.WrapDaemonError(err, "release download lease %s", l.ID))
		}
	}
	return errors.Join(errs...)
}

func (d *Driver) tidyImages(ctx context.Context, s *session, now time.Time,
	stat func(path string) (diskspace.Space, error), needed func() []string, short func() bool) error {
	idle, err := d.idleImages(ctx, s)
	if err != nil {
		return err
	}

	gc := d.cfg.Images
	ages := d.ages.advance(idle, now, gc.Delay+imageGrace)
	var errs []error
	for _, img := range idle {
		if containsImage(needed(), img.Name) {
			continue
		}

		var space diskspace.Space
		if gc.DiskPercent > 0 {
			if space, err = stat(s.root); err != nil {
				return errors.Join(append(errs, err)...)
			}
		}
		grace, full := imageGrace, space.UsedPercent() > gc.DiskPercent
		if gc.DiskPercent > 0 && short() {
			grace, full = lowSpaceGrace, true
		} else if isKept(img) {
			break
		}

		unused := ages[usedAt(img).UnixNano()]
		unwanted := full || gc.expired(unused)
		if unused < grace || !unwanted {
			continue
		}
		if err := s.ImageService().Delete(ctx, img.Name, c8dimages.SynchronousDelete()); err != nil &&
			!errdefs.IsNotFound(err) {
			errs = append(errs, images.WrapDaemonError(err, "remove image %s", img.Name))
			continue
		}
		d.forgetGrants(img.Name)
		d.copiesChanged()
		if isKept(img) {
			d.evictedAt.Store(&now)
		}
		// The name is not logged, because it may contain a secret of an allocation that no longer exists.
		d.log.Info("removed an unused image", "digest", img.Target.Digest, "unused_for", unused.Round(time.Second),
			"disk_full", full)
	}
	return errors.Join(errs...)
}

// idleImages returns the removable images, least recently used first and the kept ones last. It marks the images that
// are in use.
func (d *Driver) idleImages(ctx context.Context, s *session) ([]c8dimages.Image, error) {
	all, err := s.ImageService().List(ctx)
	if err != nil {
		return nil, images.WrapDaemonError(err, "list images")
	}
	containers, err := s.ContainerService().List(ctx) // including those of other agents that share the daemon
	if err != nil {
		return nil, images.WrapDaemonError(err, "list containers")
	}
	used := map[string]bool{}
	for _, c := range containers {
		used[c.Image] = true
	}
	var idle []c8dimages.Image
	for _, img := range all {
		switch _, keep := img.Labels[labelImported]; {
		case used[img.Name]:
			d.markUsed(ctx, s, img)
		case !keep && d.pulls.find(img.Name) == nil: // an image that is being pulled again is about to be used
			idle = append(idle, img)
		}
	}
	slices.SortFunc(idle, func(a, b c8dimages.Image) int {
		keptLast := cmp.Compare(a.Labels[labelKept], b.Labels[labelKept])
		return cmp.Or(keptLast, usedAt(a).Compare(usedAt(b)), cmp.Compare(a.Name, b.Name))
	})
	return idle, nil
}

func (gc ImageGC) expired(unused time.Duration) bool { return gc.Delay > 0 && unused > gc.Delay }

// containsImage reports whether one of the names, which may be abbreviated, refers to a local image.
func containsImage(names []string, local string) bool {
	return slices.Contains(names, local) || slices.ContainsFunc(names, func(name string) bool {
		named, err := reference.ParseDockerRef(name)
		return err == nil && named.String() == local
	})
}

// ImageDir returns the directory in which the daemon keeps images and writable layers, or "" if it is not known.
func (d *Driver) ImageDir() string {
	s := d.conn.current()
	if s == nil || s.root == "/" {
		return ""
	}

	snapshots, _ := diskspace.Stat(s.root) // the caller gets the same error
	if parent, err := diskspace.Stat(filepath.Dir(s.root)); err == nil && parent.Device == snapshots.Device {
		return filepath.Dir(s.root) // it also has the content store
	}
	return s.root
}
