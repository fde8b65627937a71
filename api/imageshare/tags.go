package imageshare

import (
	"context"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// TagQuery describes the task that needs an unpinned tag.
type TagQuery struct {
	Newest    bool          // the task asks for the newest build, with force_pull or the tag latest
	Start     Start         // zero for a task that is still running
	Cached    string        // the digest that the tag has on the node, if the task may use it
	CachedFor time.Duration // since the node downloaded it
}

// IsSubstitute reports whether a driver has provided the image with the given name in place of an unpinned tag.
func IsSubstitute(name, tag string) bool {
	_, digest, pinned := strings.Cut(name, "@")
	return pinned && Name(tag+"@"+digest) == name
}

// Start identifies the job version of a task that is about to start.
type Start struct {
	Namespace, JobID string
	Version          uint64
	Replaces         string // the ID of the previous allocation, or ""
}

type startKey struct{}

// WithStart returns the context for pulling an image that an allocation needs in order to start.
func WithStart(ctx context.Context, a *state.Alloc) context.Context {
	return context.WithValue(ctx, startKey{}, Start{a.Namespace, a.JobID, a.JobVersion, a.PreviousAllocation})
}

// StartFrom returns what WithStart has stored, or the zero value.
func StartFrom(ctx context.Context) Start {
	start, _ := ctx.Value(startKey{}).(Start)
	return start
}

// TaskImage is the image of a task.
type TaskImage struct {
	Name  string // a fully qualified tag, or see Name
	Job   *state.Job
	Group *state.TaskGroup
	Task  *state.Task
}

// TagAnswer is a registry's response to the leader. It is zero if the leader cannot reach the registry, or if only
// nodes may have the credentials.
type TagAnswer struct {
	Digest string
	Denied bool
}

// TagResolver asks a registry from this server, with the task's credentials. It is called concurrently.
type TagResolver func(context.Context, TaskImage) TagAnswer
