package state

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// UpsertImage stores an image that an agent imported, and moves its names over from the images that no other namespace
// uses. Below level 6, an image that is left without a name is removed unless a job uses it.
type UpsertImage struct {
	RequestID string `json:",omitempty"`
	Image     *Image
	Restored  bool `json:",omitempty"` // re-added by a holder after a restore; other images keep their names
	Time      int64
}

func (c UpsertImage) info() commandInfo {
	s := commandInfo{kind: "UpsertImage", level: 2, at: c.Time, request: c.RequestID}
	if c.Image != nil {
		s.object = "image " + c.Image.Digest
		if c.Image.Private || len(c.Image.Namespaces) > 0 {
			s.level = feature.PrivateImages
		}
	}
	return s
}

// RemoveImage removes a name from an image. Given the last name or a digest, it removes the image itself, and the
// holders delete its content.
type RemoveImage struct {
	RequestID string
	Ref       ImageRef
	Force     bool // remove it even if jobs use it
	Time      int64
	Namespace string `json:",omitempty"` // chooses among the images with the name; from level 8 on
}

func (c RemoveImage) info() commandInfo {
	s := commandInfo{
		kind: "RemoveImage", level: 2, at: c.Time, request: c.RequestID,
		object: "image " + c.Ref.Name + "@" + c.Ref.Digest,
	}
	if c.Namespace != "" {
		s.level = feature.PrivateImages
	}
	return s
}

// HoldImages reports the complete list of images that a node holds. The node stops being a holder of all other images.
type HoldImages struct {
	NodeID  string
	Boot    uint64
	Digests []string
	Time    int64
}

func (c HoldImages) info() commandInfo { return commandInfo{kind: "HoldImages", level: 2, at: c.Time} }

