package state

import (
	"fmt"
	"slices"
)

// Condition reports that the work of one of an agent's subsystems keeps failing.
type Condition struct {
	Code    ConditionCode
	Subject string // what is failing; see each code
	Since   int64  // time of the first failure; Unix nanoseconds by the agent's clock, for display only
	Message string // the error that raised the condition
}

// ConditionCode identifies a kind of Condition. Later versions add codes, so readers must accept unknown ones.
type ConditionCode string

// Condition codes.
const (
	// ConditionDiskFailing means that a write and fsync in the data directory, which is the subject, fail or hang.
	ConditionDiskFailing ConditionCode = "DiskFailing"
	// ConditionPodNetworkIsolated means that the node's pod network reaches no other node. It has no subject.
	ConditionPodNetworkIsolated ConditionCode = "PodNetworkIsolated"
	// ConditionPodPathFailing means that the node's pod network does not reach the node whose ID is the subject.
	ConditionPodPathFailing ConditionCode = "PodPathFailing"
	// ConditionGossipFailing means that gossip does not reach the running agent whose ID is the subject, or any
	// agent if there is no subject.
	ConditionGossipFailing ConditionCode = "GossipFailing"
	// ConditionRouteFailing means that the node cannot connect to any endpoint of a route. The subject is opaque.
	ConditionRouteFailing ConditionCode = "RouteFailing"
	// ConditionTrafficLimited means that the ingress or the DNS server has refused traffic because a client or a
	// namespace had used its share of the resource that is the subject.
	ConditionTrafficLimited ConditionCode = "TrafficLimited"
	// ConditionRaftLogFailing means that a server cannot write its Raft log, whose directory is the subject.
	ConditionRaftLogFailing ConditionCode = "RaftLogFailing"
	// ConditionNotReplicating means that a live voter, whose ID is the subject, does not store the leader's entries.
	ConditionNotReplicating ConditionCode = "NotReplicating"
	// ConditionAlertsFailing means that a server cannot deliver alerts to the webhook. It has no subject.
	ConditionAlertsFailing ConditionCode = "AlertsFailing"
	// ConditionHeartbeatFailing means that the leader's requests to the heartbeat URL fail. It has no subject.
	ConditionHeartbeatFailing ConditionCode = "HeartbeatFailing"
	// ConditionIssuerFailing means that the leader's last contact with the SSOIssuer that is the subject has failed.
	ConditionIssuerFailing ConditionCode = "IssuerFailing"
	// ConditionSnapshotsFailing means that a server's scheduled snapshots fail. The subject is their directory.
	ConditionSnapshotsFailing ConditionCode = "SnapshotsFailing"
	// ConditionBackupFailing means that the leader's work at the backup location fails. The subject is the operation.
	ConditionBackupFailing ConditionCode = "BackupFailing"
	// ConditionImageRestoreFailing means that the leader cannot restore an imported image. The subject is its digest.
	ConditionImageRestoreFailing ConditionCode = "ImageRestoreFailing"
	// ConditionDiskNearlyFull means that a worker's data directory, which is the subject, has little free space.
	ConditionDiskNearlyFull ConditionCode = "DiskNearlyFull"
	// ConditionDiskSpaceLow is an early warning that a disk fills up. The first line of the subject is a directory on
	// that disk. Each further line has the ID and the usage of a large allocation.
	ConditionDiskSpaceLow ConditionCode = "DiskSpaceLow"
	// ConditionPeerPortBlocked means that other agents cannot connect to the peer address, which is the subject.
	ConditionPeerPortBlocked ConditionCode = "PeerPortBlocked"
	// ConditionServersUnreachable means that an agent cannot connect to the servers that gossip considers alive.
	ConditionServersUnreachable ConditionCode = "ServersUnreachable"
	// ConditionDuplicateNode means that another machine has a copy of a node's data directory. The subject is the
	// path of the copy, if it can be adopted.
	ConditionDuplicateNode ConditionCode = "DuplicateNode"
	// ConditionCloneCheckPending means that a worker with a new address waits, because the leader cannot yet tell
	// whether it is a clone.
	ConditionCloneCheckPending ConditionCode = "CloneCheckPending"
	// ConditionAddressLost means that a machine no longer has the address that its agent advertises, which is the
	// subject, and that the agent cannot change to another one.
	ConditionAddressLost ConditionCode = "AddressLost"
	// ConditionHostNetworkLost means that allocations have ports in a host network, which is the subject, in which
	// their node no longer has an address.
	ConditionHostNetworkLost ConditionCode = "HostNetworkLost"
	// ConditionPortsNotMoved means that allocations have ports at a former address of their node. It occurs only in
	// the stored data of earlier releases.
	ConditionPortsNotMoved ConditionCode = "PortsNotMoved"
	// ConditionRequestsLimited means that an agent refuses requests beyond a share. The subject is the client's
	// namespace, if it has one.
	ConditionRequestsLimited ConditionCode = "RequestsLimited"
	// ConditionGatewayFailing means that the node cannot accept traffic from other regions. It has no subject.
	ConditionGatewayFailing ConditionCode = "GatewayFailing"
	// ConditionFailoverFailing means that the node cannot send traffic to the region that is the subject.
	ConditionFailoverFailing ConditionCode = "FailoverFailing"
	// ConditionImageInvalid means that allocations run from an image with layers that its archive or registry did not
	// contain. The subject lists their short IDs.
	ConditionImageInvalid ConditionCode = "ImageInvalid"
	// ConditionImageUnverified is like ConditionImageInvalid for images that the node has failed to verify.
	ConditionImageUnverified ConditionCode = "ImageUnverified"
)

