package poolplan

import (
	"github.com/drover-io/drover/state"
)

// DrainObstacles returns why pool volumes cannot leave a draining node, by key. The others can.
func (p *Planner) DrainObstacles(nodeID string) map[string]string {
	obstacles := map[string]string{}
	for _, u := range p.units {
		if u.nodeID() != nodeID || u.volumes[0].Deleted {
			continue
		}

		if obstacle := p.drainObstacle(u); obstacle != "" {
			for _, v := range u.volumes {
				obstacles[v.Key()] = obstacle
			}
		}
	}
	return obstacles
}

func (p *Planner) drainObstacle(u *unit) string {
	awaitsData := func(v *state.Volume) bool { return p.snap.AwaitsData(v.Key()) }
	switch {
	case u.moving():
		return ""
	case p.fault(u) != "":
		return p.fault(u)
	case u.any(awaitsData):
		return "it is waiting for its data"
	}

	cmd, obstacle := p.drain(u)
	if cmd == nil && obstacle == "" { // it moves when its batch allocations have finished
		target, why := p.chooseTarget(u, p.targetsOf(u))
		if target != nil {
			p.used[target.ID] += addedMB(target.ID, u.volumes...)
		}
		obstacle = why
	}
	return obstacle
}
