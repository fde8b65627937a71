// Package backupnode works on the contents of a node's volumes. It takes, lists, deletes and restores snapshots, runs
// the snapshot schedules, exports and imports archives, and runs restic for off-site backups.
//
// Snapshots are not in the cluster's state, so servers ask the nodes for them. A server has authorized every request,
// but its view may be outdated. The node therefore checks again that it is the primary and that the volume is not in
// use. A restore or an import replaces a volume's contents with a single rename.
package backupnode
