package jobgen

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Job describes a job file and the number of allocations that it should have.
type Job struct {
	Name   string
	Type   string // as in the file
	Exits  bool   // the tasks of a batch job exit at once, instead of running until they are stopped
	Groups []*Group
	LastID int // of the names and numbers that have been handed out

	Multiregion bool // the only region is the cluster's own, and sets the lowest count
	Before      bool // see BeforeTask

	NewerImages string // of all groups, which share their image
}

// Group is a task group.
type Group struct {
	ID         int // stays the same when the group is renamed
	Name       string
	Count      int    // in the file
	Replicas   int    // differs from Count after `job scale`
	Mode       string // of the network; "" for the default
	AllowFrom  string // in HCL; "" if it is not set
	Update     Update
	AutoRevert bool
	Scaling    Scaling
	Tasks      []*Task
	Ports      []*Port
	Services   []*Service
	Volumes    []string // mounted by every task
	MaxLoss    string   // of its pool volumes; "" for the default
	Backup     string   // likewise
	Creates    bool     // its volume blocks have create, origin and former_sources
	GroupOwned bool     // its volumes belong to Site.VolumeGroup
	Subdomain  string   // if set, the host name is "m-" and the short allocation ID
	Inits      int      // number of InitTasks

	FailOnTimeout   bool // with a max_run_duration that is never reached
	ImmediateAccess bool
	Snapshots       bool // update.snapshot lists its pool volumes
	RevertData      bool // if it has pool volumes
	OnFailure       bool // restart.on_failure, update.no_fallback, and a start period in its probes
	DockerDNS       bool // its services also have an alias, and the networks of a Compose project
	OnlyTCP         bool // its port blocks set a protocol
}

const poolPrefix = "pool"

// InPool reports whether one of Group.Volumes is a pool volume.
func InPool(volume string) bool { return strings.HasPrefix(volume, poolPrefix) }

const unsizedPrefix = "unsized"

// Unsized reports whether one of Group.Volumes is created without a type or a size.
func Unsized(volume string) bool { return strings.HasPrefix(volume, unsizedPrefix) }

// Values of Group.AllowFrom.
const (
	AllowIngress = `["ingress"]`
	AllowOther   = `["other"]` // a service that does not exist
	AllowNone    = `["none"]`
)

// Update is an update strategy.
type Update int

// Update strategies.
const (
	Rolling   Update = iota
	Canary           // one canary, promoted by hand
	BlueGreen        // as many canaries as replicas, promoted automatically
	StopFirst        // max_surge = 0
	AllAtOnce        // max_parallel = 0
	NoUpdateBlock
	Recreate
)

// StopsAll reports whether an update may leave no allocation running.
func (u Update) StopsAll() bool { return u == AllAtOnce || u == Recreate }

// Scaling is a kind of scaling block.
type Scaling int

// Kinds of scaling blocks.
const (
	NoScaling Scaling = iota
	ToZero            // sleeps after a few seconds
	ByMemory          // has a target that is never reached, and a long cooldown
	BoundsOnly
)

// Task is a task that runs the workload.
type Task struct {
	Name       string
	Driver     string
	Sidecar    string // the lifecycle hook; "" for a main task
	Release    int
	Broken     string // the workload's BROKEN variable
	Templates  []*Template
	Probes     map[string]string // the type of each kind
	Secret     Secret
	PreStop    bool
	CopiesFile bool // copies a template into each volume
	SubPath    bool // also mounts sub/path of each volume, at the volume's mount point plus "-sub"
	Literal    bool // expand_env = false
	Unlimited  bool // memory_hard_limit = -1

	PreStopCommand bool   // PreStop runs a command that sleeps
	AsInDocker     bool   // docker_defaults, domainname, cpu_cfs_quota and the owner of an executable tmpfs
	NoTaskDirs     bool   // mount_task_dirs = false
	Tmpfs          string // "exec" or "noexec" if a tmpfs is mounted at TmpfsPath
	ImageVolume    bool   // it runs VolumeImage, unless the job is simulated
}

// VolumeImage is an image of the workload that declares ImageVolumePath as a VOLUME.
const VolumeImage, ImageVolumePath = "example.test/stateful:1", "/state"

// Values of Task.Broken with which the task cannot start.
const (
	NoImage    = "image"    // its registry is unreachable
	NoVariable = "variable" // the variable of a secret does not exist
	NoItem     = "item"     // it refers to an item that the variable lacks
	NoEnvItem  = "env-item" // the env of its secret block names such an item
)

// CannotStart reports whether the task lacks its image or a secret.
func (t *Task) CannotStart() bool {
	return t.Broken == NoImage || t.Broken == NoVariable || t.Broken == NoItem || t.Broken == NoEnvItem
}

// FailsPreparation reports whether a node can tell in advance that the task cannot start. It cannot for the variable of
// a poststart task, which a main task may write.
func (t *Task) FailsPreparation() bool {
	return t.CannotStart() && (t.Broken == NoImage || t.Broken == NoItem || t.Sidecar != "poststart")
}

// Template is a template block. It renders the allocation's ID, unless it reads the variable or a service.
type Template struct {
	File     string // in the task's local directory
	Variable bool   // renders the item "value" of VariablePath, as the environment variable SECRET
	Service  string // renders the addresses of this service
}

// VariablePath is the variable that templates read.
const VariablePath = "app/secret"

