// Package backup writes and reads the manifests that define off-site backups, and the archives of imported images in
// them. Its folder owns backups, restores from them, and the scheduled snapshots of the cluster's state.
//
// A backup is one snapshot in the cluster's repository, with the tag "manifest" and two files: /manifest.json names the
// snapshots of the volumes and images, and /state.snap is the cluster's state. It is written after everything that it
// names, so a backup either exists whole or not at all.
//
//	backupleader  takes, expires, verifies and restores backups, on the leader
//	backupnode    reads and replaces the contents of a node's volumes: backups, snapshots, exports and imports
//	backupapi     validates the settings, and derives what a caller sees
//	statesnap     saves a server's state to a local directory on a schedule
//	store         reads and writes the objects in a bucket or a directory
//	rest          serves a repository of a store to restic, which then needs no credentials
//	restic        runs the restic program
//	internal      guards restic's index, copies directories that are in use, and saves file attributes
//
// The other parts are in these files:
//
//	rows        state/backup*.go, state/volume_backup.go, state/store_backup.go
//	wire types  api/backup*.go, api/peer_backup.go, api/snapshots.go
//	handlers    apiserver/backup*.go, apiserver/peer_backup.go, apiserver/snapshots.go
//	commands    cmd/drover/internal/backup, cmd/drover/internal/operator (snapshot)
//	wiring      agent/server/offsite.go, agent/server/snapshots.go, agent/restore_cluster.go
//
// `drover backup create` reaches the leader's backupleader.Service, which asks each node to save its volumes. There,
// backupnode runs restic, whose requests the node forwards to the leader with a grant for one repository. The leader
// stores them at the location, saves the imported images, calls [WriteManifest], and lists the backup with a
// state.ChangeBackups. A restore of the whole cluster starts from [Fetch], which needs only the location and the
// recovery code.
package backup
