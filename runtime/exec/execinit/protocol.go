package execinit

// Command is the first argument with which the running program is started as an init process.
const Command = "exec-init"

// Marker is set in the environment of every init process. The driver checks it, so that a program that does not call
// Main does not re-execute itself forever.
const Marker = "DROVER_EXEC_INIT"

// File descriptors that init starts with, in addition to 0 (/dev/null) and 1 and 2 (the log files).
const (
	// Init reads a StartRequest as one line of JSON, followed by GoByte. EOF means that the agent has died.
	requestFD = 3
	reportFD  = 4 // init writes reports as lines of JSON
	dirFD     = 5 // the task's state directory
	controlFD = 6 // the control socket, which accepts one ExecRequest per connection
)

// GoByte tells init that the task has been recorded and may start.
const GoByte = 'g'

// StartRequest tells init what to run. It is sent through a pipe rather than the command line or a file, because the
// environment contains secrets.
type StartRequest struct {
	Probe      bool // only set up, report and exit
	Command    string
	Args       []string // including the command name
	Env        []string
	Dir        string // working directory
	NetNS      string
	Namespaces bool
	Hide       string // directory in which only the paths in Keep are visible
	Keep       []string
	User       *Credential
	Entrance   CgroupEntry
	Volumes    []Volume
	ResolvConf string // file to mount at /etc/resolv.conf; "" keeps the node's
}

// Volume is a directory of the node to mount in the task.
type Volume struct {
	Name        string // for messages
	Source      string
	Destination string
	ReadOnly    bool
	HostToTask  bool // later mounts below Source appear in the task
}

// Credential is the user and groups that a command runs as.
type Credential struct {
	UID, GID uint32
	Groups   []uint32
}

// Report is init's message to the agent. It is sent when init is ready, and when the command has started or failed to
// start.
type Report struct {
	PID       int    `json:",omitempty"` // of the command, in init's PID namespace
	Error     string `json:",omitempty"`
	Permanent bool   `json:",omitempty"` // a retry would fail the same way
}

// MaxRequestBytes limits the size of an ExecRequest.
const MaxRequestBytes = 1 << 20

// ExecRequest asks init to run a command. It is accompanied by file descriptors: one for a terminal, or three for
// pipes. Its JSON form must stay compatible with init processes of earlier versions.
type ExecRequest struct {
	Command string
	Args    []string // including the command name
	Env     []string
	Dir     string
	User    *Credential
	TTY     bool
	Mark    string // entry of Env that identifies the command's descendants
}

// ExecResponse reports on a command: first whether it started, and then how it exited.
type ExecResponse struct {
	PID     int    `json:",omitempty"` // in init's PID namespace
	Error   string `json:",omitempty"`
	Missing bool   `json:",omitempty"` // the program does not exist
	Ended   bool   `json:",omitempty"`
	Code    int    `json:",omitempty"`
}
