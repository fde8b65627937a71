// Package csiplan decides what the leader does next for CSI volumes, and lists their problems. Its functions are
// pure functions of a snapshot.
//
// A volume is created or validated, may be expanded, and is deleted. Each node that mounts it has a claim:
//
//	attaching   ControllerPublishVolume is due
//	attached    the node may stage and publish the volume
//	detaching   ControllerUnpublishVolume is due
//	fenced      detached, although allocations on the node may still be running
//	abandoned   released by force; ControllerUnpublishVolume is still due
//
// The state is committed before the call that it calls for, and every call is idempotent. A call whose outcome is
// unknown is therefore repeated or undone by the next leader. An allocation is terminal only after its node has
// unpublished and unstaged the volume, so the leader never calls a node plugin, and a dead node delays no detach.
package csiplan
