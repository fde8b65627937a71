package probe

import (
	"encoding/json"
	"os"
	"path"
	"runtime"
	"strconv"
	"strings"
	"sync"
)

// The environment of a test binary that captures logs.
const (
	FileVariable  = "CAPTURE_FILE"  // the file to write the nodes to, one JSON value per line
	LimitVariable = "CAPTURE_LIMIT" // the number of entries to capture from each test
)

// Limits that keep the recordings small.
const (
	maxEntries = 120     // in a log
	maxBytes   = 8 << 10 // of a command
)

// Node is an entry that a test applied. The nodes form trees, and each path from a root is a log.
type Node struct {
	ID, Parent  int // Parent is 0 for a root
	Test        string
	Index, Term uint64
	Data        []byte // the command; for a root, the snapshot file, or nil for an empty store

	depth int
}

// State identifies the contents of a snapshot.
type State struct {
	Index  uint64
	Hashes [32]uint64
}

// Transition is one call of apply.
type Transition struct {
	From, To State
	Term     uint64
	Snapshot func() ([]byte, error) // returns the Data of a root for From
	Command  func() ([]byte, error)
}

type capturer struct {
	sync.Mutex
	out     *json.Encoder
	limit   int
	lastID  int
	byState map[State]*Node // nil for a state whose log is not captured
	byTest  map[string]int
}

var theCapturer = sync.OnceValue(func() *capturer {
	file, err := os.Create(os.Getenv(FileVariable))
	must(err)
	limit, err := strconv.Atoi(os.Getenv(LimitVariable))
	must(err)
	return &capturer{out: json.NewEncoder(file), limit: limit, byState: map[State]*Node{}, byTest: map[string]int{}}
})

// Capture adds a transition to the log that led to its first state. A state that no entry led to, such as a restored
// one, starts a new log.
func Capture(t Transition) {
	c := theCapturer()
	c.Lock()
	defer c.Unlock()

	parent, known := c.byState[t.From]
	if !known {
		if data, err := t.Snapshot(); err == nil {
			parent = c.write(&Node{Data: data})
		}
		c.byState[t.From] = parent
	}

	node := c.extend(parent, t)
	if c.byState[t.To] == nil {
		c.byState[t.To] = node
	}
}

// extend returns the node for a transition, or nil if the log ends before it.
func (c *capturer) extend(parent *Node, t Transition) *Node {
	if parent == nil || parent.depth >= maxEntries {
		return nil
	}
	test := testName()
	if c.byTest[test] >= c.limit {
		return nil
	}

	data, err := t.Command()
	if err != nil { // Encode keeps an invalid command out of the log
		return parent
	}
	if len(data) > maxBytes {
		return nil
	}

	c.byTest[test]++
	return c.write(&Node{
		Parent: parent.ID, Test: test, Index: t.To.Index, Term: t.Term, Data: data, depth: parent.depth + 1,
	})
}

func (c *capturer) write(n *Node) *Node {
	c.lastID++
	n.ID = c.lastID
	must(c.out.Encode(n))
	return n
}

// testName returns the outermost function of a test file on the stack.
func testName() string {
	var callers [128]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])

	name := "unknown"
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if strings.HasSuffix(frame.File, "_test.go") {
			name, _, _ = strings.Cut(path.Base(frame.Function), ".func")
		}
	}
	return name
}

// must ends the test binary on an error, because apply cannot return one of the capture.
func must(err error) {
	if err != nil {
		panic("capture logs: " + err.Error())
	}
}
