// Package csinode supervises the CSI plugins of one node and mounts their volumes. A [Manager] is the runtime's
// PluginHost, and its VolumeBackend for volumes of type csi.
//
// The directory layout is:
//
//	sockets/ALLOC.TASK/                          a plugin task's mount_dir
//	mounts/NAMESPACE/PLUGIN/                     the stage_publish_base_dir of all tasks of a plugin
//	    staging/VOLUME/mount
//	    per-alloc/ALLOC/VOLUME/mount
//	volumes/VOLUME.json                          what may be staged and published; contains no secrets
//
// Invariants:
//
//   - A call that stages or publishes is recorded before it is made, so the agent can be killed at any point.
//   - A volume has one call at a time, and a call runs to its end even if its caller gives up. Only a volume
//     that the servers have released is abandoned: it is unmounted directly, and the calls are made up for later.
//   - The mount table decides whether a volume is mounted, not the plugin's response.
//   - Only empty directories are removed below mounts/.
//   - A plugin is identified by its namespace and ID. Any of its tasks can undo the calls of another.
package csinode
