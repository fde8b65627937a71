package csiplugin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/internal/atomicfile"
)

// maxCalls limits State.Calls.
const maxCalls = 2000

// State is the content of a storage system.
type State struct {
	Volumes   map[string]*Volume   // by ID
	Snapshots map[string]*Snapshot // by ID
	Nodes     map[string]string    // the zones of the nodes that have a plugin, by ID
	Limits    map[string]int64     // the most volumes that can be attached, by node ID
	Faults    []Fault
	Calls     []Call   // the latest calls that act on a volume or a snapshot
	Misuse    []string // calls that the specification does not allow
}

// Volume is a volume in a storage system.
type Volume struct {
	ID, Name, Zone string
	FSType         string // ext4 or xfs
	Source         string // ID of the snapshot or volume from which it was created
	Bytes, FSBytes int64  // size of the device and of its file system
	Parameters     map[string]string
	Attached       map[string]Attachment // by node ID
	Attachments    int                   // how often it has been attached

	SoleTarget string // where it was last published with SINGLE_NODE_SINGLE_WRITER
	Group      string // with which it was last published

	Data   string // content of a volume in memory
	Device string // the loop device that was last used for a volume on disk
}

// Attachment is the attachment of a volume to a node.
type Attachment struct {
	Token            string // the publish context; unique
	ReadOnly, Shared bool
}

// Snapshot is a snapshot in a storage system.
type Snapshot struct {
	Volume   // at the time of the snapshot, with the ID and name of the snapshot
	VolumeID string
	Created  time.Time
}

// Call is a call that a plugin has received.
type Call struct {
	Method, Node, Volume string
	Code                 codes.Code
}

// Fault changes how calls are handled.
type Fault struct {
	Method string // such as "NodeStageVolume"
	Node   string // the ID of the node on which the plugin runs; "" means all
	Times  int    // number of calls; 0 means all

	Delay time.Duration // before the call takes effect, even if the caller has given up
	Code  codes.Code    // fail with this code
	After bool          // fail after the call has taken effect
	Skip  bool          // succeed without effect
}

// Storage is a storage system. It is safe for concurrent use, and on disk also by several processes.
type Storage struct {
	dir      string // "" in memory
	hostRoot string

	mu     sync.Mutex
	memory *State // nil on disk
}

// NewMemory returns an empty storage system in memory.
func NewMemory() *Storage { return &Storage{memory: newState()} }

// OpenDisk returns the storage system in an existing directory below hostRoot, whose mkfs formats the volumes.
func OpenDisk(dir, hostRoot string) *Storage { return &Storage{dir: dir, hostRoot: hostRoot} }

// State returns a copy of the state.
func (s *Storage) State() (*State, error) {
	state := newState()
	return state, s.update(func(st *State) error {
		data, err := json.Marshal(st)
		return cmp.Or(err, json.Unmarshal(data, state))
	})
}

// Inject replaces the faults.
func (s *Storage) Inject(faults ...Fault) error {
	return s.update(func(st *State) error {
		st.Faults = slices.Clone(faults)
		return nil
	})
}

// Count returns how many of the recorded calls of a method have succeeded.
func (st *State) Count(method string) (n int) {
	for _, c := range st.Calls {
		if c.Method == method && c.Code == codes.OK {
			n++
		}
	}
	return n
}

// takeFault returns the fault for a call, which is zero if there is none.
func (st *State) takeFault(method, node string) Fault {
	for i, f := range st.Faults {
		if f.Method != method || f.Node != "" && f.Node != node {
			continue
		}
		if f.Times == 1 {
			st.Faults = slices.Delete(st.Faults, i, i+1)
		} else if f.Times > 1 {
			st.Faults[i].Times--
		}
		return f
	}
	return Fault{}
}

func newState() *State {
	return &State{
		Volumes: map[string]*Volume{}, Snapshots: map[string]*Snapshot{}, Nodes: map[string]string{},
		Limits: map[string]int64{},
	}
}

// update runs f with exclusive access to the state. Its changes are kept even if it fails.
func (s *Storage) update(f func(*State) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.memory != nil {
		return f(s.memory)
	}
	lock, err := os.Open(s.dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	st, file := newState(), filepath.Join(s.dir, "state.json")
	before, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(before, st)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	result := f(st)
	after, err := json.Marshal(st)
	if err == nil && !bytes.Equal(before, after) {
		err = atomicfile.Write(file, after, atomicfile.Options{})
	}
	return cmp.Or(result, err)
}
