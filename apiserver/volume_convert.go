package apiserver

import (
	"cmp"
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// requirePool returns an error unless a volume is a pool volume. feature names what the caller wants.
func (c *call) requirePool(e *volumeEntry, feature string) error {
	switch e.kind {
	case api.VolumeTypePool:
		return nil
	case api.VolumeTypeCreated, api.VolumeTypeNamed:
		return api.NewError(api.CodeConflict, "convert it with "+c.command("volume convert", c.id()),
			"volume %s is a directory, and only pool volumes support %s", c.id(), feature)
	}
	return api.NewError(api.CodeConflict, "", "volume %s has the type %s, and only pool volumes support %s", c.id(),
		e.kind, feature)
}

func convertVolume(c *call, req *api.VolumeUpdateRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.configurableVolume(snap) // the allocations of every namespace that uses it stop
	switch index, isRetry := snap.Answered(c.requestID); {
	case err != nil:
		return nil, err
	case isRetry:
		return &api.WriteResponse{Index: index, RequestID: c.requestID}, nil
	case e.kind == api.VolumeTypeHost:
		return nil, errConfiguredVolume(c.id())
	case req.Backup != nil:
		return nil, api.NewError(api.CodeInvalid, "update the volume instead", "a conversion cannot change Backup")
	}

	n := snap.Node(snap.VolumeNode(e.owner.Key))
	if snap.Level() < feature.VolumeConversion || (n != nil && n.Level < feature.VolumeConversion) {
		return c.convertUnused(e, req)
	}

	conversion, err := newConversion(snap, e.owner.Key, req)
	if err != nil {
		return nil, fmt.Errorf("convert volume %q: %w", e.owner.Name, err)
	}
	return c.commit(state.RequestConversion{RequestID: c.requestID, Key: e.owner.Key, Conversion: conversion,
		Time: c.s.b.Now()})
}

// newConversion returns the conversion for a request, or why not even an empty directory could have it. The leader
// checks the room for the data once the node has measured that.
func newConversion(snap *state.Snapshot, key string, req *api.VolumeUpdateRequest) (state.VolumeConversion, error) {
	v, err := snap.Convertible(key)
	if err != nil {
		return state.VolumeConversion{}, err
	}

	c := snap.NewConversion(v, state.ConvertForUser)
	c.CapacityMB, c.Exact = cmp.Or(req.CapacityMB, c.CapacityMB), req.CapacityMB != 0
	c.Policy = req.ApplyTo(c.Policy)

	v.Size = nil
	_, err = snap.ConvertedPool(v, &c)
	return c, err
}

// convertUnused converts a directory during an upgrade, while its node cannot measure it or let it grow.
func (c *call) convertUnused(e *volumeEntry, req *api.VolumeUpdateRequest) (*api.WriteResponse, error) {
	switch {
	case e.row == nil:
		return nil, errNamedVolume(c.id(), "converted")
	case req.CapacityMB == 0 && e.row.RequestedMB() == 0 && e.kind == api.VolumeTypeCreated:
		return nil, api.NewError(api.CodeInvalid, "finish the upgrade, or add a capacity, such as --capacity 10GiB",
			"volume %s needs a capacity until its node is upgraded and the upgrade is finalized", c.id())
	}

	return c.commit(state.ConvertVolume{RequestID: c.requestID, Name: e.owner.Key, ID: newUUID(),
		CapacityMB: cmp.Or(req.CapacityMB, e.row.RequestedMB()), Time: c.s.b.Now(),
		Policy: c.s.b.State.Snapshot().StorablePolicy(req.ApplyTo(state.VolumePolicy{}))})
}
