package state

import "slices"

// MaxLevel is the highest cluster level that this version can apply. A new field or a new kind of command is a new
// level.
//
// Level 1 is the first release. Level 2 adds affinities, spreads, reserved cores, thousandths of a core, memory_max and
// devices to jobs, nodes, plans and allocations; the scheduler's configuration, node pools and images; the cluster's
// epoch and nodes that change their address; what tasks wrote last before they failed; reports, and the nodes of plans,
// in columns; packed registrations, and those of several jobs in one entry; and holds a leader's command against the
// term of its own entry.
//
// Level 3 adds names of jobs, groups and tasks in any language, and what an update that cannot take a service down
// needs: see the fields that say so.
//
// Level 4 adds the identity of checks, what templates have read, restarts within the disruption budget, and check
// updates that roll out in place: see the fields that say so.
//
// From level 4 on, host names and ingress ports belong to namespaces (ingress_claims.go).
//
// It also changes how existing commands apply: allocations on a down node keep their volumes (volume_claims.go),
// garbage collection keeps jobs that others depend on, and enabling a node lifts its hold for flapping.
// Volumes belong to namespaces (volume_owner.go). Removed machines leave tombstones (removed.go), and a joining
// machine takes the place of a failed server (wanted_servers.go).
// Any user can log in to the web UI (acl_session.go), and the API can have ACME certificates (certificate_api.go).
// Login tokens expire and can be renewed (acl_renew.go).
const MaxLevel = 4

// oldestNodeLevel is the lowest level of an agent that can run the allocations of a cluster at any later level.
const oldestNodeLevel = 3

// tables are all tables, empty, in the order of hashes and snapshot files. A new one goes to the end, without a name
// below.
func tables() []rows {
	return []rows{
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
	}
}

// EventPayload is the row that an event is about: the field of its topic is set.
type EventPayload struct {
	Allocation *Alloc        `json:",omitempty"` // with its status as shown: lost and unknown derived
	Cluster    *ClusterState `json:",omitempty"`
	Image      *Image        `json:",omitempty"`
	Job        *Job          `json:",omitempty"`
	Node       *Node         `json:",omitempty"`
	NodePool   *NodePool     `json:",omitempty"`
	Volume     *Volume       `json:",omitempty"`

	Service *ServiceRegistration `json:",omitempty"`
}

// Table is a table's place in Hashes.
type Table int

// Tables that other code names.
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

// String is the table's name in a snapshot file and in messages.
func (t Table) String() string { return tables()[t].about().name }

// Hashes is one commutative hash per table, with room for tables to come. Two servers that applied the same entries
// have equal ones.
type Hashes [32]uint64

// Diff names the tables whose hashes differ, in order.
func (h Hashes) Diff(o Hashes) []Table {
	var out []Table
	for i := range h {
		if h[i] != o[i] {
			out = append(out, Table(i))
		}
	}
	return out
}

// TableState is how one table of a Snapshot stands.
type TableState struct {
	Table Table
	Rows  int
	Hash  uint64 // commutative, of all rows
}

// Tables says of every table how many rows it has and what they hash to. It costs the same however many rows there are.
func (s *Snapshot) Tables() []TableState {
	var out []TableState
	for i, t := range s.tables {
		out = append(out, TableState{Table: Table(i), Rows: t.count(), Hash: t.sum()})
	}
	return out
}

// Hash is the running hash of every table.
func (s *Snapshot) Hash() (h Hashes) {
	for i, t := range s.tables {
		h[i] = t.sum()
	}
	return h
}

// Topics returns the names of all topics, in order.
func Topics() []string {
	out := []string{TopicService}
	for _, t := range tables() {
		if topic := t.about().topic; topic != "" {
			out = append(out, topic)
		}
	}
	slices.Sort(out)
	return out
}