// Port is a port on which a task listens.
type Port struct {
	Label     string
	Task      int  // index in Group.Tasks
	Number    int  // the port that the task binds; 0 for that on the node
	Published bool // it has a port block
	Static    int  // offset from Site.FirstPort; 0 for a dynamic port
	NodeOnly  bool // it is published on the host network "loopback"
	Literal   bool // with NodeOnly, the file names the address instead
	Loopback  bool // the task binds 127.0.0.1, as a Connect service may

	Misbound string // WrongPort or WrongAddress if the task does not listen where the job file says
}

// Values of Port.Misbound.
const (
	WrongPort    = "port"
	WrongAddress = "address"
)

// UnreachableIP is the loopback address that a task binds for WrongAddress.
const UnreachableIP = "127.0.0.2"

// Service is a service block.
type Service struct {
	Name      string
	Port      string // label; "" for none
	InTask    bool   // the block is in the task that listens on the port
	Checks    []string
	CheckID   int // part of the path of its HTTP check, unless it is 0
	Routes    []*Route
	Connect   bool
	Upstreams []*Upstream
	Locality  string
	Failover  bool // to a region that is not paired, which must change nothing
	Export    bool // likewise

	Headless        bool
	PublishNotReady bool
}

// Route is an ingress route.
type Route struct {
	ID   int // determines the host name, or the port of a TCP route
	Path string
	Tag  bool // it is a Traefik tag instead of the ingress block
	TCP  bool

	Options bool // the ingress block also redirects a host name, and names Middleware unless the service has tags
}

// Middleware is a stored middleware that admits every client.
const Middleware = "admitted"

// Upstream is a Connect upstream.
type Upstream struct {
	Service string
	Port    int
}

// firstNumber is the lowest port that a task binds in its own network.
const firstNumber = 8080

// firstName is the name of a job until it is renamed.
const firstName = "app"

func smallestJob() *Job {
	j := &Job{Name: firstName, Type: "service"}
	j.addGroup()
	return j
}

func (j *Job) clone() (c *Job) {
	text, err := json.Marshal(j)
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		panic(err) // unreachable: a job has only plain fields
	}
	return c
}

func (j *Job) newID() int {
	j.LastID++
	return j.LastID
}

func (j *Job) newName(prefix string) string { return fmt.Sprint(prefix, j.newID()) }

func (j *Job) addGroup() {
	g := &Group{ID: j.newID(), Count: 1, Replicas: 1}
	g.Name = fmt.Sprint("g", g.ID)
	g.Tasks = []*Task{{Name: j.newName("t"), Driver: "docker"}}
	j.addPort(g)
	j.Groups = append(j.Groups, g)
}

// addPort adds an unpublished port to a group's last task.
func (j *Job) addPort(g *Group) *Port {
	p := &Port{Label: j.newName("p"), Task: len(g.Tasks) - 1, Number: g.freeNumber()}
	g.Ports = append(g.Ports, p)
	return p
}

func (g *Group) freeNumber() int {
	n := firstNumber
	for slices.ContainsFunc(g.Ports, func(p *Port) bool { return p.Number == n }) {
		n++
	}
	return n
}

// PerNode reports whether each group has one allocation on every eligible node.
func (j *Job) PerNode() bool { return j.Type == "system" || j.Type == "sysbatch" }

// Batch reports whether the job may complete.
func (j *Job) Batch() bool { return j.Type == "batch" || j.Type == "sysbatch" }

// Group returns the group with an ID, or nil.
func (j *Job) Group(id int) *Group { return find(j.Groups, func(g *Group) bool { return g.ID == id }) }

// Port returns the port with a label, or nil.
func (g *Group) Port(label string) *Port {
	return find(g.Ports, func(p *Port) bool { return p.Label == label })
}

// Network returns the network mode of a task: "bridge", "host" or "none".
func (g *Group) Network(t *Task) string {
	switch {
	case g.Mode != "":
		return g.Mode
	case t.Driver == "docker":
		return "bridge"
	}
	return "host"
}

// FollowsDocker reports whether the group is placed like a Compose service, and reserves no disk.
func (g *Group) FollowsDocker() bool {
	return slices.ContainsFunc(g.Tasks, func(t *Task) bool { return t.AsInDocker })
}

// HasStaticPort reports whether a node has room for only one of the group's allocations.
func (g *Group) HasStaticPort() bool {
	return slices.ContainsFunc(g.Ports, func(p *Port) bool { return p.Static != 0 })
}

// KeepsData reports whether the group has a volume, which may be that of an image.
func (g *Group) KeepsData() bool { return len(g.Volumes) > 0 || g.hasImageVolume() }

func (g *Group) hasImageVolume() bool {
	return slices.ContainsFunc(g.Tasks, func(t *Task) bool { return t.ImageVolume })
}

// Misbound reports whether a task listens on a wrong port or address.
func (g *Group) Misbound() bool {
	return slices.ContainsFunc(g.Ports, func(p *Port) bool { return p.Misbound != "" })
}

// Routes returns the routes of all services.
func (g *Group) Routes() (all []*Route) {
	for _, s := range g.Services {
		all = append(all, s.Routes...)
	}
	return all
}

// IsRouted reports whether a route of the group has a port as its target.
func (g *Group) IsRouted(p *Port) bool {
	return slices.ContainsFunc(g.Services, func(s *Service) bool { return s.Port == p.Label && len(s.Routes) > 0 })
}

// Upstreams returns the upstreams of all services.
func (g *Group) Upstreams() (all []*Upstream) {
	for _, s := range g.Services {
		all = append(all, s.Upstreams...)
	}
	return all
}

func find[T any](list []*T, match func(*T) bool) *T {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i]
	}
	return nil
}