func (c UpsertImage) validate() error {
	if c.Image == nil {
		return fmt.Errorf("store image: image is missing: %w", ErrInvalid)
	}
	if err := c.Image.Validate(); err != nil {
		return fmt.Errorf("store image %s: %w: %w", truncate(c.Image.Digest, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func imageTable() tableSpec[Image] {
	return tableSpec[Image]{
		name: "images", key: func(img *Image) string { return img.Digest },
		backup:   backupPlain,
		indexes:  func(img *Image) (*uint64, *uint64) { return &img.CreateIndex, &img.ModifyIndex },
		commands: []commandKind{command[UpsertImage](), command[RemoveImage](), command[HoldImages]()},
		topic:    TopicImage, payload: func(img *Image) EventPayload { return EventPayload{Image: img} },
		filterKeys: func(img *Image) []string { return img.Names },
		eventType: func(_, after *Image) string {
			if after == nil {
				return EventImageRemoved
			}
			return EventImageUpserted
		},
	}
}

// KeyImages returns the watch key that fires when any image changes.
func KeyImages() Key { return KeyTopic(TopicImage) }

// admissible returns an error if the state machine cannot store the image.
func (img *Image) admissible() error {
	if !ValidDigest(img.Digest) {
		return fmt.Errorf("invalid digest %q: expected sha256: followed by 64 hexadecimal digits",
			truncate(img.Digest, maxNameBytes))
	}
	if img.Size < 0 {
		return fmt.Errorf("invalid size %d", img.Size)
	}
	for _, list := range [][]string{img.Names, img.Holders} {
		for _, s := range list {
			if s == "" || len(s) > maxImageNameBytes {
				return fmt.Errorf("invalid name length of %d bytes", len(s))
			}
		}
	}
	for _, d := range img.Missing {
		if !ValidDigest(d) {
			return fmt.Errorf("invalid digest %q in the list of missing content", truncate(d, maxNameBytes))
		}
	}
	return checkRanges(
		inRange{"names", len(img.Names), 0, maxImageNames}, inRange{"holders", len(img.Holders), 0, MaxImageHolders},
		inRange{"missing parts", len(img.Missing), 0, maxImageMissing},
		inRange{"platforms", len(img.Platforms), 0, maxImagePlatforms},
		inRange{"copies", img.Copies, 0, MaxImageCopies},
	)
}

func (c UpsertImage) apply(t *tx) (any, error) {
	if c.Image == nil {
		return nil, fmt.Errorf("store image: image is missing: %w", ErrInvalid)
	}
	if err := c.Image.admissible(); err != nil {
		return nil, fmt.Errorf("store image %q: %w: %w", truncate(c.Image.Digest, maxNameBytes), err, ErrInvalid)
	}
	img := *c.Image
	img.Names = sortedSet(img.Names)
	if c.Restored {
		img.Names = slices.DeleteFunc(img.Names, func(name string) bool {
			other := t.next.FindImage(ImageRef{Name: name})
			return other != nil && other.Digest != img.Digest
		})
	}
	img.Removed = false
	img.CreatedAt = t.now
	img.CreateIndex = t.index
	old := t.next.Image(img.Digest)
	switch {
	case old != nil && c.Restored && old.Removed:
		return Done{Index: t.index}, nil // the holder will be instructed to delete it
	case old != nil && c.Restored: // the stored row takes precedence
		for _, holder := range img.Holders {
			t.addHolder(t.next.Image(img.Digest), holder)
		}
		return Done{Index: t.index}, nil
	case old != nil:
		img.Names = sortedSet(append(slices.Clone(old.Names), img.Names...))
		img.keepUsersOf(old)
		img.CreatedAt = old.CreatedAt
		img.CreateIndex = old.CreateIndex
		img.Holders = append(slices.Clone(old.Holders), img.Holders...)
	case t.next.ImageCount() >= maxImages:
		return nil,
			fmt.Errorf("store image %s: the cluster already has %d images; remove some with `drover image prune`: %w",
				img.Digest, maxImages, ErrLimit)
	}
	if len(img.Names) > maxImageNames {
		return nil, fmt.Errorf("store image %s: the image would have %d names, the limit is %d: %w",
			img.Digest, len(img.Names), maxImageNames, ErrLimit)
	}
	holders := sortedSet(img.Holders)
	img.Holders = holders[:min(len(holders), MaxImageHolders)]
	t.takeNames(&img)
	t.putImage(&img)
	t.pruneImages()
	return Done{Index: t.index}, nil
}

// takeNames removes the names of img from the other images, except those that a namespace needs which cannot use img.
func (t *tx) takeNames(img *Image) {
	for _, other := range slices.Collect(t.next.Images()) {
		taken := func(n string) bool { return slices.Contains(img.Names, n) }
		if other.Digest == img.Digest || !img.covers(other) || !slices.ContainsFunc(other.Names, taken) {
			continue
		}
		o := *other
		o.Names = slices.DeleteFunc(slices.Clone(other.Names), taken)
		t.putImage(&o)
	}
}

// pruneImages removes unnamed images that no stored job version uses. From level 6 on, only users remove images.
func (t *tx) pruneImages() {
	if t.next.Level() >= feature.ImageSharing {
		return
	}

	for _, img := range slices.Collect(t.next.Images()) {
		if len(img.Names) > 0 || img.Removed {
			continue
		}
		users := t.next.imageUsers(img, func(_, current *Job) bool { return current != nil && !current.Stop })
		if len(users) == 0 {
			t.retireImage(img)
		}
	}
}

// retireImage marks an image as removed. The row is deleted with its last holder, so that an offline node learns of the
// removal when it reconnects.
func (t *tx) retireImage(old *Image) {
	img := *old
	img.Names, img.Removed = nil, true
	if len(img.Holders) == 0 {
		tableOf[Image](t.next).remove(t, img.Digest)
		return
	}
	t.putImage(&img)
}

func (c RemoveImage) apply(t *tx) (any, error) {
	ref := truncate(c.Ref.Name+c.Ref.Digest, maxImageNameBytes)
	img := t.next.FindImageFrom(c.Namespace, c.Ref)
	if img == nil {
		return nil, fmt.Errorf("remove image %q: %w", ref, ErrNotFound)
	}
	remaining := slices.DeleteFunc(slices.Clone(img.Names), func(n string) bool { return n == c.Ref.Name })
	if c.Ref.Digest != "" {
		remaining = nil
	}
	removed := *img
	if len(remaining) > 0 {
		removed.Names, removed.Digest = []string{c.Ref.Name}, "" // only jobs that refer to this name are affected
	}
	if users := t.next.ImageUsers(&removed); len(users) > 0 && !c.Force {
		return nil,
			fmt.Errorf("remove image %q: the image is used by %w; stop those jobs first, or force the removal: %w",
				ref, mentionJobs(users...), ErrConflict)
	}
	if len(remaining) > 0 {
		updated := *img
		updated.Names = remaining
		t.putImage(&updated)
	} else {
		t.retireImage(img)
	}
	t.pruneImages()
	return Done{Index: t.index}, nil
}

func (c HoldImages) apply(t *tx) (any, error) {
	n := t.next.Node(c.NodeID)
	switch {
	case n == nil:
		return nil, fmt.Errorf("record the images of node %q: %w", truncate(c.NodeID, maxNameBytes), ErrNotFound)
	case n.Boot != c.Boot:
		return nil, fmt.Errorf("record the images of node %s: the node is registered with boot counter %d, got %d: %w",
			n.ID, n.Boot, c.Boot, ErrConflict)
	case len(c.Digests) > maxImages:
		return nil, fmt.Errorf("record the images of node %s: got %d images, the limit is %d: %w",
			n.ID, len(c.Digests), maxImages, ErrLimit)
	}
	t.setHeldImages(c.NodeID, c.Digests)
	return Done{Index: t.index}, nil
}

// setHeldImages makes a node a holder of exactly the given images.
func (t *tx) setHeldImages(nodeID string, digests []string) {
	has := map[string]bool{}
	for _, d := range digests {
		has[d] = true
	}
	for _, img := range slices.Collect(t.next.Images()) {
		listed := slices.Contains(img.Holders, nodeID)
		switch {
		case listed && !has[img.Digest]:
			t.dropHolder(img, nodeID)
		case !listed && has[img.Digest]:
			t.addHolder(img, nodeID)
		}
	}
}

// addHolder adds a node to an image's holders. If the list is full, the node replaces a holder that is down, if any.
func (t *tx) addHolder(old *Image, nodeID string) {
	if slices.Contains(old.Holders, nodeID) {
		return
	}
	img := *old
	img.Holders = sortedSet(append(slices.Clone(old.Holders), nodeID))
	if len(img.Holders) > MaxImageHolders {
		down := slices.IndexFunc(img.Holders, func(id string) bool { return !t.next.nodeMayBeUp(id) })
		if down < 0 {
			return
		}
		img.Holders = slices.Delete(img.Holders, down, down+1)
	}
	t.putImage(&img)
}

func (t *tx) dropHolder(old *Image, nodeID string) {
	img := *old
	img.Holders = slices.DeleteFunc(slices.Clone(old.Holders), func(id string) bool { return id == nodeID })
	if len(img.Holders) == 0 {
		img.Holders = nil
	}
	if img.Removed && img.Holders == nil {
		tableOf[Image](t.next).remove(t, img.Digest)
		return
	}
	t.putImage(&img)
}

func (t *tx) putImage(img *Image) {
	if len(img.Names) == 0 {
		img.Names = nil
	}
	if len(img.Namespaces) == 0 {
		img.Namespaces = nil
	}
	tableOf[Image](t.next).put(t, img)
}
