// Package volumes manages a node's directory volumes, which outlive allocations. Its folder owns all kinds of volumes.
// Package backup/backupnode takes their snapshots and backups.
//
// A directory either exists completely or not at all: a copy is staged under a temporary name, and renamed once it is
// on disk. The caller chooses a directory name that is never reused, so a delayed operation cannot affect another copy.
// A symbolic link with the volume's name points to its current directory. Export and Import exchange its contents with
// users as tar archives. The package does not use the network.
//
//	dirvolume        creates, moves and deletes directories, on the leader and on nodes
//	pool             stores pool volumes: ext4 images on an XFS file system
//	pool/poolplan    decides on their replicas, growth, moves, failovers and conversions
//	pool/poolleader  derives each node's assignments, and keeps the nodes' reports
//	pool/poolnode    carries out the assignments, replicates volumes and mounts them
//	snaprestore      decides which snapshots a revert with data restores
//	snapleader       has snapshots taken before updates, and carries out restores
//	csi              is the client for CSI plugins, with csiplan, csileader, csinode and csiapi below it
//	shares           mounts NFS exports and SMB shares, with sharemount below it
//	imagevolume      decides what happens to the VOLUME directories of images
//	locality         finds the nodes that have a group's local data, for placement
//	trash            keeps the data of deleted volumes for a week
//
// The other parts are in these files:
//
//	rows        state/volume*.go, state/deployment_snapshots*.go
//	wire types  api/volume*.go, api/csi.go, api/peer_volumes.go, api/peer_pool.go, api/peer_csi.go
//	handlers    apiserver/volume*.go, apiserver/csi*.go, apiserver/peer_volumes.go
//	commands    cmd/drover/internal/volume
//	wiring      agent/server/volumes.go, agent/node/volumes.go, agent/node/pool.go, agent/node/csi.go
//
// `drover volume create` commits a state.CreateVolume that names the node of a pool volume. That node's poolnode gets
// an assignment from poolleader in its next sync, and creates the image. In each scheduling pass, poolplan places the
// replicas that the volume's policy asks for. Package sched places a task that uses the volume on its primary node,
// where poolnode mounts it.
package volumes
