package api

import "slices"

// Capability is a right that a route requires.
type Capability string

// Capabilities of users in a namespace.
const (
	CapListJobs       Capability = "list-jobs"
	CapParseJob       Capability = "parse-job"
	CapReadJob        Capability = "read-job"
	CapSubmitJob      Capability = "submit-job"
	CapScaleJob       Capability = "scale-job"
	CapDispatchJob    Capability = "dispatch-job"
	CapAllocLifecycle Capability = "alloc-lifecycle"
	CapReadLogs       Capability = "read-logs"
	CapReadFS         Capability = "read-fs"
	CapAllocExec      Capability = "alloc-exec" // run commands and write files in a task
	CapVariables      Capability = "variables"  // which ones, and what for, depends on their paths
	// CapAllocNodeExec is needed in addition to CapAllocExec for a raw_exec task.
	CapAllocNodeExec Capability = "alloc-node-exec"
)

// Capabilities of users in the whole cluster.
const (
	CapNodeRead       Capability = "node:read"
	CapNodeWrite      Capability = "node:write"
	CapAgentRead      Capability = "agent:read"
	CapAgentWrite     Capability = "agent:write"
	CapStatus         Capability = "status" // leader and health: what a load balancer asks
	CapOperatorRead   Capability = "operator:read"
	CapOperatorWrite  Capability = "operator:write"
	CapOperatorBackup Capability = "operator:backup" // take all of the state along
	CapImageRead      Capability = "image:read"
	CapImageWrite     Capability = "image:write"
	CapVolumeRead     Capability = "volume:read"
	CapVolumeWrite    Capability = "volume:write"
	CapACLRead        Capability = "acl:read"
	CapACLWrite       Capability = "acl:write" // whoever has it can get every other
)

// Capabilities of agents. No user has them.
const (
	CapNode   Capability = "node"   // speaks for one node
	CapServer Capability = "server" // is one of the servers
	CapEnrol  Capability = "enrol"  // comes with an invitation; strangers have it
)

// NamespaceCapabilities are those that a policy may name for a namespace. Rights to variables have rules of their own.
func NamespaceCapabilities() []Capability {
	return []Capability{CapListJobs, CapParseJob, CapReadJob, CapSubmitJob, CapScaleJob, CapDispatchJob,
		CapAllocLifecycle, CapReadLogs, CapReadFS, CapAllocExec, CapAllocNodeExec}
}

// InNamespaces reports whether somebody may have it in one namespace and not in another.
func (c Capability) InNamespaces() bool {
	return c == CapVariables || slices.Contains(NamespaceCapabilities(), c)
}

// OfAgents reports whether it is one that no user has.
func (c Capability) OfAgents() bool { return c == CapNode || c == CapServer || c == CapEnrol }
