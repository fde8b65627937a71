package feature

// MinLevel is the lowest level at which a cluster serves, and the lowest that an agent must support to be a member.
// Only package state compares with this or lower levels, because it replays the logs of all releases.
const MinLevel = 7

// MinRelease is the first release that supports MinLevel.
const MinRelease = "0.7.0"

// Level 2 adds:
//   - affinities, spreads, reserved cores, millicores, memory_max and devices
//   - node pools
//   - nodes that change their address
//   - the last output of failed tasks
//   - columnar reports and plans, packed registrations, and several registrations in one entry
//   - the check of a leader's command against the term of its own entry
const (
	Epoch           = 2 // state.Snapshot.Epoch
	SchedulerConfig = 2 // the cluster stores the scheduler configuration
)

// Level 3 adds Unicode names for jobs, groups and tasks, and the fields that zero-downtime updates need. Those fields
// are marked "from level 3 on".
const (
	Certificates    = 3 // the leader orders ACME certificates for routes
	KeepFor         = 3 // state.Job.KeepFor, and garbage collection that ignores it
	NoShutdownDelay = 3 // a stop can skip the shutdown delay
	Preemption      = 3 // the scheduler configuration has settings for preemption
	Stacks          = 3 // jobs are applied and reverted together
	Trust           = 3 // secure clusters
)

// Level 4 adds the fields marked "from level 4 on", and:
//   - check IDs, template dependencies, and in-place rollouts of check updates
//   - ownership of host names and ingress ports by namespaces (ingress_claims.go)
//   - interpolated service names and networks, and one static port on several host networks (net_service_name.go)
//   - stored Traefik configurations, entry points and tag prefixes (ingress_traefik_config.go, ingress_entry_points.go)
//   - web UI logins for all users (acl_login.go)
//   - scaling blocks, and counts that change without a new version (job_scaling.go)
//   - resizing in place and vertical scaling (plan_resize.go, job_task_scaling.go)
//   - singletons with their fencing, and ordered groups (job_singleton.go)
//   - actions, and slashes in volume names
//   - locks on variables, the source of policies, and tokens with a stored secret (variable_lock.go, acl_token.go)
//   - ACME certificates for the API (ingress_certificate_api.go)
//   - garbage collection keeps jobs that others depend on, and enabling a node lifts its hold for flapping
const (
	CSI              = 4 // CSI plugins and volumes
	NodeExec         = 4 // alloc-exec no longer includes alloc-node-exec
	OrderLimits      = 4 // certificate orders record the rate limits of the ACME server
	PoolVolumes      = 4 // volumes in storage pools
	RemoteVolumes    = 4 // volumes on file servers and other storage systems
	TokenRenewal     = 4 // login tokens expire and can be renewed
	VolumeClaims     = 4 // allocations on a down node keep their volumes
	VolumeOwners     = 4 // volumes belong to namespaces
	WantedServers    = 4 // the wanted number of servers is stored, and a joining machine replaces a failed one
	Wildcards        = 4 // wildcard certificates cover their base domain, and hosts can be skipped
	WorkloadIdentity = 4 // workload identities, their signing keys and their policies
)

// Level 5 adds the fields and behavior marked "from level 5 on".
const (
	Alerts          = 5 // the cluster stores alerts and their settings
	Backups         = 5 // off-site backups, and restores from them
	Causes          = 5 // rows store a code next to the messages that decisions depend on
	CIPolicy        = 5 // the built-in policy ci
	Conditions      = 5 // nodes register their conditions
	CSIRecovery     = 5 // a forced detach is recorded and timed, and volumes have SourceTopologies and a group
	Isolation       = 5 // network isolation of namespaces
	LockOnly        = 5 // a variable's lock can change without a new version
	LogSettings     = 5 // the cluster stores whether task logs are retained and where they are forwarded
	LogsWithFiles   = 5 // read-fs includes read-logs in the policies that are written
	Pods            = 5 // probes, headless services and the other settings that state.TaskGroup.PodFeature lists
	PolicySemantics = 5 // policies have Semantics and apply to templates, and imported roles keep their IDs
	PoolCopies      = 5 // the errors and the age of copies restrict their use, and a singleton is the only writer
	Regions         = 5 // the region's name is stored, clusters pair, and services fail over between them
	Sites           = 5 // nodes have a site and a public address
	Upgrades        = 5 // the cluster upgrades its agents
	VolumeRecovery  = 5 // jobs wait for a volume's data instead of starting without it
)

