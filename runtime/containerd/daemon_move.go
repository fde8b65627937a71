package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// snapshotRefPrefix starts the labels that tie a blob to its unpacked layers, which exist only in one daemon.
const snapshotRefPrefix = "containerd.io/gc.ref.snapshot."

// ErrBuiltIn means that a node does not use a host's containerd.
var ErrBuiltIn = errors.New("this node does not use the host's containerd")

// MoveToBuiltIn switches a node from the host's containerd to the built-in one, and returns how many images it has
// copied. The host's daemon keeps its own copies. The node is unchanged until stop is called, which must stop the
// node's tasks and keep its agent from running. If the host's daemon is not running, the error is
// runtime.ErrUnavailable.
func MoveToBuiltIn(ctx context.Context, cfg Config, stop func() error) (count int, err error) {
	m, err := newMove(cfg)
	if err != nil {
		return 0, err
	}
	if !isListening(m.from) {
		return 0, fmt.Errorf("nothing is listening at %s: %w", m.from, runtime.ErrUnavailable)
	}

	if _, err := m.copyImages(ctx); err != nil { // the tasks keep running meanwhile
		return 0, err
	}
	if err := stop(); err != nil {
		return 0, err
	}
	if count, err = m.copyImages(ctx); err != nil {
		return 0, err
	}

	if err := removeNodeContainers(ctx, m.cfg, m.from, cfg.NodeID); err != nil {
		return 0, err
	}
	return count, m.recordBuiltIn()
}

// AbandonHost switches a node to the built-in containerd without the images of the host's, which has been removed. The
// agent must be stopped.
func AbandonHost(cfg Config) error {
	m, err := newMove(cfg)
	if err != nil {
		return err
	}
	if isListening(m.from) {
		return fmt.Errorf("the containerd at %s is running, so its images can be copied", m.from)
	}

	shims, err := listShims()
	if err != nil {
		return err
	}
	allocs := ownAllocs(m.cfg)
	for _, s := range shims {
		if s.hasChildren && s.address == m.from && allocs[allocOf(s.container)] {
			return fmt.Errorf("allocation %.8s is still running without its containerd, and would run twice: reboot "+
				"the machine first", s.container)
		}
	}
	return m.recordBuiltIn()
}

// move is a change from the host's daemon to the built-in one.
type move struct {
	cfg  Config
	from string // the socket of the host's daemon
}

func newMove(cfg Config) (*move, error) {
	from := cmp.Or(cfg.Address, AdoptedAddress(cfg))
	if from == "" {
		return nil, ErrBuiltIn
	}

	cfg.Namespace = cmp.Or(cfg.Namespace, "drover")
	return &move{cfg: cfg, from: from}, nil
}

func (m *move) recordBuiltIn() error {
	return replaceFile((&connection{cfg: m.cfg}).choiceFile(), []byte(embeddedName+"\n"))
}

// copyImages copies the images that the built-in daemon lacks, and returns how many the host's daemon has. An image is
// unpacked when a task first needs it.
func (m *move) copyImages(ctx context.Context) (count int, err error) {
	// The agent starts its own daemon later. This one would belong to the caller's login session.
	daemon := NewDaemon(DaemonConfig{Exe: m.cfg.SelfExe, Dir: m.cfg.dir(), NoSync: m.cfg.NoSync, Logger: m.cfg.Logger})
	defer func() { err = errors.Join(err, daemon.Stop(context.WithoutCancel(ctx))) }()
	if _, err := daemon.Ensure(ctx); err != nil {
		return 0, err
	}

	from, err := connect(ctx, m.from)
	if err != nil {
		return 0, err
	}
	defer from.Close()
	to, err := connect(ctx, daemon.Address())
	if err != nil {
		return 0, err
	}
	defer to.Close()

	to.nodeID = m.cfg.NodeID
	return m.copyBetween(namespaces.WithNamespace(ctx, m.cfg.Namespace), from, to)
}

func (m *move) copyBetween(ctx context.Context, from, to *session) (int, error) {
	rows, err := from.ImageService().List(ctx)
	if err != nil {
		return 0, images.WrapDaemonError(err, "list images")
	}
	var blobs []content.Info
	err = from.ContentStore().Walk(ctx, func(info content.Info) error {
		blobs = append(blobs, info)
		return nil
	})
	if err != nil {
		return 0, images.WrapDaemonError(err, "list blobs")
	}

	leased, release, err := to.withImportLease(ctx)
	if err != nil {
		return 0, images.WrapDaemonError(err, "create a lease")
	}
	defer func() { _ = release(ctx) }() // on failure, the lease expires

	for _, blob := range blobs {
		err := copyBlob(leased, from.ContentStore(), to.ContentStore(), blob)
		switch {
		case errdefs.IsNotFound(err): // it was collected in the meantime
		case errdefs.IsFailedPrecondition(err): // the node fetches it again, as it would have in the host's daemon
			m.cfg.Logger.Warn("skipping a damaged blob", "digest", blob.Digest, "error", err)
		case err != nil:
			return 0, images.WrapDaemonError(err, "copy blob %s", blob.Digest)
		}
	}

	for _, row := range rows {
		if _, err := to.saveImage(ctx, row); err != nil {
			return 0, images.WrapDaemonError(err, "store image %s", row.Name)
		}
	}
	return len(rows), nil
}

// copyBlob also copies the labels, which keep a manifest's children from being collected and show who may use an image.
func copyBlob(ctx context.Context, from, to content.Store, blob content.Info) error {
	desc := ocispec.Descriptor{Digest: blob.Digest, Size: blob.Size}
	r, err := from.ReaderAt(ctx, desc)
	if err != nil {
		return err
	}
	defer r.Close()
	if err := content.WriteBlob(ctx, to, "move-"+blob.Digest.String(), content.NewReader(r), desc); err != nil {
		return err
	}

	maps.DeleteFunc(blob.Labels, func(name, _ string) bool { return strings.HasPrefix(name, snapshotRefPrefix) })
	_, err = to.Update(ctx, blob, "labels")
	return err
}