const (
	// maxConditions limits the conditions of a node, and maxConditionBytes the text of each.
	maxConditions     = 64
	maxConditionBytes = 8 << 10
)

// Codes for background work that keeps failing. The subject names the work.
const (
	ConditionAuditLogFailing        ConditionCode = "AuditLogFailing"
	ConditionAccessLogFailing       ConditionCode = "AccessLogFailing"
	ConditionCertificatesFailing    ConditionCode = "CertificatesFailing"
	ConditionControllerFailing      ConditionCode = "ControllerFailing" // a loop of the leader
	ConditionLogForwardingFailing   ConditionCode = "LogForwardingFailing"
	ConditionLogRetentionFailing    ConditionCode = "LogRetentionFailing"
	ConditionMaintenanceFailing     ConditionCode = "MaintenanceFailing"     // such as garbage collection
	ConditionVolumeOperationFailing ConditionCode = "VolumeOperationFailing" // the subject is "WORK: VOLUME KEY"
	ConditionVolumeImpaired         ConditionCode = "VolumeImpaired"         // the subject is "ASPECT: VOLUME KEY"
	ConditionStateDiverged          ConditionCode = "StateDiverged"
)

// Codes for failures that a node also reports in its Attributes or Drivers.
const (
	ConditionPodNetworkFailing  ConditionCode = "PodNetworkFailing"
	ConditionDNSFailing         ConditionCode = "DNSFailing"
	ConditionIngressFailing     ConditionCode = "IngressFailing"
	ConditionCatalogFailing     ConditionCode = "CatalogFailing"
	ConditionPathMTUTooLow      ConditionCode = "PathMTUTooLow"
	ConditionEncryptionFailing  ConditionCode = "EncryptionFailing"
	ConditionShareFailing       ConditionCode = "ShareFailing"
	ConditionStoragePoolFailing ConditionCode = "StoragePoolFailing"
	ConditionDriverFailing      ConditionCode = "DriverFailing" // the subject is the driver
)

// HasCondition reports whether the node has reported a condition with the given code.
func (n *Node) HasCondition(code ConditionCode) bool {
	return slices.ContainsFunc(n.Conditions, func(c Condition) bool { return c.Code == code })
}

func checkConditions(all []Condition) error {
	if len(all) > maxConditions {
		return fmt.Errorf("%d conditions exceed the maximum of %d", len(all), maxConditions)
	}
	for i, c := range all {
		if size := len(c.Code) + len(c.Subject) + len(c.Message); size > maxConditionBytes {
			return fmt.Errorf("condition %d has %d bytes, and the maximum is %d", i+1, size, maxConditionBytes)
		}
	}
	return nil
}
