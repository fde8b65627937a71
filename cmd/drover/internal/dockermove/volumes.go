package dockermove

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

const (
	parallelCopies = 4
	bufferSize     = 256 << 10
)

// createVolumes gives each copy a new volume that no job can use yet, and tries all that the copy will need.
func (m *move) createVolumes(ctx context.Context) error {
	if err := m.deleteLeftovers(ctx); err != nil {
		return err
	}

	// Only now the cluster knows the images, and so the volumes that they declare.
	p, err := m.plan(ctx, m.apply, true)
	if err != nil {
		return err
	}
	if err := m.checkPlacement(ctx, p); err != nil {
		return err
	}

	var names []string
	for _, v := range m.copies {
		if _, isMounted := p.planned(v.name); !isMounted {
			return fmt.Errorf("the cluster would give service %q no volume for Docker's %s\n  Add the path of its "+
				"image's VOLUME to the service's volumes", v.group, v.parts[0])
		}
		if err := m.create(ctx, v, p.nodeOf(v)); err != nil {
			return fmt.Errorf("create volume %q: %w", v.name, err)
		}
		names = append(names, v.name)
	}

	for _, v := range m.copies {
		if err := m.prepareCopy(ctx, v); err != nil {
			return fmt.Errorf("prepare the copy into volume %q: %w", v.name, err)
		}
	}
	return m.apply.FillOthers(ctx, names)
}

// deleteLeftovers deletes the volumes of earlier moves.
func (m *move) deleteLeftovers(ctx context.Context) error {
	for _, v := range m.copies {
		if v.existing == absent {
			continue
		}
		if err := m.deleteVolume(ctx, m.Job.Namespace, v.name, m.Timeout); err != nil {
			return fmt.Errorf("delete the earlier copy %q: %w", v.name, err)
		}
	}

	m.record.Volumes, m.record.Used, m.record.Aborted = map[string]uint64{}, false, false
	return nil
}

// deleteVolume deletes a volume, and waits until its name is free.
func (m *Mover) deleteVolume(ctx context.Context, namespace, name string, limit time.Duration) error {
	return retry(ctx, limit, func() (bool, error) {
		v, err := m.volume(ctx, namespace, name)
		if v == nil {
			return true, err
		}
		if v.Status != api.VolumeDeleting {
			_, err = m.Cluster.DeleteVolume(ctx, name, false, api.WriteOptions{Namespace: namespace})
		}

		// An import whose client has gone keeps the volume for a moment.
		mayPass := err == nil || cli.IsNotFound(err) || (errors.Is(err, api.ErrConflict) && len(v.Allocations) == 0)
		return !mayPass, cmp.Or(err, errors.New("its node has not confirmed that"))
	})
}

func (m *move) create(ctx context.Context, v *volumeCopy, nodeID string) error {
	req := api.VolumeCreateRequest{
		Name: v.name, Namespace: m.Job.Namespace, NodeID: nodeID, Unfilled: true,
		CapacityMinMB: v.request.CapacityMB, CapacityMaxMB: v.request.CapacityMB,
	}
	if !m.storesData(v) {
		req.Type = api.VolumeTypeCreated
	}

	// Going back deletes only the volumes in the record.
	lasting := context.WithoutCancel(ctx)
	if _, err := m.Cluster.CreateVolume(lasting, req, api.WriteOptions{Namespace: m.Job.Namespace}); err != nil {
		return err
	}
	created, _, err := m.Cluster.Volume(lasting, v.name, api.QueryOptions{Namespace: m.Job.Namespace})
	if err == nil {
		m.record.Volumes[v.name] = created.CreateIndex
	}
	return err
}

// prepareCopy waits for a new volume, and makes sure that the token may fill it and the engine can read its parts.
func (m *move) prepareCopy(ctx context.Context, v *volumeCopy) error {
	q := api.QueryOptions{Namespace: m.Job.Namespace}
	err := retry(ctx, m.Timeout, func() (bool, error) {
		switch view, _, err := m.Cluster.Volume(ctx, v.name, q); {
		case err != nil || view.Status == api.VolumeReady:
			return true, err
		case view.Status == api.VolumeFailed:
			return true, errors.New(view.Problem)
		default:
			return false, fmt.Errorf("it is still %s; see %s", view.Status,
				wording.InlineCommand("volume status", q.Namespace, v.name))
		}
	})
	if err != nil {
		return err
	}

	_, _, err = m.Cluster.PlanImport(ctx, v.name, q)
	if cannotTell := errors.Is(err, &api.Error{Code: api.CodeNoRoute}); err != nil && !cannotTell { // below level 8
		return err
	}
	for _, p := range v.parts {
		if _, err := m.Engine.Peek(ctx, p.Source); err != nil {
			return err
		}
	}
	return nil
}

