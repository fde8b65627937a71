package origin

// warnOfPodRules reports when the containers of a job that ran without a pod block start to behave as in Kubernetes.
func (c *checker) warnOfPodRules(j *job) {
	const rules = "keys and new claims belong to root, fsGroup changes claims for every pod, containers share IPC, a " +
		"Memory emptyDir counts as memory, and host names resolve only in their subdomain"

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		switch before := j.stored.Group(g.Name); {
		case g.Pod == nil || before == nil:
		case j.Adopts(j.stored.Job, g):
			c.warn(j, "Services now have the DNS records of Kubernetes; its rules for pods apply from the next change "+
				"of the pod template: %s", rules)
		case j.stored.IsAdopted(g):
		case before.Pod == nil:
			c.warn(j, "new pods follow the rules of Kubernetes: %s; old pods may keep their Services and ports", rules)
		case j.stored.IsAdopted(before):
			c.warn(j, "new pods follow the rules of Kubernetes: %s", rules)
		}
	}
}
