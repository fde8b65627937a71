package containerd

import (
	"bytes"
	"context"
	"os"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
)

// labelGCRoot keeps containerd's garbage collector from deleting a snapshot.
const labelGCRoot = "containerd.io/gc.root"

// createContainer creates a container and its snapshot. Until the container refers to the snapshot, labelGCRoot
// protects it. The client would use a lease, which costs two more synced transactions and a garbage collection.
// A container that was reset keeps its snapshot, and gets the new options.
func (d *Driver) createContainer(ctx context.Context, s *session, id string, img client.Image,
	opts ...client.NewContainerOpts) (client.Container, error) {
	if err := os.MkdirAll(d.filesDir(id), 0o700); err != nil { // by which sweep finds the snapshot after a crash
		return nil, err
	}

	c := containers.Container{ID: id, Image: img.Name(), Snapshotter: s.snapshotter}
	snapshot := client.WithNewSnapshot(id, img, snapshots.WithLabels(map[string]string{labelGCRoot: "true"}))
	old, err := s.ContainerService().Get(ctx, id)
	wasReset := err == nil
	if wasReset {
		snapshot = client.WithSnapshot(id)
	} else if !errdefs.IsNotFound(err) {
		return nil, err
	}

	for _, apply := range append([]client.NewContainerOpts{snapshot}, opts...) {
		if err := apply(ctx, s.Client, &c); err != nil {
			return nil, err
		}
	}

	if wasReset {
		err = replaceContainer(ctx, s.ContainerService(), old, c)
	} else {
		_, err = s.ContainerService().Create(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	return s.LoadContainer(ctx, id)
}

// replaceContainer stores c in place of old, in one transaction if containerd can update what has changed.
func replaceContainer(ctx context.Context, store containers.Store, old, c containers.Container) error {
	before, after := old.Runtime.Options, c.Runtime.Options
	if before != nil && after != nil && bytes.Equal(before.GetValue(), after.GetValue()) {
		_, err := store.Update(ctx, c)
		return err
	}

	if err := store.Delete(ctx, old.ID); err != nil {
		return err
	}
	_, err := store.Create(ctx, c)
	return err
}
