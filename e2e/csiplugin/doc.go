// Package csiplugin is a CSI plugin for tests. It attaches, expands, clones and snapshots volumes, and checks that its
// caller follows the specification.
//
// A [Storage] is the storage system that all instances share. Tests use it to inject a [Fault] and to read the [State].
// [NewMemory] simulates volumes and mounts for clusters in virtual time, where a [Machine] is a node's csi.Host.
// [OpenDisk] keeps ext4 or XFS images in a directory and mounts them with loop devices, for real nodes that share a
// kernel and that directory. In both, detaching a volume makes the writes of a node that still has it mounted fail.
//
// The plugin is configured by environment variables, all of which are optional:
//
//	CSI_MODE         controller, node or monolith (the default): the services that it offers
//	CSI_NODE_ID      the default is the machine's name
//	CSI_ZONE         enables topology, with the segment "zone"
//	CSI_MAX_VOLUMES  the most volumes that can be attached to the node
//	CSI_WITHOUT      capabilities that it does not have, separated by commas; without ONLINE, it has OFFLINE
//	CSI_PASSWORD     the value that the secret "password" must have
//	CSI_FUSE         if set, its mounts die when it exits; in memory only
//	CSI_LOCAL        if set, it creates and finds volumes only in its own zone
//	CSI_EXTRAS       if set, it has VOLUME_MOUNT_GROUP and GET_VOLUME_STATS; a volume in memory holds 100 bytes
//
// The program in the cmd directory also reads CSI_ENDPOINT, CSI_STORAGE (the directory) and CSI_HOST_ROOT (a root
// directory that contains the mkfs programs). Expanding ext4 requires CAP_SYS_RESOURCE, which containers may lack.
package csiplugin
