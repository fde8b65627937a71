package prereq

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// Check returns the prerequisites of jobs that the cluster lacks, in the order in which to provide them. The jobs need
// not be registered. itemNames returns the names of a variable's items, or nil if the caller may not read them.
func Check(snap *state.Snapshot, jobs []*state.Job, itemNames func(*state.Variable) []string) []state.Prerequisite {
	c := &checker{snap: snap, jobs: jobs, positions: map[[4]string]int{}}
	var volumeUsers []volumeUser
	var demands []*demand
	for _, job := range jobs {
		c.checkProxy(job)
		c.checkAPIs(job)
		c.checkPool(job)
		for i, s := range sched.Shortfalls(snap, job) {
			d := c.newDemand(job, &job.TaskGroups[i])
			d.Shortfall = s
			demands = append(demands, d)
		}
	}
	planned := c.planNodes(demands)
	for _, d := range demands {
		c.checkNodes(d.job, &d.Shortfall)
		c.checkNodeMeta(d.job, d.group, d.Nodes)
		c.checkJava(d.job, d.group, d.Nodes)
		c.checkDistinctMeta(d.job, d.group, d.Nodes)
		if len(d.Nodes) > 0 && len(snap.VolumeRequests(d.job, d.group)) > 0 {
			u := volumeUser{job: d.job, group: d.group, Shortfall: d.Shortfall}
			if nodes := planned[d]; len(nodes) > 0 {
				u.Nodes, u.planned = nodes, true
			}
			volumeUsers = append(volumeUsers, u)
		}
		c.settings.collect(d.job, d.group, d.Nodes)
		c.checkMemoryMax(d.job, d.group)
		c.checkCSIVolumes(d.job, d.group)
	}
	c.checkKillTimeouts(demands)
	c.checkVolumes(volumeUsers)
	c.checkVariables(jobs, itemNames)
	c.checkEntryPoints(jobs)
	c.checkMiddlewares(jobs)
	if p := c.settings.prerequisite(); p != nil {
		c.list = append(c.list, *p)
	}
	order := []string{
		kindProxy, kindAPI, kindNode, state.PrerequisiteNodePool, state.PrerequisiteDatacenter,
		state.PrerequisiteNodeAttribute, state.PrerequisiteNodeSetting, kindKillTimeout, state.PrerequisiteSetting,
		state.PrerequisiteVolume, state.PrerequisitePolicy, state.PrerequisiteVariable, state.PrerequisiteEntryPoint,
		state.PrerequisiteMiddleware,
	}
	slices.SortStableFunc(c.list, func(a, b state.Prerequisite) int {
		return cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind))
	})
	return c.list
}

// checker collects the prerequisites of a set of jobs.
type checker struct {
	snap      *state.Snapshot
	jobs      []*state.Job
	list      []state.Prerequisite
	positions map[[4]string]int // position in list, by the texts of a prerequisite
	settings  containerSettings
}

// add records that a job needs p. Equal prerequisites are merged.
func (c *checker) add(job *state.Job, p state.Prerequisite) {
	key := [4]string{p.Kind, p.Summary, p.Command, p.Config}
	at, known := c.positions[key]
	if !known {
		at = len(c.list)
		c.positions[key] = at
		c.list = append(c.list, p)
	}
	c.list[at].Jobs = addJob(c.list[at].Jobs, job)
}

// addJob appends a job's key to a list that does not have it yet.
func addJob(list []state.JobKey, job *state.Job) []state.JobKey {
	key := state.JobKey{Namespace: job.Namespace, ID: job.ID}
	if slices.Contains(list, key) {
		return list
	}
	return append(list, key)
}

// checkMemoryMax reports that memory_max has no effect, because a task that relies on it would be killed.
func (c *checker) checkMemoryMax(job *state.Job, g *state.TaskGroup) {
	usesMax := func(t state.Task) bool { return t.Resources.MemoryMaxMB > t.Resources.MemoryMB }
	if slices.ContainsFunc(g.Tasks, usesMax) && !c.snap.MemoryOversubscription(state.PoolOf(job.NodePool)) {
		c.add(job, state.Prerequisite{
			Kind:    state.PrerequisiteSetting,
			Summary: "Memory oversubscription is off, so memory_max has no effect.",
			Command: "drover operator scheduler set-config --memory-oversubscription=true",
		})
	}
}

// command returns a drover command that acts in a namespace.
func command(namespace string, args ...string) string {
	words := []string{"drover"}
	for _, arg := range args {
		words = append(words, wording.ShellQuote(arg))
	}
	if namespace != state.NamespaceDefault {
		words = append(words, "--namespace", wording.ShellQuote(namespace))
	}
	return strings.Join(words, " ")
}

// inNamespace returns a suffix that names a namespace, or "" for the default namespace.
func inNamespace(namespace string) string {
	if namespace == state.NamespaceDefault {
		return ""
	}
	return fmt.Sprintf(" in namespace %q", namespace)
}
