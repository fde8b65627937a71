package histories

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// key returns a text that is equal for worlds that are expected to behave alike. It leaves out times, IDs, version
// numbers and allocations that have been replaced. A difference that it omits can hide a fault, but never cause one.
func (w *world) key() string {
	k := keyWriter{w: w}
	j := w.app()
	fmt.Fprintln(&k, w.revoked, w.hasRival(), w.hasServed(), len(w.promises), len(w.abandoned))
	fmt.Fprintln(&k, j.Stop, j.Blocked != nil, w.forced, len(w.retired) > 0, len(w.retired) > 0 && w.refilled)

	k.writeJob(j)
	k.writeJob(w.job(w.good))
	fmt.Fprintln(&k, w.submitted.works())
	for _, g := range j.TaskGroups {
		k.writeJob(w.snap.FallbackVersion(j, g.Name))
	}
	if r := j.Rollout; r != nil {
		g := r.Groups[mainGroup]
		rollsBack := j.AutoReverted() && !r.Ended()
		fmt.Fprintln(&k, r.Status, r.Failed(), rollsBack, g.Canarying(), g.Ready, w.wanted(mainGroup))
	}
	for _, p := range w.snap.Preparations(j) {
		fmt.Fprintln(&k, p.TaskGroup, p.Index, p.NodeID, p.Status)
	}

	for n := range w.snap.Nodes() {
		fmt.Fprintln(&k, n.Status, n.Eligibility, n.Drain != nil, w.rivalsOn(n.ID))
	}
	if w.volume {
		k.writeData()
	}
	k.writeAllocs()
	return k.String()
}

func (w *world) rivalsOn(nodeID string) (n int) {
	for a := range w.snap.AllocsByNode(nodeID) {
		if a.JobID == rival && !a.TerminalClient() {
			n++
		}
	}
	return n
}

// keyWriter builds a key. It numbers images in the order of their appearance.
type keyWriter struct {
	strings.Builder
	w      *world
	images []string
}

func (k *keyWriter) writeProgram(p program) {
	if !slices.Contains(k.images, p.image) {
		k.images = append(k.images, p.image)
	}
	fmt.Fprintln(k, p.image[:1], slices.Index(k.images, p.image), p.path, p.memoryMB)
}

func (k *keyWriter) writeJob(j *state.Job) {
	if j == nil {
		k.WriteString("none\n")
		return
	}

	fmt.Fprintln(k, len(j.Constraints), j.TaskGroups[0].Count)
	for i := range j.TaskGroups {
		k.writeProgram(programOf(&j.TaskGroups[i]))
	}
}

// writeAllocs writes the allocations that have not ended, and the last one of each slot.
func (k *keyWriter) writeAllocs() {
	all := k.w.allocs()
	slices.SortStableFunc(all, func(a, b *state.Alloc) int { return strings.Compare(a.Name, b.Name) })

	for i, a := range all {
		isLast := i+1 == len(all) || all[i+1].Name != a.Name
		if a.TerminalClient() && !isLast {
			continue
		}

		fmt.Fprintln(k, a.TaskGroup, a.Index, a.NodeID, a.DesiredStatus, a.ClientStatus)
		if !a.TerminalDesired() {
			fmt.Fprintln(k, a.Health, a.Canary, isIntact(k.w.snap, a), len(a.RescheduleEvents) > 0)
			k.writeProgram(k.w.programOf(a))
		}
	}
}
