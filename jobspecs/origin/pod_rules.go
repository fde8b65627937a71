package origin

import "strings"

// warnOfPodRules reports when the containers of jobs that ran without a pod block start to behave as in Kubernetes.
func (c *checker) warnOfPodRules() {
	names := map[string][]string{}
	for _, j := range c.applied {
		if change := j.changeOfRules(); change != "" {
			names[change] = append(names[change], j.ID)
		}
	}

	for _, change := range sorted(names) {
		c.warn(c.applied[0], "in %s, %s: keys and new claims belong to root, fsGroup changes claims for every pod, "+
			"containers share IPC, a Memory emptyDir counts as memory, and host names resolve only in their subdomain",
			strings.Join(names[change], ", "), change)
	}
}

func (j *job) changeOfRules() string {
	const now = "new pods follow Kubernetes' rules"

	g := &j.TaskGroups[0]
	if g.Pod == nil || j.stored == nil {
		return ""
	}

	switch before := j.stored.Group(g.Name); {
	case j.Adopts(j.stored.Job, g):
		return "Services now have Kubernetes' DNS records, and pods follow its rules when their template next changes"
	case before == nil || j.stored.IsAdopted(g):
	case before.Pod == nil:
		return "old pods may keep their Services and ports, and " + now
	case j.stored.IsAdopted(before):
		return now
	}
	return ""
}
