package sched

import (
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/state"
)

// loginScorer makes a node whose agent receives no registry logins the last resort for a group that may need one,
// unless it has the allocation's sticky disk. It is not a filter, because the image may be public.
type loginScorer struct{}

func (loginScorer) name(*search) string { return "registry-login" }

func (loginScorer) applies(s *search) bool { return s.fleet.lacksLogins && s.spec.mayUseLogin() }

func (loginScorer) score(s *search, pos int) float64 {
	if n := s.fleet.nodes[pos].node; n.Level < feature.RegistryLogins && n.ID != s.stickyNode() {
		return 2 * flapPenalty // a flapping node can at least pull
	}
	return 0
}

func (loginScorer) detail(s *search, pos int) string {
	if s.fleet.nodes[pos].node.Level < feature.RegistryLogins {
		return "node's agent is too old for registry logins"
	}
	return "node receives registry logins"
}

// lacksLogin reports whether loginScorer avoids a node.
func (s *search) lacksLogin(pos int) bool {
	return loginScorer{}.applies(s) && loginScorer{}.score(s, pos) < 0
}

// mayUseLogin reports whether a task may pull with a login that the job's namespace has.
func (spec *groupSpec) mayUseLogin() bool {
	snap := spec.volumeSnap
	if snap == nil {
		return false
	}

	for l := range snap.RegistryLogins(spec.job.Namespace) {
		for i := range spec.group.Tasks {
			if t := &spec.group.Tasks[i]; taskconfig.MayUseLogin(t.Config, l.Host) && !hasImportedImage(snap, t) {
				return true
			}
		}
	}
	return false
}

func hasImportedImage(snap *state.Snapshot, t *state.Task) bool {
	image, _ := t.TaskImage()
	ref, err := state.ParseImage(taskconfig.ImageName(image))
	return err == nil && snap.FindImage(ref) != nil
}
