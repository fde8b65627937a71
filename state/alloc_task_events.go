package state

// Values of TaskEvent.Type. They are shown to users, stored in allocations and compared by the state machine, so they
// must not change.
const (
	TaskEventReceived         = "Received"
	TaskEventSetup            = "Task Setup"
	TaskEventSetupFailure     = "Setup Failure"
	TaskEventTemplate         = "Template"
	TaskEventArtifacts        = "Downloading Artifacts"
	TaskEventArtifactFailure  = "Failed Artifact Download"
	TaskEventDownloading      = "Downloading Image"
	TaskEventDriverFailure    = "Driver Failure"
	TaskEventStarted          = "Started"
	TaskEventReattached       = "Re-attached"
	TaskEventRebooted         = "Rebooted"
	TaskEventNodeShutdown     = "Node Shutdown"
	TaskEventTerminated       = "Terminated"
	TaskEventRestarting       = "Restarting"
	TaskEventNotRestarting    = "Not Restarting"
	TaskEventRestartSignaled  = "Restart Signaled"
	TaskEventSignaling        = "Signaling"
	TaskEventKilling          = "Killing"
	TaskEventKilled           = "Killed"
	TaskEventLeaderDead       = "Leader Task Dead"
	TaskEventMainDead         = "Main Tasks Dead"
	TaskEventTimedOut         = "Timed Out"
	TaskEventSiblingFailed    = "Sibling Task Failed"
	TaskEventWaiting          = "Waiting"
	TaskEventWaitingForLeader = "Waiting for Leader"
	TaskEventUnhealthy        = "Alloc Unhealthy"
	TaskEventCheckFailing     = "Check Failing"
	TaskEventCheckPassing     = "Check Passing"
	TaskEventDisk             = "Ephemeral Disk"
	TaskEventDiskExceeded     = "Disk Resources Exceeded"
	TaskEventCutOff           = "Disconnected"

	// TaskEventMissing is the type of the event of a task that is waiting for a variable.
	TaskEventMissing = "Missing Variable"
)
