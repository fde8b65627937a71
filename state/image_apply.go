package state

import (
	"fmt"
	"slices"
)

// UpsertImage stores an image that an agent imported. Its names are taken from the images that they meant before; what
// is left without a name, and is not needed by any job, is removed.
type UpsertImage struct {
	RequestID string `json:",omitempty"`
	Image     *Image
	Restored  bool `json:",omitempty"` // from a holder, after the cluster forgot it: takes no names from others
	Time      int64
}

func (c UpsertImage) info() commandInfo {
	s := commandInfo{kind: "UpsertImage", level: 2, at: c.Time, request: c.RequestID}
	if c.Image != nil {
		s.object = "image " + c.Image.Digest
	}
	return s
}

// RemoveImage takes a name from an image or, with its last name or by its digest, removes it: its holders then drop it.
type RemoveImage struct {
	RequestID string
	Ref       ImageRef
	Force     bool // also when jobs need it
	Time      int64
}

func (c RemoveImage) info() commandInfo {
	return commandInfo{
		kind: "RemoveImage", level: 2, at: c.Time, request: c.RequestID,
		object: "image " + c.Ref.Name + "@" + c.Ref.Digest,
	}
}

// HoldImages says which images a node has whole. It is the node's whole word: of others it is no holder.
type HoldImages struct {
	NodeID  string
	Boot    uint64
	Digests []string
	Time    int64
}

func (c HoldImages) info() commandInfo { return commandInfo{kind: "HoldImages", level: 2, at: c.Time} }

func (c UpsertImage) validate() error {
	if c.Image == nil {
		return fmt.Errorf("store an image: there is none: %w", ErrInvalid)
	}
	if err := c.Image.Validate(); err != nil {
		return fmt.Errorf("store image %s: %w: %w", truncate(c.Image.Digest, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func imageTable() tableSpec[Image] {
	return tableSpec[Image]{
		name: "images", key: func(img *Image) string { return img.Digest },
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

// KeyImages changes with every image.
func KeyImages() Key { return KeyTopic(TopicImage) }

// admissible reports why the state machine cannot store the image.
func (img *Image) admissible() error {
	if !ValidDigest(img.Digest) {
		return fmt.Errorf("digest %q: want sha256: and 64 hexadecimal digits", truncate(img.Digest, maxNameBytes))
	}
	if img.Size < 0 {
		return fmt.Errorf("size %d", img.Size)
	}
	for _, list := range [][]string{img.Names, img.Holders} {
		for _, s := range list {
			if s == "" || len(s) > maxImageNameBytes {
				return fmt.Errorf("a name of %d bytes", len(s))
			}
		}
	}
	for _, d := range img.Missing {
		if !ValidDigest(d) {
			return fmt.Errorf("missing digest %q", truncate(d, maxNameBytes))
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
		return nil, fmt.Errorf("store an image: there is none: %w", ErrInvalid)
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
		return Done{Index: t.index}, nil // the holder is about to be told to drop it
	case old != nil && c.Restored: // known after all: what the cluster says of it stands
		for _, holder := range img.Holders {
			t.addHolder(t.next.Image(img.Digest), holder)
		}
		return Done{Index: t.index}, nil
	case old != nil:
		img.Names = sortedSet(append(slices.Clone(old.Names), img.Names...))
		img.CreatedAt = old.CreatedAt
		img.CreateIndex = old.CreateIndex
		img.Holders = append(slices.Clone(old.Holders), img.Holders...)
	case t.next.ImageCount() >= maxImages:
		return nil, fmt.Errorf("store image %s: there are %d already; remove some with `drover image remove`: %w",
			img.Digest, maxImages, ErrLimit)
	}
	if len(img.Names) > maxImageNames {
		return nil, fmt.Errorf("store image %s: it would have %d names, at most %d: %w",
			img.Digest, len(img.Names), maxImageNames, ErrLimit)
	}
	holders := sortedSet(img.Holders)
	img.Holders = holders[:min(len(holders), MaxImageHolders)]
	t.takeNames(&img)
	t.putImage(&img)
	t.pruneImages()
	return Done{Index: t.index}, nil
}

// takeNames takes the image's names from those that have them.
func (t *tx) takeNames(img *Image) {
	for _, other := range slices.Collect(t.next.Images()) {
		taken := func(n string) bool { return slices.Contains(img.Names, n) }
		if other.Digest == img.Digest || !slices.ContainsFunc(other.Names, taken) {
			continue
		}
		o := *other
		o.Names = slices.DeleteFunc(slices.Clone(other.Names), taken)
		t.putImage(&o)
	}
}

// pruneImages removes images without a name that no kept version of a job needs: nobody could ask for them again.
func (t *tx) pruneImages() {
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

// retireImage marks an image as removed. The row goes with its last holder: a node that is away must be told when it
// returns.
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
	what := truncate(c.Ref.Name+c.Ref.Digest, maxImageNameBytes)
	img := t.next.FindImage(c.Ref)
	if img == nil {
		return nil, fmt.Errorf("remove image %q: %w", what, ErrNotFound)
	}
	left := slices.DeleteFunc(slices.Clone(img.Names), func(n string) bool { return n == c.Ref.Name })
	if c.Ref.Digest != "" {
		left = nil
	}
	gone := *img
	if len(left) > 0 {
		gone.Names, gone.Digest = []string{c.Ref.Name}, "" // only jobs that go by the name lose something
	}
	if users := t.next.ImageUsers(&gone); len(users) > 0 && !c.Force {
		return nil, fmt.Errorf("remove image %q: needed by %w; stop them first, or force it: %w",
			what, mentionJobs(users...), ErrConflict)
	}
	if len(left) > 0 {
		kept := *img
		kept.Names = left
		t.putImage(&kept)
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
		return nil, fmt.Errorf("note the images of node %q: %w", truncate(c.NodeID, maxNameBytes), ErrNotFound)
	case n.Boot != c.Boot:
		return nil, fmt.Errorf("note the images of node %s: it is registered with boot counter %d, not %d: %w",
			n.ID, n.Boot, c.Boot, ErrConflict)
	case len(c.Digests) > maxImages:
		return nil, fmt.Errorf("note the images of node %s: %d, at most %d: %w",
			n.ID, len(c.Digests), maxImages, ErrLimit)
	}
	t.hold(c.NodeID, c.Digests)
	return Done{Index: t.index}, nil
}

// hold makes a node a holder of these images and of no other.
func (t *tx) hold(nodeID string, digests []string) {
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

// addHolder lists a node; where the list is full, in place of one whose machine is down.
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
	tableOf[Image](t.next).put(t, img)
}

// sortedSet is a sorted copy without doubles; nil of nothing.
func sortedSet(list []string) []string {
	out := slices.Clone(list)
	slices.Sort(out)
	out = slices.Compact(out)
	if len(out) == 0 {
		return nil
	}
	return out
}
