package statetest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/drover-io/drover/state"
)

// lastIndex is the Raft index of the snapshot.
const lastIndex = 100

// jobVersion is a job in the table of versions.
type jobVersion state.Job

// Store returns a store with copies of the rows.
func (c *Cluster) Store() *state.Store {
	f := &snapshotFile{cluster: c}
	f.write("header", state.Header{
		Format: state.FormatVersion, ClusterID: c.ID, Level: c.Level, Generation: c.Generation, Index: lastIndex,
	})
	f.write("meta", map[string]any{
		"ClusterID": c.ID, "Level": c.Level, "Generation": c.Generation, "Epoch": c.Epoch,
		"LeadTerm": Term, "LatestTime": c.Now, "RestoredAt": c.RestoredAt,
	})

	preamble := f.records
	writeTable[state.Job](f, "jobs")
	writeTable[jobVersion](f, "job-versions")
	writeTable[state.Node](f, "nodes")
	writeTable[state.Alloc](f, "allocs")
	writeTable[state.Image](f, "images")
	writeTable[state.Volume](f, "volumes")
	writeTable[state.ServiceName](f, "services")
	writeTable[state.VersionSubmission](f, "submissions")
	writeTable[state.Keyring](f, "keyring")
	writeTable[state.TrustedNode](f, "trusted-nodes")
	writeTable[state.ACLPolicy](f, "acl-policies")
	writeTable[state.ACLRole](f, "acl-roles")
	writeTable[state.ACLToken](f, "acl-tokens")
	writeTable[state.Namespace](f, "namespaces")
	writeTable[state.Quota](f, "quotas")
	writeTable[state.Variable](f, "variables")
	writeTable[state.DataKey](f, "data-keys")
	writeTable[state.Certificate](f, "certificates")
	writeTable[state.VolumeOwner](f, "volume-owners")
	writeTable[state.RemovedNode](f, "removed-nodes")
	writeTable[state.AlertReceiver](f, "alert-receivers")
	writeTable[state.BackupSettings](f, "backup-settings")
	writeTable[state.Backup](f, "backups")
	writeTable[state.VolumeRestore](f, "volume-restores")
	writeTable[state.AwaitedNode](f, "awaited-nodes")
	writeTable[state.Upgrade](f, "upgrade")
	writeTable[state.Peer](f, "peers")
	writeTable[state.RegistryLogin](f, "registry-logins")
	writeTable[state.StackSource](f, "stack-sources")
	writeTable[state.SnapshotRestore](f, "snapshot-restores")
	writeTable[state.ImageCheck](f, "image-checks")
	writeTable[state.Restart](f, "restarts")
	if f.records != preamble+len(c.rows) {
		c.T.Fatal("a row belongs to a table that Cluster.Store does not list")
	}
	f.write("trailer", map[string]any{"Records": f.records, "CRC": checksum(f.data)})

	store := state.NewStore()
	if err := store.Restore(bytes.NewReader(f.data)); err != nil {
		c.T.Fatal(err)
	}
	if c.passive {
		c.makePassive(store)
	}
	return store
}

func (c *Cluster) makePassive(store *state.Store) {
	snap, err := store.Snapshot().AsPassive("c")
	if err != nil {
		c.T.Fatal(err)
	}

	var file bytes.Buffer
	if err := errors.Join(snap.Save(&file), store.Restore(&file)); err != nil {
		c.T.Fatal(err)
	}
}

// Snapshot returns a snapshot with copies of the rows.
func (c *Cluster) Snapshot() *state.Snapshot { return c.Store().Snapshot() }

// After returns the snapshot after a command, which may have been refused. The cluster does not change.
func (c *Cluster) After(cmd state.Command) *state.Snapshot {
	next, result := c.Snapshot().With(lastIndex+1, Term, cmd)
	c.T.Logf("%T returned %+v", cmd, result)
	return next
}

// snapshotFile has the format of state.Snapshot.Save.
type snapshotFile struct {
	cluster *Cluster
	data    []byte
	records int
}

func (f *snapshotFile) write(kind string, row any) {
	record, err := json.Marshal(map[string]any{"Kind": kind, "Row": row})
	if err != nil {
		f.cluster.T.Fatal(err)
	}

	f.data = fmt.Appendf(f.data, "%s %d %s\n", checksum(record), len(record), record)
	f.records++
}

func checksum(data []byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
}

func writeTable[R any](f *snapshotFile, name string) {
	for _, row := range rowsOf[R](f.cluster) {
		f.write(name, row)
	}
}

func rowsOf[R any](c *Cluster) (rows []*R) {
	for _, row := range c.rows {
		if r, ok := row.(*R); ok {
			rows = append(rows, r)
		}
	}
	return rows
}
