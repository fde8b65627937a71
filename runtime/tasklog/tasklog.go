package tasklog

// Stream is one of a task's two output streams.
type Stream int

// The output streams of a task.
const (
	Stdout Stream = iota
	Stderr
)

// String returns "stdout" or "stderr".
func (s Stream) String() string {
	if s == Stderr {
		return "stderr"
	}
	return "stdout"
}

// Offsets holds a number of bytes for each Stream. As a position, its zero value is the start of a log.
type Offsets [2]int64

// Info describes the log of one task.
type Info struct {
	AllocID, Namespace, JobID, Group, Task string

	Sizes    Offsets // the end of the log as last sampled
	RunStart Offsets // where the output of the latest run starts
	Finished bool    // the task is dead, and Sizes includes its last output
}

// Line is a line of output.
type Line struct {
	Time   int64 // Unix nanoseconds by the node's clock
	Stream Stream
	Text   []byte // without the line terminator
	End    int64  // offset after the line in its stream

	Approximate bool // the line may be more than a second older than Time
}

// Batch holds consecutive lines of a task in the order in which they were written.
type Batch struct {
	Lines   []Line
	Next    Offsets // where to continue
	Skipped Offsets // bytes before Lines that are no longer on the node

	Finished bool // the log no longer grows, so a batch without lines is the last
}
