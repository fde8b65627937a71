package state

import (
	"slices"
	"strconv"
	"sync"
)

// MaxLevel is the highest feature level that this version supports. A new field or kind of command requires a new
// level. Package state/feature lists what each level adds.
const MaxLevel = 8

// oldestNodeLevel is the lowest level of an agent whose registration apply accepts, as old logs require. The leader
// proposes none below feature.MinLevel.
const oldestNodeLevel = 3

// tables returns all tables, empty, in the order used for hashes and snapshot files. Add new tables at the end; they
// need no Table constant.
func tables() []anyTable {
	return []anyTable{
		TableMeta:        &metaRow{Level: 1},
		TableJobs:        newTable(jobTable()),
		TableJobVersions: newTable(jobVersionTable()),
		TableNodes:       newTable(nodeTable()),
		TableAllocs:      newAllocTable(),
		TableRequests:    newTable(requestTable()),
		TableNodePools:   newTable(nodePoolTable()),
		TableImages:      newTable(imageTable()),
		newTable(volumeTable()),
		newTable(stackTable()),
		newTable(serviceTable()),
		newTable(submissionTable()),
		newTable(keyringTable()),
		newTable(trustedNodeTable()),
		newTable(invitationTable()),
		newTable(aclPolicyTable()),
		newTable(aclRoleTable()),
		newTable(aclTokenTable()),
		newTable(namespaceTable()),
		newTable(variableTable()),
		newTable(dataKeyTable()),
		newTable(recoveryTable()),
		newTable(certificateTable()),
		newTable(acmeAccountTable()),
		newTable(quotaTable()),
		newTable(ingressClaimTable()),
		newTable(volumeOwnerTable()),
		newTable(inheritedImagesTable()),
		newTable(deletedNamespaceTable()),
		newTable(removedNodeTable()),
		newTable(traefikConfigTable()),
		newTable(alertTable()),
		newTable(alertReceiverTable()),
		newTable(logSettingsTable()),
		newTable(backupSettingsTable()),
		newTable(backupTable()),
		newTable(volumeRestoreTable()),
		newTable(awaitedNodeTable()),
		newTable(upgradeTable()),
		newTable(regionTable()),
		newTable(peerTable()),
		newTable(preparationTable()),
		newTable(registryLoginTable()),
		newTable(tagDigestTable()),
		newTable(ssoIssuerTable()),
		newTable(stackSourceTable()),
		newTable(snapshotRestoreTable()),
		newTable(imageCheckTable()),
		newTable(restartTable()),
	}
}

// EventPayload holds the row of an event. Only the field for the event's topic is set.
type EventPayload struct {
	Allocation *Alloc        `json:",omitempty"` // with its derived status, such as lost or unknown
	Cluster    *ClusterState `json:",omitempty"`
	Image      *Image        `json:",omitempty"`
	Job        *Job          `json:",omitempty"`
	Node       *Node         `json:",omitempty"`
	NodePool   *NodePool     `json:",omitempty"`
	Volume     *Volume       `json:",omitempty"`

	Service *ServiceRegistration `json:",omitempty"`
}

// Table is the position of a table in snapshot files. See Hashes.
type Table int

// Tables that other code refers to by name.
const (
	TableMeta Table = iota
	TableJobs
	TableJobVersions
	TableNodes
	TableAllocs
	TableRequests
	TableNodePools
	TableImages
)

// String returns the table's name, as used in snapshot files and messages.
func (t Table) String() string {
	if int(t) >= len(tableInfos()) { // a table of a later version
		return "table " + strconv.Itoa(int(t))
	}
	return tableInfos()[t].name
}

// tableInfos describes the tables, in order.
var tableInfos = sync.OnceValue(func() (infos []tableInfo) {
	for _, t := range tables() {
		infos = append(infos, t.info())
	}
	return infos
})

// Hashes holds order-independent hashes of the tables. Entry i is the sum of the hashes of tables i, i+32 and so on. An
// empty table adds zero, so servers that have applied the same entries have equal hashes even if one lacks that table.
type Hashes [32]uint64

// Diff returns the tables that may differ, in order: all those that share an entry that differs.
func (h Hashes) Diff(o Hashes) []Table { return h.diff(o, len(tableInfos())) }

func (h Hashes) diff(o Hashes, tables int) []Table {
	var out []Table
	for i := range max(tables, len(h)) {
		if h[i%len(h)] != o[i%len(h)] {
			out = append(out, Table(i))
		}
	}
	return out
}

// TableState summarizes one table of a Snapshot.
type TableState struct {
	Table Table
	Rows  int
	Hash  uint64 // order-independent hash of all rows
}

// Tables returns the row count and hash of every table. Its cost does not depend on the number of rows.
func (s *Snapshot) Tables() []TableState {
	var out []TableState
	for i, t := range s.tables {
		out = append(out, TableState{Table: Table(i), Rows: t.count(), Hash: t.sum()})
	}
	return out
}

// Hash returns the running hash of every table.
func (s *Snapshot) Hash() (h Hashes) {
	for i, t := range s.tables {
		h[i%len(h)] += t.sum()
	}
	return h
}

// Topics returns the names of all topics, in order.
func Topics() []string {
	out := []string{TopicService}
	for _, t := range tables() {
		if topic := t.info().topic; topic != "" {
			out = append(out, topic)
		}
	}
	slices.Sort(out)
	return out
}
