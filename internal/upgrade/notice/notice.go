package notice

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/state"
)

const (
	// Level is the feature level of the release that the notices describe. They do not apply to a cluster that has it.
	Level = 7
	// Page lists all steps of the upgrade, including those that Drover cannot detect.
	Page = "docs/operate/upgrading-steps.md"
	// maxNames limits the names in the text of a notice.
	maxNames = 20
)

// Notice is a step of the upgrade, with the objects that it concerns.
type Notice struct {
	Change string   // what changes, as a clause
	Step   string   // what the operator should do, in sentences
	Kind   string   // the kind of the objects, as a capitalized plural
	Names  []string // in the order of the input
}

// Details returns the step and the names, in sentences.
func (n Notice) Details() string {
	names := strings.Join(n.Names[:min(len(n.Names), maxNames)], ", ")
	if more := len(n.Names) - maxNames; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("%s %s: %s.", n.Step, n.Kind, names)
}

// ForJobs returns the notices that concern any of the jobs, except stopped ones and runs. isChecked reports whether
// the leader will check a job's tags for newer images.
func ForJobs(jobs []*state.Job, isChecked func(*state.Job) bool) (notices []Notice) {
	add := func(concerns func(*state.Job) bool, change, step string) {
		n := Notice{Change: change, Step: step, Kind: "Jobs"}
		for _, j := range jobs {
			if !j.Stop && j.ParentID == "" && concerns(j) {
				n.Names = append(n.Names, j.Namespace+"/"+j.ID)
			}
		}
		if len(n.Names) > 0 {
			notices = append(notices, n)
		}
	}

	add(publishesPort, "explicit drop rules in a node's forward chains apply to published ports",
		"If you have such rules, for example in DOCKER-USER, allow the ports that must stay open.")
	add(anyTask(usesDevice), "containers get the mounts and hooks of their devices' CDI files",
		"Regenerate or delete outdated files in /etc/cdi and /var/run/cdi, or the tasks fail at their next start.")
	add(anyTask(followsDocker), "Compose services keep their builds, and most stop before their replacements start",
		"After finalizing, read `drover apply --dry-run`, add --pull where an apply must deploy a moved tag, and set "+
			"start-first where a service must not stop. A job file with docker_defaults needs only max_surge = 1.")
	add(takesNewest, "with force_pull, a restart or a run deploys the newest build of the tag",
		"Remove force_pull, pull_policy: always or imagePullPolicy: Always where a job must keep its build.")
	add(isChecked, "the leader queries registries for moved tags every six hours, and notifies the webhook",
		"To turn that off, run `drover operator scheduler set-config --image-checks=false` after finalizing.")
	return notices
}

// publishesPort reports whether a node forwards a port to a job, at an address that other machines can reach.
func publishesPort(j *state.Job) bool {
	isExternal := func(p state.Port) bool { return p.HostNetwork != "loopback" }
	for _, g := range j.TaskGroups {
		for _, n := range g.Networks {
			ports := slices.Concat(n.ReservedPorts, n.DynamicPorts)
			if n.Mode == state.NetworkBridge && slices.ContainsFunc(ports, isExternal) {
				return true
			}
		}
	}
	return false
}

// takesNewest excludes batch jobs, whose restart keeps the build.
func takesNewest(j *state.Job) bool {
	return imageshare.HasPinnedNewest(j) && (j.StartsRuns() || !state.RunsToEnd(j.Type))
}

func usesDevice(t state.Task) bool { return t.Config["image"] != nil && len(t.Resources.Devices) > 0 }

func followsDocker(t state.Task) bool { return t.Config["docker_defaults"] == true }

func anyTask(matches func(state.Task) bool) func(*state.Job) bool {
	inGroup := func(g state.TaskGroup) bool { return slices.ContainsFunc(g.Tasks, matches) }
	return func(j *state.Job) bool { return slices.ContainsFunc(j.TaskGroups, inGroup) }
}