// copyVolumes fills the volumes, starting with the largest.
func (m *move) copyVolumes(ctx context.Context) error {
	var total int64
	for _, v := range m.copies {
		total += v.size
	}
	bar := newProgress(m.App, total)
	defer bar.clear()

	copies, ctx := errgroup.WithContext(ctx)
	copies.SetLimit(parallelCopies)
	for _, v := range slices.SortedFunc(slices.Values(m.copies), func(a, b *volumeCopy) int {
		return cmp.Compare(b.size, a.size)
	}) {
		copies.Go(func() error {
			var result *api.VolumeReplaced
			archive := func(w io.Writer) error { return m.archive(ctx, v, w) }
			err := upload(ctx, m.Timeout, archive, func(r io.Reader) (err error) {
				w := api.WriteOptions{Namespace: m.Job.Namespace}
				result, err = m.Cluster.ImportVolume(ctx, v.name, io.TeeReader(r, bar), w)
				return err
			})
			if err != nil {
				return fmt.Errorf("copy %s into volume %q: %w", v.parts[0], v.name, err)
			}
			return bar.printf("  Copied %s into volume %q.\n", cli.Bytes(result.Bytes), v.name)
		})
	}
	return copies.Wait()
}

// archive writes the contents of a volume. After an error the archive has no trailer.
func (m *move) archive(ctx context.Context, v *volumeCopy, w io.Writer) error {
	var templates map[string]string
	if fill := m.fillOf(v.name); fill != nil {
		templates = fill.Copied
	}
	if len(v.parts) == 1 && v.parts[0].at == "." && len(templates) == 0 {
		return m.Engine.Archive(ctx, v.parts[0].Source, w)
	}

	buffered := bufio.NewWriterSize(w, bufferSize)
	out := tar.NewWriter(buffered)
	for i, p := range v.parts {
		err := pipe(func(w io.Writer) error { return m.Engine.Archive(ctx, p.Source, w) }, func(r io.Reader) error {
			return addPart(out, r, p.at, v.parts[i+1:])
		})
		if err != nil {
			return err
		}
	}

	if len(templates) > 0 {
		if err := WriteCopyRecord(out, templates); err != nil {
			return err
		}
	}
	return cmp.Or(out.Close(), buffered.Flush())
}

// addPart adds the entries of an archive below a path, except for those that later parts hide, as mounts would.
func addPart(out *tar.Writer, archive io.Reader, at string, later []part) error {
	buffer := make([]byte, bufferSize)
	for in := tar.NewReader(archive); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, archive) // the writer's error follows its last entry
			return err
		} else if err != nil {
			return err
		}

		h.Name, h.Format = path.Join(at, h.Name), tar.FormatPAX
		if h.Typeflag == tar.TypeLink {
			h.Linkname = path.Join(at, h.Linkname)
		}
		hides := func(p part) bool { return taskconfig.IsOrBelow(h.Name, p.at) }
		if slices.ContainsFunc(later, hides) || h.Name == taskconfig.CopyRecordName {
			continue
		}

		if err := out.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.CopyBuffer(out, in, buffer); err != nil {
			return err
		}
	}
}

// WriteCopyRecord marks files as copies of templates, so that an edit reaches them even if no task has started before
// it. templates is compose.Fill.Copied.
func WriteCopyRecord(archive *tar.Writer, templates map[string]string) error {
	digests := maps.Clone(templates)
	for name, text := range templates {
		digests[name] = taskconfig.CopyDigest([]byte(text))
	}
	record, err := json.Marshal(digests)
	if err != nil {
		return err
	}

	header := &tar.Header{Name: taskconfig.CopyRecordName, Mode: 0o644, Size: int64(len(record)), ModTime: time.Now()}
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = archive.Write(record)
	return err
}
