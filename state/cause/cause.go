package cause

import "github.com/drover-io/drover/state/feature"

// Code identifies why something happened. Codes are stored and sent, so their values must not change.
type Code string

// Level is the feature level from which rows and commands may contain codes.
const Level = feature.Causes

// AtLevel returns the code, or "" if a cluster at the given feature level cannot store it.
func (c Code) AtLevel(level int) Code {
	if level < Level {
		return ""
	}
	return c
}

// Other is a cause that no decision distinguishes.
const Other Code = "other"

// Why a node is down.
const (
	DeclaredLost Code = "declared_lost"
	Removed      Code = "removed"
)

// Why an allocation was stopped.
const (
	JobStopped   Code = "job_stopped"
	CountLowered Code = "count_lowered"
	Replaced     Code = "replaced"      // by another version of its job
	Fenced       Code = "fenced"        // while it should run
	NodeExcluded Code = "node_excluded" // its sysbatch job no longer runs on that node
	VolumeCopied Code = "volume_copied" // its volume is being moved or converted; from level 8 on
)

// Why a version of a job was created.
const (
	RegisteredStopped Code = "registered_stopped"
	AutoReverted      Code = "auto_reverted"
	VariablesChanged  Code = "variables_changed"
)

// Why a run of a periodic or parameterized job was stopped.
const (
	RunReplaced  Code = "run_replaced"  // it was still active when the next one was due
	RunDismissed Code = "run_dismissed" // by a user, after it had ended
)

// Why a task restarts, or has an event.
const (
	UserRequest  Code = "user_request"
	InputChanged Code = "input_changed" // a template or a token
	NodeShutdown Code = "node_shutdown"
	Rendered     Code = "rendered" // a template was written
)

// Which limit has ended a task. From level 8 on.
const (
	OutOfTime     Code = "out_of_time"     // max_run_duration without fail_on_timeout, so there is no retry
	NodeKillLimit Code = "node_kill_limit" // a limit of its node that is shorter than its kill timeout
)

// Why a task, an instance of a service or a copy of a volume is not ready.
const (
	CheckFailing Code = "check_failing"
	CheckPending Code = "check_pending"
	NodeDown     Code = "node_down" // the node, or its network
	DataFault    Code = "data_fault"
)

// Why a task cannot start.
const (
	StartFailed   Code = "start_failed"  // marks a failure among the events of its type
	Unrecoverable Code = "unrecoverable" // a retry on the same node would fail too
	ExecFormat    Code = "exec_format"   // the kernel cannot execute its program
)

// What the event of an image download says about deadlines.
const (
	DownloadAdvancing Code = "download_advancing" // none applies
	DownloadAdvanced  Code = "download_advanced"  // it has since ended or stalled, and they count from then
)

// Why a registry does not resolve a tag that may exist.
const (
	RateLimited Code = "rate_limited"
	Blocked     Code = "blocked"   // by a policy of the registry
	Untrusted   Code = "untrusted" // its certificate cannot be verified
)

// Unresolved marks the refusal of a job with a tag for which its registry gave neither a digest nor a denial.
const Unresolved Code = "unresolved"

// Why the connection of a check is refused.
const (
	NotListening     Code = "not_listening" // the task may still be starting
	ListensElsewhere Code = "listens_elsewhere"
)

// CheckClientError marks an HTTP check whose response has a status of 400 to 499, as for a mistyped path.
const CheckClientError Code = "check_client_error"

// CheckAbsent marks a check that passes because its image has no HEALTHCHECK.
const CheckAbsent Code = "check_absent"

// Why a node does not restore a snapshot.
const (
	SnapshotLimit Code = "snapshot_limit"
	Unrestorable  Code = "unrestorable" // a retry would fail too, and the volume has not changed
)

// Why the check of a service is critical although its task may be able to serve requests.
const (
	CheckTimedOut Code = "check_timed_out" // it has passed, and has since failed only by slow HTTP responses
	CheckDamped   Code = "check_damped"    // it passes, but flap damping keeps its status
)

// Why a connection between allocations is refused.
const (
	NoSharedNetwork Code = "no_shared_network"
	InternalNetwork Code = "internal_network" // the caller has only internal networks
	NotListed       Code = "not_listed"       // by allow_from
	OtherNamespace  Code = "other_namespace"  // the service's namespace is isolated
)

// Why a host has no certificate.
const (
	OverLimit     Code = "over_limit"
	HTTPChallenge Code = "http_challenge"
)

// Why the probe of a port failed.
const (
	NoResponse        Code = "no_response"
	AgentUnresponsive Code = "agent_unresponsive" // but the port accepts connections
	NoCallback        Code = "no_callback"        // an outbound-only node does not connect on request
)

// Why a request or a job file was rejected.
const (
	UnknownPath   Code = "unknown_path"
	UnknownField  Code = "unknown_field"
	IndexMismatch Code = "index_mismatch"
	UnsetVariable Code = "unset_variable"
	NotEmpty      Code = "not_empty"
	Importing     Code = "importing" // another import into the volume is in progress
)

// Why the leader refuses a new version of an application.
const (
	OtherProject  Code = "other_project" // it would replace another application, or be a second copy of one
	OutsideStack  Code = "outside_stack"
	Removes       Code = "removes" // a service, a volume, a secret, a guard, an address or a file would go
	Moves         Code = "moves"   // a service would leave its address or its data behind
	DoesNotFit    Code = "does_not_fit"
	Middleware    Code = "middleware" // a route would lose the middleware that protects it
	MountSwitched Code = "mount_switched"
	FilesChanged  Code = "files_changed" // an edit of a mounted path would not reach its volume
	InputMissing  Code = "input_missing"
	LocalDiffers  Code = "local_differs"  // a file outside Git differs from the one that was applied
	SecretDiffers Code = "secret_differs" // a Kubernetes Secret differs from its variable
	Ciphertext    Code = "ciphertext"
	OldClient     Code = "old_client"
	OnDocker      Code = "on_docker" // a new project would start empty beside its data in Docker
)
