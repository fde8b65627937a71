package sched

// A gate is one reason to delay a step of a job. It adds waits (wait.go), and removes the requests or stops that they
// concern. A gate takes part in one or more stages of a pass, and sees what the gates before it have left.
type gate struct {
	// diff runs once the allocations are in their slots, before the deployment advances and before any request exists.
	diff func(*jobDiff)
	// stops runs once requests and stops are known, before the stops enter the plan.
	stops func(*pass, *outcome)
	// requests runs before the requests of a group are placed. The steps of a rolling update are in its replacements.
	requests func(*pass, *outcome, *groupOutcome)
}

// gates returns all gates. Within a stage they run in this order. Each has its own file.
func gates() []gate {
	return []gate{
		{diff: gateRestore},
		{diff: gateDependencies},
		{diff: gateHooks},
		{diff: gateSnapshots, requests: gateSnapshotRequests},
		{diff: gateBeforeDeploy},
		{diff: gateMovedServices},
		{diff: gateOrderedStops}, // ordered starts depend on each placement, see placeInOrder
		{stops: gateSuccessor},
		{diff: gateConversion, requests: gateConversionRequests},
		{requests: gateVolumeMove},
		{requests: gatePreparation},
		{requests: gateRecreate},
		{requests: gateSingleton},
		{requests: gateRenamedGroup},
		{stops: gateRenamedJobStops, requests: gateRenamedJob},
	}
}