// Level 6 adds the fields and behavior marked "from level 6 on".
const (
	BackupContents = 6 // backups record allocated sizes and units, and can be compared with their snapshots
	BackupRepair   = 6 // backups continue after damage to the location
	BackupWriters  = 6 // each backup records the cluster that wrote it
	DateChanges    = 6 // schedules and waits are adjusted when the accepted date jumps
	Docker         = 6 // the settings that state.TaskGroup.DockerFeature lists
	PassiveCluster = 6 // a restored cluster is passive until it is declared the replacement
	RunOutcomes    = 6 // a run records why it was stopped, and an old failure does not prevent a retry
	ExecJobs       = 6 // users run commands in idle copies of tasks
	FailFast       = 6 // the leader fails a deployment whose tasks crash
	ImageDefaults  = 6 // the containers of new jobs get volumes and host names as images expect from Docker
	ImageSharing   = 6 // nodes fetch pulled images from each other, and keep spare copies
	PodBlock       = 6 // groups with a pod block behave like Kubernetes pods
	PodVariables   = 6 // a changed variable reaches pods through a new version of their job
	MovingPorts    = 6 // the ports of allocations follow their node to a new address
	PrepareFirst   = 6 // an allocation is stopped for an update only once its replacement is prepared
	RegistryLogins = 6 // namespaces store registry logins, and the leader pins tags
	NodeDisk       = 6 // nodes report the disk space that is free, and low space stops no allocation
	NoHostVolume   = 6 // state.VolumeRequest.NoHostVolume
	ShortNames     = 6 // an operator decides whether a namespace's short DNS names resolve outside it
)

// Level 7 adds the fields and behavior marked "from level 7 on".
const (
	AcceptRollback  = 7 // submitting the version that a rollback has restored ends the report of that rollback
	AuditNames      = 7 // audit entries of commands name the namespace and the holder of their object
	RevokeUser      = 7 // one command revokes all tokens and invitations of a user
	CheckCanaries   = 7 // a new or changed check gets canaries, like a changed task
	PullProgress    = 7 // a preparation reports the progress of its downloads
	ImageVolumes    = 7 // state.TaskState.ImageVolumes
	ImagePlatforms  = 7 // jobs record the platforms of their images, and runs a failed check for a newer build
	IngressOptions  = 7 // state.Ingress.RedirectFrom and state.Ingress.Middlewares
	StoppedRoutes   = 7 // the routes of a job that a user stops keep their precedence
	KeepLost        = 7 // an allocation on a down node can be kept alongside its replacement
	ResumeAfterStop = 7 // an allocation counts as moved even if its predecessor stopped before it was placed
	ProjectNames    = 7 // Compose projects share neither service names nor container names
	Releases        = 7 // state.TaskGroup.Schedule and state.UpdateStrategy.FallBackTogether
	RetryNow        = 7 // a user can replace the failed allocations of a service or system job at once
	ServedVersions  = 7 // each group remembers the last version that served, also across a stop
	LastEndpoints   = 7 // a service keeps its last endpoints if their checks only time out or are damped
	SingleSignOn    = 7 // the cluster stores issuers of ID tokens, and tokens record the login they derive from
	UpdateSnapshots = 7 // an update takes snapshots of pool volumes first, and the cluster restores them
	NewerImages     = 7 // the leader records the tags that have moved, and updates the jobs that ask for it
	StackSources    = 7 // a stack follows a directory of a Git repository
	SystemPlacement = 7 // a system job is deployed when only its constraints change
)

// Level 8 adds the fields and behavior marked "from level 8 on".
const (
	AllAddresses      = 8 // a new project's ports without an address are published on all addresses of the node
	BackupDefaults    = 8 // a new cluster takes snapshots of its state, and data without a backup is a problem
	ClosedNetworks    = 8 // Compose networks block traffic, and new namespaces are isolated
	ConsistentBackups = 8 // a backup records whether a directory changed while it was read
	DefaultSnapshots  = 8 // pool volumes get a daily snapshot, and one before each update of a writer
	EncryptedPods     = 8 // the pod network requires encryption, unless an operator has chosen otherwise
	FailFastRequests  = 8 // a request can make its deployment fail fast, whatever the job says
	GrowingVolumes    = 8 // a new volume without a size is a pool volume that its node grows
	Healing           = 8 // a release that crashes before it has acknowledged a write is undone with its data
	HiddenPasswords   = 8 // read-job in a new policy does not show the values of a Compose project
	KeptImageVolumes  = 8 // an image's VOLUME in a service with one replica is a volume
	KeptOperations    = 8 // counts that a user has set, and schedules that a user has stopped, survive a release
	OlderVersionMoves = 8 // a group with max_parallel = 0 is moved and healed with the version that it runs
	PrivateCatalog    = 8 // the tasks of a new job see only their namespace in the Consul catalog
	PrivateImages     = 8 // an imported build belongs to a namespace
	PassiveOutbound   = 8 // an operator can let the jobs of a passive cluster reach the outside
	ReleaseRecords    = 8 // job versions have a state.Release, and each one in a stack is a version of the stack
	Restarts          = 8 // the leader carries out restarts of jobs and rebalancings
	RoutedPorts       = 8 // the dynamic port of a routed service accepts only the cluster
	SourcePauses      = 8 // a revert pauses a Git source, and so does a first commit that changes what runs
	TimeoutFailures   = 8 // an allocation that exceeds max_run_duration has failed
	UndoDelete        = 8 // a deleted volume can be adopted again for a week
	UnreservedDisk    = 8 // a service without an ephemeral_disk fits a node that has promised all its space
	VolumeConversion  = 8 // the leader converts directories, and stops and starts their jobs for that
)
