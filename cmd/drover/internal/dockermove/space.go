package dockermove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// spareBytes must stay free on a node's disk.
const spareBytes = 64 << 20

// room is the free space of a node, in bytes.
type room struct {
	disk    int64
	pool    int64
	hasPool bool
}

// roomOn returns the space that the move may use on a node.
func (s *Survey) roomOn(ctx context.Context, n *state.Node) (room, error) {
	r := room{disk: math.MaxInt64, pool: n.Resources.PoolMB << 20, hasPool: n.Resources.PoolMB > 0}
	if free, err := strconv.ParseInt(n.Attributes["unique.storage.bytesfree"], 10, 64); err == nil {
		r.disk = max(free-spareBytes, 0)
	}
	if !r.hasPool {
		return r, nil
	}

	all, _, err := api.All(ctx, s.Cluster.Volumes, api.QueryOptions{Namespace: api.AllNamespaces})
	for _, v := range all {
		if v.Volume != nil && v.Pool != nil && v.Pool.Member(n.ID) != nil && !v.Deleted {
			r.pool = max(r.pool-v.Pool.CapacityMB<<20, 0)
		}
	}
	return r, err
}

// shortage returns what some copies and the images need on a node, and what it has, if that is less.
func (s *Survey) shortage(r room, copies []*volumeCopy) (need, free int64, isShort bool) {
	var disk, pool int64
	seen := map[string]bool{}
	for _, b := range s.builds {
		if !seen[b.ID] {
			disk += 2 * b.Size // a node keeps the layers, and their files
		}
		seen[b.ID] = true
	}

	for _, v := range copies {
		const overhead = 16 // a file system needs about this fraction more
		switch size := v.size + v.size/overhead; {
		case v.existing == stale: // it takes the place of the old copy
		case r.hasPool && s.storesData(v):
			pool += max(size, v.request.CapacityMB<<20)
		default:
			disk += size
		}
	}

	if pool > r.pool {
		return pool, r.pool, true
	}
	return disk, r.disk, disk > r.disk
}

func (s *Survey) storesData(v *volumeCopy) bool {
	return v.request.Source == "" || v.request.CapacityMB > 0 || s.Job.StoresData(v.name)
}

// measure finds the sizes of the copies.
func (s *Survey) measure(ctx context.Context) error {
	var images []string
	for _, b := range s.builds {
		if !slices.Contains(images, b.ID) {
			images = append(images, b.ID)
		}
	}

	var limit int64
	for _, n := range s.nodes {
		free, _ := strconv.ParseInt(n.Attributes["unique.storage.bytesfree"], 10, 64) // 0 if it is unknown
		limit = max(limit, free, n.Resources.PoolMB<<20)
	}

	for _, v := range s.copies {
		v.size = 0
		for _, p := range v.parts {
			size, known := s.sizes[p.Source]
			if !known {
				var err error
				if size, err = s.Engine.Size(ctx, p.Source, images, limit); err != nil {
					return fmt.Errorf("measure Docker's %s: %w", p, err)
				}
			}
			s.sizes[p.Source] = size
			v.size += size
		}
	}
	return nil
}

// canStay reports whether a volume stands for a directory that the job could mount from Docker's machine instead.
func (s *Survey) canStay(v *volumeCopy) bool {
	return s.node != nil && v.origin() != "" && len(v.parts) == 1 && v.parts[0].Volume == "" && v.parts[0].at == "."
}

// NamedInPlace returns the entries of compose.Input.InPlace for the directories that the user has named.
func (s *Survey) NamedInPlace(names []string) (map[string]string, error) {
	paths := map[string]string{}
	for _, name := range names {
		clean := path.Clean(filepath.ToSlash(name))
		i := slices.IndexFunc(s.copies, func(v *volumeCopy) bool {
			return s.canStay(v) && (path.Clean(v.origin()) == clean || v.parts[0].Path == clean)
		})

		switch {
		case s.node == nil:
			return nil, fmt.Errorf("--in-place %s: Docker's machine %s is not a node", name, s.info.Name)
		case i < 0:
			return nil, fmt.Errorf("--in-place %s: no volume would be copied from that directory alone\n  Name an "+
				"outermost mounted directory, as --dry-run lists it", name)
		}
		paths[s.copies[i].origin()] = s.copies[i].parts[0].Path
	}
	return paths, nil
}

