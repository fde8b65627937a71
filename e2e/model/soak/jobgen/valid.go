package jobgen

import "slices"

// maxBlocks is how often a block may occur.
const maxBlocks = 2

// adjust makes the further changes that a change entails, as the author of the file would.
func (j *Job) adjust() {
	for _, g := range j.Groups {
		if j.PerNode() {
			g.Count = 1
		}
		g.AutoRevert = g.AutoRevert || j.NewerImages == "auto"
		if j.Batch() {
			g.Update, g.AutoRevert = NoUpdateBlock, false
		}

		g.Services = slices.DeleteFunc(g.Services, func(s *Service) bool {
			return s.Port != "" && g.Port(s.Port) == nil
		})
		for _, p := range g.Ports {
			p.Task = min(p.Task, len(g.Tasks)-1)
			if p.Task >= 0 && g.Network(g.Tasks[p.Task]) == "host" {
				*p = Port{Label: p.Label, Task: p.Task, Published: true, Static: p.Static}
			}
			inMesh := slices.ContainsFunc(g.Services, func(s *Service) bool { return s.Connect && s.Port == p.Label })
			p.Loopback = p.Loopback && inMesh && !p.Published
		}
		g.adjustPod(j)
	}
}

// valid reports whether the manual allows a job, and it fits on a number of nodes.
func (j *Job) valid(nodes int) bool {
	for _, g := range j.Groups {
		if !g.validBlocks() || !g.validNetwork() || !g.validUpdate(j) || !g.validScaling(j) || !g.fits(nodes) {
			return false
		}
		if g.hasImageVolume() && !g.validImageVolume(j, nodes) {
			return false
		}
		if !g.validHeadless(j) || slices.ContainsFunc(g.Services, func(s *Service) bool { return !s.valid(g) }) {
			return false
		}
	}
	return len(j.Groups) > 0 && len(j.Groups) <= maxBlocks && j.LastID < PortsPerSite
}

func (g *Group) validBlocks() bool {
	most := max(len(g.Tasks), len(g.Ports), len(g.Services), len(g.Volumes))
	for _, t := range g.Tasks {
		most = max(most, len(t.Templates))
	}
	for _, s := range g.Services {
		most = max(most, len(s.Checks), len(s.Routes), len(s.Upstreams))
	}
	return most <= maxBlocks && slices.ContainsFunc(g.Tasks, func(t *Task) bool { return t.Sidecar == "" })
}

func (g *Group) validNetwork() bool {
	if g.AllowFrom != "" {
		allowsRoutes := g.AllowFrom == AllowIngress || len(g.Routes()) == 0
		return g.Mode == "bridge" && allowsRoutes
	}
	return g.Mode != "none" || !slices.ContainsFunc(g.Ports, func(p *Port) bool { return p.Published })
}

func (g *Group) validUpdate(j *Job) bool {
	if j.NewerImages == "auto" && (j.Batch() || g.KeepsData()) {
		return false
	}

	switch g.Update {
	case Canary, BlueGreen:
		return j.PerNode() || !g.HasStaticPort() // a canary runs beside the old allocations
	case StopFirst, Recreate:
		return j.Type == "service"
	case AllAtOnce, NoUpdateBlock:
		return !g.AutoRevert
	}
	return true
}

// validImageVolume reports whether the VOLUME of an image gets a volume, on the node that has the group's other ones.
func (g *Group) validImageVolume(j *Job, nodes int) bool {
	resetsVolume := func(t *Task) bool { return t.ImageVolume && (t.Driver != "docker" || (t.Literal && t.NoTaskDirs)) }
	runsOnce := j.Type == "service" && g.Count == 1 && g.Replicas == 1 && g.Scaling == NoScaling
	hasCanaries := g.Update == Canary || g.Update == BlueGreen
	mayBeSplit := nodes > 1 && len(g.Volumes) > 0
	return runsOnce && !hasCanaries && !mayBeSplit && !slices.ContainsFunc(g.Tasks, resetsVolume)
}

func (g *Group) validScaling(j *Job) bool {
	switch g.Scaling {
	case NoScaling:
		return true
	case ToZero:
		wakes := len(g.Routes()) > 0 && !slices.ContainsFunc(g.Routes(), func(r *Route) bool { return r.TCP })
		return j.Type == "service" && wakes && g.Count == 1 && g.Replicas == 1
	}
	return j.Type == "service" && g.Count > 0 && g.Replicas > 0
}

func (g *Group) fits(nodes int) bool {
	if len(g.Volumes) > 0 { // all volumes are on one node
		nodes = 1
	}
	return !g.HasStaticPort() || max(g.Count, g.Replicas) <= nodes
}

func (s *Service) valid(g *Group) bool {
	isRepeated := slices.ContainsFunc(g.Services, func(o *Service) bool {
		return o != s && o.Name == s.Name && (o.Port == s.Port || o.Export && s.Export)
	})
	switch {
	case isRepeated:
		return false
	case s.Port == "":
		return len(s.Checks) == 0 && len(s.Routes) == 0 && !s.Connect && !s.Failover && !s.Export
	case s.Connect:
		return g.Mode == "bridge" && !s.InTask
	}
	return g.Mode != "none"
}
