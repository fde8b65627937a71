package apiserver

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// eventSentence says what happened in an event, such as "web.app[0] failed on n1: exit code 1". It is for
// people who read the list of events.
func eventSentence(e *state.Event) string {
	switch p := e.Payload; {
	case p.Allocation != nil:
		return allocSentence(e.Type, p.Allocation)
	case p.Job != nil:
		return jobSentence(e.Type, p.Job)
	case p.Node != nil:
		return nodeSentence(e.Type, p.Node)
	case p.Service != nil:
		return serviceSentence(e.Type, p.Service)
	case p.Image != nil:
		name := cmp.Or(strings.Join(p.Image.Names, ", "), p.Image.Digest[:min(len(p.Image.Digest), 19)])
		return namedSentence(e.Type, name)
	case p.Volume != nil:
		return withReason(namedSentence(e.Type, p.Volume.Name), p.Volume.Problem)
	}
	return namedSentence(e.Type, e.Key)
}

// withReason appends a reason, if there is one.
func withReason(sentence, reason string) string {
	if reason == "" {
		return sentence
	}
	return sentence + ": " + reason
}

func allocSentence(eventType string, a *state.Alloc) string {
	on := func(what string) string {
		return fmt.Sprintf("%s %s on %s", a.Name, what, cmp.Or(a.NodeName, a.NodeID))
	}
	switch {
	case eventType == state.EventAllocCreated:
		return on("was placed")
	case eventType == state.EventAllocRemoved:
		return a.Name + " was garbage collected"
	case eventType == state.EventAllocDesired && a.TerminalClient():
		return withReason(on("was retired"), a.DesiredDescription)
	case a.ClientStatus == state.ClientFailed:
		return withReason(on("failed"), cmp.Or(crashReason(a), a.ClientDescription))
	case a.ClientStatus == state.ClientLost:
		return on("was lost")
	case a.ClientStatus == state.ClientUnknown:
		return on("is unreachable")
	case a.ClientStatus == state.ClientComplete && a.DesiredStatus == state.DesiredRun:
		return on("finished")
	case a.ClientStatus == state.ClientComplete:
		return on("stopped")
	case a.DesiredStatus != state.DesiredRun:
		return withReason(on("is stopping"), a.DesiredDescription)
	}
	what, reason := liveAllocState(a)
	return withReason(on(what), reason)
}

// liveAllocState describes an allocation that should be running.
func liveAllocState(a *state.Alloc) (what, reason string) {
	switch crash := crashReason(a); {
	case crash != "":
		return "crashed", crash
	case a.Health == state.HealthUnhealthy:
		return "is unhealthy", a.ClientDescription
	case a.ClientStatus == state.ClientPending:
		return "is starting", ""
	case a.Health == state.HealthHealthy:
		return "is healthy", ""
	}
	return "is running", ""
}

// crashReason returns why a task failed that is not running again, or "".
func crashReason(a *state.Alloc) string {
	tasks := a.TaskStates.Map()
	for _, name := range slices.Sorted(maps.Keys(tasks)) {
		if t := tasks[name]; t.Crash != nil && t.State != state.TaskRunning {
			return t.Crash.Reason
		}
	}
	return ""
}

func jobSentence(eventType string, j *state.Job) string {
	switch {
	case eventType == state.EventJobRemoved:
		return "Job " + j.ID + " was deleted"
	case eventType == state.EventJobDeregistered:
		return "Job " + j.ID + " was stopped"
	case eventType == state.EventJobRegistered && j.ParentID != "":
		return "Job " + j.ParentID + " started run " + strings.TrimPrefix(j.ID, j.ParentID+"/")
	case eventType == state.EventJobRegistered:
		return withReason(fmt.Sprintf("Version %d of job %s was submitted", j.Version, j.ID), j.Reason)
	case j.Blocked != nil && !j.Stop:
		return withReason("Job "+j.ID+" cannot be placed", j.Blocked.Reason)
	}
	return "The status of job " + j.ID + " changed"
}

func nodeSentence(eventType string, n *state.Node) string {
	subject := "Node " + n.Name
	switch {
	case eventType == state.EventNodeRegistration:
		return subject + " registered"
	case eventType == state.EventNodeDeregistration:
		return subject + " was removed"
	case eventType == state.EventNodeEligibility:
		return subject + " is " + n.Eligibility + " for scheduling"
	case eventType == state.EventNodeDrain && n.Drain != nil:
		return subject + " is draining"
	case eventType == state.EventNodeDrain:
		return subject + " is no longer draining"
	}
	return withReason(subject+" is "+n.Status, n.StatusDescription)
}

func serviceSentence(eventType string, s *state.ServiceRegistration) string {
	if eventType == state.EventServiceDeregistration {
		return s.AllocName + " left service " + s.ServiceName
	}
	return s.AllocName + " registered with service " + s.ServiceName
}

// namedSentence describes an event that needs only the name of its object.
func namedSentence(eventType, name string) string {
	switch eventType {
	case state.EventClusterLeader:
		return "The servers elected a leader"
	case state.EventClusterUpdated:
		return "The cluster's settings changed"
	case state.EventImageUpserted:
		return "Image " + name + " was stored"
	case state.EventImageRemoved:
		return "Image " + name + " was removed"
	case state.EventNodePoolUpserted:
		return "Node pool " + name + " was saved"
	case state.EventNodePoolDeleted:
		return "Node pool " + name + " was deleted"
	case state.EventVolumeDeleted:
		return "Volume " + name + " was deleted"
	case state.EventVolumeMoved:
		return "Volume " + name + " moved to another node"
	case state.EventVolumeFailover:
		return "Volume " + name + " failed over to a replica"
	case state.EventVolumeUpserted:
		return "Volume " + name + " changed"
	}
	return name + " changed"
}
