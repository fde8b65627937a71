package imagenode

import (
	"context"
	"errors"
	"io"
	"maps"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// dropTimeout limits the removal of an image whose import has failed.
const dropTimeout = 30 * time.Second

// StoredLayers returns the layers that an upload may omit. If share is not nil, it also checks that they all fit.
func (m *Manager) StoredLayers(
	ctx context.Context, q *imageimport.Question, share *imageimport.Share,
) (*imageimport.Answer, error) {
	answer := &imageimport.Answer{NodeID: m.cfg.NodeID, Stored: []string{}}
	store, ok := m.store.(imageimport.Store)
	if !ok {
		return answer, nil
	}
	stored, err := m.reusableBlobs(ctx, store, share)
	if err != nil {
		return nil, m.importError(ctx, err)
	}

	for _, l := range q.Layers {
		if _, ok := stored[l.Digest]; ok {
			answer.Stored = append(answer.Stored, l.Digest)
		}
	}
	if share == nil {
		return answer, nil
	}

	images, err := m.shareImages(ctx, store, share.Owner)
	if err != nil {
		return nil, m.importError(ctx, err)
	}
	if len(q.Expendable) > 0 {
		answer.Remove, err = share.MakeRoom(images, q)
		return answer, m.importError(ctx, err)
	}

	usage := share.Usage(images)
	for _, l := range q.Layers {
		err = usage.AddBlob(l.Digest, l.Size) // the last error has the total
	}
	return answer, m.importError(ctx, err)
}

// reusableBlobs returns the blobs on this node that an upload may omit. share may be nil.
func (m *Manager) reusableBlobs(
	ctx context.Context, store imageimport.Store, share *imageimport.Share,
) (imageimport.Blobs, error) {
	byImage, err := store.ImportedBlobs(ctx)
	var bases map[string]bool
	if err == nil && share != nil {
		bases, err = m.importBases(ctx, share.Owner)
	}

	stored := imageimport.Blobs{}
	for digest, blobs := range byImage {
		if share == nil || bases[digest] {
			maps.Copy(stored, blobs)
		}
	}
	return stored, err
}

// usage adds up the images that the leader lists for a share.
func (m *Manager) usage(
	ctx context.Context, store imageimport.Store, share imageimport.Share,
) (*imageimport.Usage, error) {
	images, err := m.shareImages(ctx, store, share.Owner)
	return share.Usage(images), err
}

// ImportShared is like Import for an image that counts against a share. req.Name must be one of the share's names.
func (m *Manager) ImportShared(
	ctx context.Context, req *api.ImageImportRequest, archive io.Reader, share imageimport.Share,
) (*api.ImageImportResponse, error) {
	store, ok := m.store.(imageimport.Store)
	if !ok {
		return nil, api.NewError(api.CodeUnavailable, "choose another node with --node",
			"node %s cannot import images for a namespace", m.cfg.NodeName)
	}
	usage, err := m.usage(ctx, store, share)
	if err != nil {
		return nil, m.importError(ctx, err)
	}
	bases, err := m.importBases(ctx, share.Owner)
	if err != nil {
		return nil, m.importError(ctx, err)
	}

	unlock := func() {}
	defer func() { unlock() }()
	rules := &imageimport.Rules{Owner: share.Owner, Source: share.Source(req.Source), Reserve: usage.AddBlob}
	rules.Admit = func(img *state.Image, blobs imageimport.Blobs) (err error) {
		// Other imports may have finished during the upload. The next one waits until this one is registered.
		unlock = m.shares.Lock(share.Owner)
		if usage, err = m.usage(ctx, store, share); err != nil {
			return err
		}
		return usage.AddImage(img.Digest, blobs)
	}

	m.addImports(1)
	defer m.addImports(-1)
	found, err := store.ImportShared(runtime.WithImportBases(ctx, bases), archive, req.Name, rules)
	if err != nil {
		return nil, m.importError(ctx, err)
	}

	res, err := m.register(ctx, found, rules.Source, req.Copies)
	if err != nil && !usage.Has(found[0].Digest) { // it would take space without counting against the share
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropTimeout)
		defer cancel()
		err = errors.Join(err, m.store.DropImage(ctx, found[0].Digest))
	}
	return res, err
}

// importError converts an error of the store, which may be nil, for the client.
func (m *Manager) importError(ctx context.Context, err error) error {
	full, isFull := errors.AsType[*imageimport.LimitError](err)
	_, fromServer := errors.AsType[*api.Error](err)
	switch {
	case err == nil, fromServer:
		return err
	case isFull:
		return api.NewError(api.CodeTooLarge, "old builds make room by themselves an hour after their import; to "+
			"free space now, use `drover image list` and `drover image remove`, or ask an operator to raise "+
			"limits.namespace_images_size", "%s", full)
	case errors.Is(err, imageimport.ErrLayerMissing):
		return api.NewError(api.CodeConflict, "send the whole archive", "on node %s: %s", m.cfg.NodeName,
			imageimport.ErrLayerMissing)
	case errors.Is(err, runtime.ErrBadImage):
		return api.NewError(api.CodeInvalid, "", "%s", err)
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return api.NewError(api.CodeUnavailable, "check the node's disk and containerd, or choose another node with --node",
		"on node %s: %s", m.cfg.NodeName, err)
}
