package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// maxUsers limits the jobs that an explanation names for one resource.
const maxUsers = 3

// nodeUser is a job that uses or reserves capacity on a node. The zero job stands for those that are not visible.
type nodeUser struct {
	job      state.JobKey
	reserves bool
}

// describeMiss is like describeNode, but names the jobs that have what the node lacks.
func (p *pass) describeMiss(s *search, results *filterResults, pos int) []string {
	users := p.usersOf(s, pos)
	failed := results.describeNode(s.spec, pos)

	// Other jobs do not matter if the node would be too small without them.
	empty := *results.candidates[pos]
	empty.available, empty.claims = nodeResources(&empty.node.Resources), nil
	tooSmall := s.spec.rejections(&empty)

	for i, r := range results.reasons[pos] {
		if _, isPort := r.(portInUse); !isPort && slices.Contains(tooSmall, r) {
			continue
		}
		if names := describeUsers(users, r, s.spec.job); names != "" {
			failed[i] += " (" + names + ")"
		}
	}
	return failed
}

// usersOf returns what each job uses and reserves on a node.
func (p *pass) usersOf(s *search, pos int) map[nodeUser]footprint {
	n := s.candidateAt(pos)
	taken := n.unreserved(s.spec).claims
	isShared := func(device string) bool { return !taken.hasDevice(device) }

	users := map[nodeUser]footprint{}
	add := func(u nodeUser, f footprint) {
		if u.job.Namespace != s.spec.job.Namespace && (p.visible == nil || !p.visible(u.job.Namespace)) {
			u.job = state.JobKey{}
		}
		f.hardware.devices = slices.DeleteFunc(slices.Clone(f.hardware.devices), isShared)
		users[u] = users[u].plus(f)
	}

	for a := range p.snap.AllocsByNode(n.node.ID) {
		if p.snap.Holds(a) {
			add(nodeUser{job: jobOf(a)}, footprintOf(a))
		}
	}
	for _, g := range n.withheld(s.spec) {
		add(nodeUser{job: g.slot.job, reserves: true}, g.footprint)
	}
	return users
}

// shareOf returns how much a footprint has of the resource that a reason is about, and a description of that.
func shareOf(f footprint, r reason) (amount int, text string) {
	switch r := r.(type) {
	case insufficientCPU:
		return f.CPU, fmt.Sprintf("%d MHz", f.CPU)
	case insufficientMemory:
		return f.MemoryMB, fmt.Sprintf("%d MiB", f.MemoryMB)
	case insufficientCores:
		return len(f.hardware.cores), wholeCores(len(f.hardware.cores))
	case insufficientDevices:
		return len(f.hardware.devices), strings.Join(f.hardware.devices, " and ")
	case portInUse:
		if slices.Contains(f.ports, r.port) {
			return 1, "it"
		}
	}
	return 0, ""
}

// describeUsers lists the largest users of the resource that a reason is about. It returns "" if the job that is being
// explained is the only one.
func describeUsers(users map[nodeUser]footprint, r reason, job *state.Job) string {
	amount := func(u nodeUser) int {
		n, _ := shareOf(users[u], r)
		return n
	}
	all := slices.DeleteFunc(slices.Collect(maps.Keys(users)), func(u nodeUser) bool { return amount(u) == 0 })
	if len(all) == 1 && all[0] == (nodeUser{job: keyOf(job)}) {
		return ""
	}

	// Reservations come first, because no list of allocations shows them.
	slices.SortFunc(all, func(a, b nodeUser) int {
		return cmp.Or(sign(a.reserves, b.reserves), cmp.Compare(amount(b), amount(a)), compareKeys(a.job, b.job))
	})

	var parts []string
	for _, u := range all[:min(len(all), maxUsers)] {
		_, text := shareOf(users[u], r)
		parts = append(parts, u.describe(job.Namespace)+" "+text)
	}
	if more := len(all) - maxUsers; more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(parts, ", ")
}

// describe returns the subject and the verb of a sentence about a user, for a reader in a namespace.
func (u nodeUser) describe(namespace string) string {
	verb := "use"
	if u.reserves {
		verb = "reserve"
	}

	switch u.job.Namespace {
	case "":
		return "jobs in other namespaces " + verb
	case namespace:
		return fmt.Sprintf("job %s %ss", u.job.ID, verb)
	}
	return fmt.Sprintf("job %s in namespace %s %ss", u.job.ID, u.job.Namespace, verb)
}
