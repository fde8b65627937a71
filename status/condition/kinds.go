package condition

import (
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/state"
)

// Kind describes the conditions that have one code.
type Kind struct {
	Code state.ConditionCode
	// A condition is raised once every attempt has failed for RaiseAfter, and cleared once every attempt has succeeded
	// for ClearAfter.
	RaiseAfter, ClearAfter time.Duration
	// ExpireAfter, if set, ends a condition whose work has not been attempted for that long.
	ExpireAfter time.Duration
	// UpdateAfter is how often the message follows the latest error. By default it is fixed once raised, because each
	// change of a node's conditions is a Raft entry.
	UpdateAfter time.Duration

	// Causes lists the condition codes and problem kinds that it explains if they occur on the same machine.
	Causes      []string
	NeedsLeader bool // the work also fails while there is no leader

	// InFingerprint means that the node's fingerprint has the failure too. The overview derives the problem from there,
	// and the alert is named after the problem's kind.
	InFingerprint bool
	Attribute     string // the attribute that has the message, if any

	OnNode     bool // the agent reports it with its node; otherwise only servers have it
	Combined   bool // several agents raise it for one fault, so the overview combines their reports
	StopsVoter bool // a server that has it does not count toward the failure tolerance

	Summary string // follows the word "node" or "server"
	Advice  string // its effect and what the operator does
}

// Kinds returns all kinds.
func Kinds() []Kind {
	all := slices.Concat(machineKinds(), networkKinds(), retryKinds(), imageKinds())
	for _, k := range fingerprintKinds() {
		k.OnNode, k.InFingerprint = true, true
		all = append(all, k)
	}
	return all
}

// allocationsAnd returns the Causes of a condition that keeps allocations from working and raises the given ones.
func allocationsAnd(codes ...state.ConditionCode) []string {
	all := []string{
		state.ProblemUnplaced, state.ProblemFailing, state.ProblemStop, state.ProblemResize, state.ProblemVariable,
		state.ProblemRestart,
	}
	for _, code := range codes {
		all = append(all, string(code))
	}
	return all
}

func machineKinds() []Kind {
	return []Kind{
		{
			Code: state.ConditionDiskFailing, RaiseAfter: 4 * time.Second, ClearAfter: 14 * time.Second, OnNode: true,
			Summary: "cannot write to its disk",
			Advice:  "It gets no new allocations. Free up space, or repair or replace the disk.",
			Causes: append(allocationsAnd(
				state.ConditionRaftLogFailing, state.ConditionNotReplicating, state.ConditionSnapshotsFailing,
				state.ConditionAuditLogFailing, state.ConditionAccessLogFailing, state.ConditionCertificatesFailing,
				state.ConditionMaintenanceFailing, state.ConditionVolumeOperationFailing, state.ConditionDriverFailing,
				state.ConditionStoragePoolFailing, state.ConditionControllerFailing, state.ConditionDiskNearlyFull,
			), state.ProblemServer, state.ProblemVolume, state.ProblemPlugin),
		},
		{
			Code: state.ConditionRaftLogFailing, RaiseAfter: 2 * time.Second, ClearAfter: 5 * time.Second,
			StopsVoter: true,
			Causes:     []string{state.ProblemNoLeader},
			Summary:    "cannot write its Raft log",
			Advice:     "Nodes use another server if there is one. Free up space, or repair or replace the disk.",
		},
		{
			// After an outage, Raft may wait for 10 s before it sends entries again.
			Code: state.ConditionNotReplicating, RaiseAfter: 15 * time.Second, ClearAfter: 2 * time.Second,
			StopsVoter: true,
			Summary:    "is not replicating the Raft log",
			Advice:     "Make sure that the other servers can connect to that address, and that its disk works.",
		},
		{
			Code: state.ConditionDiskNearlyFull, RaiseAfter: 4 * time.Second, ClearAfter: 9 * time.Second, OnNode: true,
			Summary: "is running out of disk space",
			Advice:  "Free up space, or enlarge the disk.",
			Causes:  []string{state.ProblemUnplaced, string(state.ConditionStoragePoolFailing)},
		},
		{
			Code: state.ConditionDiskSpaceLow, OnNode: true,
			Summary: "is low on disk space",
			Advice:  "Running tasks stay. Delete or move data, or enlarge the disk.",
		},
		{
			Code: state.ConditionPeerPortBlocked, RaiseAfter: 5 * time.Second, ClearAfter: 4 * time.Second,
			OnNode:  true,
			Summary: "cannot be reached on its peer port",
			Advice:  "Logs, exec and copying its volumes fail. Allow that TCP port between all nodes.",
			Causes:  []string{string(state.ConditionNotReplicating)},
		},
		{
			Code: state.ConditionServersUnreachable, RaiseAfter: 3 * time.Second,
			Summary: "cannot connect to the servers",
			Advice:  "It cannot forward requests or become the leader. Allow that TCP port between all nodes.",
			Causes: []string{
				state.ProblemNode, string(state.ConditionCertificatesFailing),
				string(state.ConditionLogRetentionFailing),
			},
		},
		{
			Code: state.ConditionAlertsFailing, RaiseAfter: 10 * time.Second,
			Summary: "cannot deliver alerts",
			Advice:  "It keeps the messages and retries. Check the webhook with `drover alert test`.",
		},
		{
			Code: state.ConditionHeartbeatFailing, RaiseAfter: 10 * time.Second, NeedsLeader: true,
			Summary: "cannot send heartbeats to the monitoring service",
			Advice:  "That service may report the cluster as down. Check the URL with `drover alert test`.",
		},
		{
			Code: state.ConditionRequestsLimited, ExpireAfter: time.Minute, OnNode: true,
			Summary: "refuses some requests of a client",
			Advice:  "Other clients are served. Stop the program that uses so much, or revoke its token.",
		},
		{
			Code: state.ConditionDuplicateNode, Combined: true,
			Summary: "has a clone",
			Advice:  "That machine is refused. To make it a new node, empty its data directory and join it again.",
		},
		{
			Code: state.ConditionCloneCheckPending, Combined: true, Causes: []string{state.ProblemNode},
			Summary: "has a new address and waits for the check that it is not a clone",
			Advice:  "Repair the pod network of the node that cannot ping. If that node has rebooted, wait 200 s.",
		},
		{
			Code:    state.ConditionSnapshotsFailing,
			Summary: "cannot save its scheduled snapshots",
			Advice:  "It retries every minute. Free up space, or correct the directory in the snapshots block.",
		},
	}
}

// cachedKinds makes KindOf cheap, which an overloaded server calls for each rejected request.
var cachedKinds = sync.OnceValue(Kinds)

// KindOf returns the kind of a code. An agent of a later version may report a code that this one does not know.
func KindOf(code state.ConditionCode) Kind {
	if code == "" {
		return Kind{}
	}
	for _, k := range cachedKinds() {
		if k.Code == code {
			return k
		}
	}
	return Kind{Code: code, Summary: "reports the condition " + string(code)}
}

// AlertName returns the name of a problem's alert. One machine can have several conditions, so each code is an alert.
// Failures in a node's fingerprint keep the names that older servers send, on which receivers' rules depend.
func AlertName(p *state.Problem) string {
	if p.Condition == "" || KindOf(p.Condition).InFingerprint {
		return p.Kind
	}
	return string(p.Condition)
}
