package api

import "slices"

// Capability is a permission that a route requires.
type Capability string

// Namespace capabilities of users.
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
	CapVariables      Capability = "variables"  // access depends on the path of each variable
	// CapHostAccess is needed in addition to the other capabilities for a job that has access to its node: to submit or
	// change it, and to write what it runs. It includes CapAllocNodeExec.
	CapHostAccess Capability = "host-access"
	// CapAllocNodeExec is needed in addition to CapAllocExec or CapReadFS for a job that has access to its node.
	CapAllocNodeExec Capability = "alloc-node-exec"
	// CapDeployContainers grants CapSubmitJob and CapDispatchJob.
	CapDeployContainers Capability = "deploy-containers"
	// CapReadPasswords shows the values in a job from Compose or `drover deploy`. Without it, they read as Hidden.
	CapReadPasswords Capability = "read-passwords"

	CapCSIRegisterPlugin Capability = "csi-register-plugin" // submit a job with a csi_plugin block
	CapCSIMountVolume    Capability = "csi-mount-volume"    // submit a job that mounts a CSI volume
	// Nomad's names for CapVolumeRead and CapVolumeWrite in one namespace. They apply to volumes of all types.
	CapCSIListVolume  Capability = "csi-list-volume"
	CapCSIReadVolume  Capability = "csi-read-volume"
	CapCSIWriteVolume Capability = "csi-write-volume"
)

// Hidden replaces each value that requires CapReadPasswords. The cluster refuses a job that contains it.
const Hidden = "(hidden: needs read-passwords)"

// Cluster-wide capabilities of users.
const (
	CapNodeRead       Capability = "node:read"
	CapNodeWrite      Capability = "node:write"
	CapAgentRead      Capability = "agent:read"
	CapAgentWrite     Capability = "agent:write"
	CapStatus         Capability = "status" // read leader and health status, as load balancers do
	CapOperatorRead   Capability = "operator:read"
	CapOperatorWrite  Capability = "operator:write"
	CapOperatorBackup Capability = "operator:backup" // download a snapshot of the entire state
	CapImageRead      Capability = "image:read"
	CapImageWrite     Capability = "image:write"
	CapVolumeRead     Capability = "volume:read"
	CapVolumeWrite    Capability = "volume:write"
	CapACLRead        Capability = "acl:read"
	CapACLWrite       Capability = "acl:write" // lets its holder obtain every other capability
)

// Capabilities of agents. No user has them.
const (
	CapNode   Capability = "node"   // acts on behalf of one node
	CapServer Capability = "server" // acts as a server
	CapEnrol  Capability = "enrol"  // presents an invitation; granted to unauthenticated peers
)

// NamespaceCapabilities returns the capabilities that a policy can grant in a namespace. Access to variables is
// controlled by separate rules.
func NamespaceCapabilities() []Capability {
	return []Capability{CapListJobs, CapParseJob, CapReadJob, CapSubmitJob, CapScaleJob, CapDispatchJob,
		CapAllocLifecycle, CapReadLogs, CapReadFS, CapAllocExec, CapAllocNodeExec, CapDeployContainers,
		CapCSIListVolume, CapCSIReadVolume, CapCSIWriteVolume, CapCSIMountVolume, CapCSIRegisterPlugin,
		CapHostAccess, CapReadPasswords}
}

// InNamespaces reports whether c is granted per namespace.
func (c Capability) InNamespaces() bool {
	return c == CapVariables || slices.Contains(NamespaceCapabilities(), c)
}

// OfAgents reports whether c is reserved for agents.
func (c Capability) OfAgents() bool { return c == CapNode || c == CapServer || c == CapEnrol }
