package kubernetes

type affinity struct {
	position
	NodeAffinity    nodeAffinity
	PodAntiAffinity podAffinity
	PodAffinity     podAffinity
}

type nodeAffinity struct {
	position
	Required  nodeSelector
	Preferred []preferredSchedulingTerm
}

type nodeSelector struct {
	position
	NodeSelectorTerms []nodeSelectorTerm
}

type nodeSelectorTerm struct {
	position
	MatchExpressions []selectorRequirement
	MatchFields      []selectorRequirement
}

type preferredSchedulingTerm struct {
	position
	Weight     int
	Preference nodeSelectorTerm
}

type podAffinity struct {
	position
	Required  []podAffinityTerm
	Preferred []weightedPodAffinityTerm
}

type weightedPodAffinityTerm struct {
	position
	Weight          int
	PodAffinityTerm podAffinityTerm
}

type podAffinityTerm struct {
	position
	LabelSelector *labelSelector
	Namespaces    []string
	TopologyKey   string
}

type topologySpreadConstraint struct {
	position
	LabelSelector *labelSelector
	TopologyKey   string
}
