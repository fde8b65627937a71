package apiserver

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Values of api.StackItem.Kind.
const (
	itemJob      = "job"
	itemVolume   = "volume"
	itemVariable = "variable"
	itemImage    = "image"
)

// stackItem is an api.StackItem with what its deletion needs.
type stackItem struct {
	api.StackItem
	key   string // of a volume, or the digest of an image
	index uint64 // of a variable
}

// deleteStack stops the jobs of a stack. Once they have stopped, it deletes the volumes, variables and builds, and
// only then the jobs: their versions name the rest, so a request that follows a failure finds what is left.
func deleteStack(c *call, req *api.StackDeleteRequest) (*api.StackDeleteResponse, error) {
	s, items, err := c.planStackDeletion(req)
	if err != nil {
		return nil, err
	}
	if req.DryRun {
		c.index = s.snap.Index()
		return s.response(items), nil
	}

	// A finished job is not stopped yet, because it could then be collected, and the stack with it.
	isActive := func(j *state.Job) bool { return s.snap.JobStatus(j) != state.JobStatusDead }
	if err := s.stopJobs(isActive, false); err != nil {
		return nil, err
	}
	if s, items, err = c.planStackDeletion(req); err != nil {
		return nil, err
	}
	if out := s.response(items); out.Stopping > 0 {
		return out, nil
	}

	all := func(*state.Job) bool { return true }
	if err := s.stopJobs(all, false); err != nil {
		return nil, err
	}
	for i := range items {
		if err := s.deleteItem(&items[i]); err != nil {
			return nil, err
		}
	}
	if err := s.stopJobs(all, true); err != nil {
		return nil, err
	}
	c.audit("stack "+s.stack.Namespace+"/"+s.stack.Name, nil)
	return s.response(items), nil
}

// planStackDeletion lists the items of a stack. It fails unless the caller may delete its jobs and volumes.
func (c *call) planStackDeletion(req *api.StackDeleteRequest) (s *stackContents, items []stackItem, err error) {
	if s, err = c.stackContents(); err != nil {
		return nil, nil, err
	}
	if err := c.checkNotFollowed(); err != nil {
		return nil, nil, err
	}
	for _, j := range s.jobs {
		if err := c.checkControl(s.snap, j); err != nil {
			return nil, nil, err
		}
		if j.ParentID == "" {
			items = append(items, stackItem{StackItem: api.StackItem{Kind: itemJob, Name: j.ID}})
		}
	}
	items = slices.Concat(items, s.volumes(req.Volumes), s.variables(), s.images())

	for _, item := range items {
		switch {
		case item.Kept != "":
		case req.Confirmed != nil && !slices.Contains(req.Confirmed, item.StackItem):
			err = api.NewError(api.CodeConflict, "list its items again",
				"%s %s has become part of stack %s since its items were listed", item.Kind, item.Name, s.stack.Name)
		case item.Kind == itemVolume:
			err = c.checkVolumeWrite(s.stack.Namespace)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return s, items, nil
}

func (s *stackContents) response(items []stackItem) *api.StackDeleteResponse {
	out := &api.StackDeleteResponse{Items: []api.StackItem{}, Index: s.index, RequestID: s.requestID}
	for _, item := range items {
		out.Items = append(out.Items, item.StackItem)
	}

	for id := range s.ids {
		for a := range s.snap.AllocsByJob(s.stack.Namespace, id) {
			status := s.snap.ClientStatus(a)
			if status == state.ClientPending || status == state.ClientRunning {
				out.Stopping++
			} else if !a.TerminalClient() {
				out.Unconfirmed = append(out.Unconfirmed, a.NodeName)
			}
		}
	}
	slices.Sort(out.Unconfirmed)
	out.Unconfirmed = slices.Compact(out.Unconfirmed)
	return out
}

func (s *stackContents) stopJobs(selects func(*state.Job) bool, purge bool) error {
	for _, j := range s.jobs {
		if !selects(j) || (j.Stop && !purge && len(j.ReplacedBy) == 0) {
			continue
		}

		_, err := s.commit(state.StopJob{
			RequestID: rand.Text(), Namespace: j.Namespace, JobID: j.ID, Purge: purge, Time: s.s.b.Now(),
		})
		if err != nil && !errors.Is(err, state.ErrNotFound) {
			return err
		}
	}
	return nil
}

// deleteItem deletes a volume, a variable or an image, unless it is kept.
func (s *stackContents) deleteItem(item *stackItem) (err error) {
	id, now := rand.Text(), s.s.b.Now()
	switch {
	case item.Kept != "":
	case item.Kind == itemVolume:
		_, err = s.commit(state.DeleteVolume{RequestID: id, Name: item.key, Time: now})
	case item.Kind == itemVariable:
		_, err = s.commit(state.DeleteVariable{
			RequestID: id, Namespace: s.stack.Namespace, Path: item.Name, CheckIndex: &item.index, Time: now,
		})
	case item.Kind == itemImage:
		_, err = s.commit(state.RemoveImage{RequestID: id, Ref: state.ImageRef{Digest: item.key}, Time: now})
		if errors.Is(err, state.ErrConflict) {
			item.Kept, err = "it is still in use", nil
		}
	}

	if err != nil && !errors.Is(err, state.ErrNotFound) {
		return fmt.Errorf("stack %s is stopped, but not deleted: %w", s.stack.Name, err)
	}
	return nil
}