// OfferInPlace measures the data. If it does not fit on Docker's machine, it asks whether the largest directories may
// stay where they are, and returns their entries of compose.Input.InPlace.
func (s *Survey) OfferInPlace(ctx context.Context) (map[string]string, error) {
	if err := s.measure(ctx); err != nil || s.node == nil || s.Yes || s.DryRun {
		return nil, err
	}
	r, err := s.roomOn(ctx, s.node)
	if err != nil {
		return nil, err
	}

	paths := map[string]string{}
	for _, v := range s.toLeave(r, s.copies) {
		s.Release(ctx) // the answer may never come
		fmt.Fprintf(s.App.Err, "Node %s has no room for a copy of %s (%s). The services can use the directory\n"+
			"itself, but then Drover changes Docker's data, and neither backs it up nor moves it.\n", s.node.Name,
			v.origin(), cli.Bytes(v.size))
		if s.App.Confirm(fmt.Sprintf("Leave %s where it is?", v.origin())) != nil {
			return nil, s.checkRoom(r, s.node, s.copies)
		}
		paths[v.origin()] = v.parts[0].Path
	}
	return paths, nil
}

// toLeave returns the fewest directories without which the copies fit. It returns nil if no choice is enough.
func (s *Survey) toLeave(r room, copies []*volumeCopy) (left []*volumeCopy) {
	rest := slices.SortedFunc(slices.Values(copies), func(a, b *volumeCopy) int { return cmp.Compare(b.size, a.size) })
	for {
		if _, _, isShort := s.shortage(r, rest); !isShort {
			return left
		}

		i := slices.IndexFunc(rest, s.canStay)
		if i < 0 {
			return nil
		}
		left = append(left, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
}

// checkRoom returns an error if some copies do not fit on a node.
func (s *Survey) checkRoom(r room, n *state.Node, copies []*volumeCopy) error {
	need, free, isShort := s.shortage(r, copies)
	if !isShort {
		return nil
	}

	hint := "Free some space there, or delete data that the project does not need"
	if left := s.toLeave(r, copies); n == s.node && len(left) > 0 {
		hint = "Free some space there. Or, to let the services use and change the directory where it is, add"
		for _, v := range left {
			hint += " --in-place " + cli.ShellQuote(v.origin())
		}
	}
	return fmt.Errorf("nothing was moved because the project needs %s on node %s, which has %s\n  %s", cli.Bytes(need),
		n.Name, cli.Bytes(free), hint)
}

// checkSpace returns an error if the copies do not fit where the plan has them.
func (s *Survey) checkSpace(ctx context.Context, p placement) error {
	var errs []error
	for _, v := range s.copies {
		if limit := v.request.CapacityMB << 20; limit > 0 && v.size > limit {
			errs = append(errs, fmt.Errorf("nothing was moved because Docker has %s for volume %q, whose capacity is "+
				"%s\n  Raise its x-drover.capacity", cli.Bytes(v.size), v.name, cli.Bytes(limit)))
		}
	}

	for _, n := range s.nodes {
		copies := slices.DeleteFunc(slices.Clone(s.copies), func(v *volumeCopy) bool { return p.nodeOf(v) != n.ID })
		if len(copies) == 0 && n.ID != p.home {
			continue
		}

		r, err := s.roomOn(ctx, n)
		if err != nil {
			return err
		}
		errs = append(errs, s.checkRoom(r, n, copies))
	}
	return errors.Join(errs...)
}
