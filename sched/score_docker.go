package sched

// dockerScorer starts a project that moves from a node's Docker on that node, which has its address and the
// directories that were not copied.
type dockerScorer struct{}

func (dockerScorer) name(*search) string { return "docker-node" }

func (dockerScorer) applies(s *search) bool { return s.dockerNode() != "" && s.home() == nil }

func (dockerScorer) score(s *search, pos int) float64 {
	if s.fleet.nodes[pos].node.ID == s.dockerNode() {
		return stickyWeight
	}
	return 0
}

func (sc dockerScorer) detail(s *search, pos int) string {
	if sc.score(s, pos) > 0 {
		return "ran the project on Docker"
	}
	return "did not run the project on Docker"
}

func (s *search) dockerNode() string { return s.layout.project.dockerNode }
