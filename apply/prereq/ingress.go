package prereq

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// checkEntryPoints reports the entry points and tag prefixes that the jobs' routers use and the cluster does not have.
// Jobs may suggest different ports for one name, so the first suggestion that is specific to a job is used for all.
func (c *checker) checkEntryPoints(jobs []*state.Job) {
	type key struct {
		name   string
		prefix bool
	}
	commands := map[key]string{}
	missing := make([][]state.MissingEntryPoint, len(jobs))
	for i, job := range jobs {
		missing[i] = c.snap.MissingEntryPoints(job)
		for _, m := range missing[i] {
			if k := (key{m.Name, m.Prefix}); commands[k] == "" || strings.Contains(commands[k], "80,443") {
				commands[k] = m.Command
			}
		}
	}
	for i, job := range jobs {
		for _, m := range missing[i] {
			summary := "Entry point %q does not exist, so its routes are not served. Adjust the ports and sources:"
			if m.Prefix {
				summary = "Tags with the prefix %q are ignored."
			}
			c.add(job, state.Prerequisite{Kind: state.PrerequisiteEntryPoint, Summary: fmt.Sprintf(summary, m.Name),
				Command: commands[key{m.Name, m.Prefix}]})
		}
	}
}

// checkMiddlewares reports the middlewares and TLS options that neither the cluster nor one of the jobs defines.
func (c *checker) checkMiddlewares(jobs []*state.Job) {
	for _, d := range c.snap.MissingDefinitions(jobs) {
		at := slices.IndexFunc(jobs, func(j *state.Job) bool { return j.Namespace == d.Namespace && j.ID == d.JobID })
		c.add(jobs[at], state.Prerequisite{
			Kind: state.PrerequisiteMiddleware, Command: state.IngressConfigCommand,
			Summary: fmt.Sprintf("The definition of %s %q is missing, so routes that use it are closed. Store the "+
				"Traefik dynamic configuration that has it:", d.Kind, d.Name),
		})
	}

	for _, job := range jobs {
		for _, reason := range c.snap.MiddlewareFaults(job) {
			c.add(job, state.Prerequisite{Kind: state.PrerequisiteMiddleware,
				Summary: "The site would answer with status 500: " + reason + "."})
		}
	}
}

// kindProxy is the kind of the entries for jobs that the ingress replaces.
const kindProxy = "reverse proxy job"

// proxyImage matches the images of Traefik and Fabio, and captures the program's name.
var proxyImage = regexp.MustCompile(`(?:^|/)(traefik|fabio)(?::[^/]*)?(?:@.*)?$`)

// checkProxy reports a new job that runs Traefik or Fabio. It would take ports from the ingress, which reads the same
// tags. A job that is registered already is assumed to be intended.
func (c *checker) checkProxy(job *state.Job) {
	if c.snap.Job(job.Namespace, job.ID) != nil {
		return
	}
	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			image, _ := t.Config["image"].(string)
			if m := proxyImage.FindStringSubmatch(image); m != nil && needsNodePorts(&g, &t) {
				c.add(job, state.Prerequisite{Kind: kindProxy, Summary: fmt.Sprintf("The job runs %s, which can "+
					"take ports from the built-in ingress, so that routes are not served on its nodes. The ingress "+
					"reads the same service tags, but not the proxy's own configuration, such as middlewares on entry "+
					"points. Remove the job's file or the Compose service, unless you need both.", m[1])})
			}
		}
	}
}

// needsNodePorts reports whether a task uses static ports or the host network.
func needsNodePorts(g *state.TaskGroup, t *state.Task) bool {
	return t.Config["network_mode"] == state.NetworkHost || slices.ContainsFunc(g.Networks, func(n state.Network) bool {
		return n.Mode == state.NetworkHost || len(n.ReservedPorts) > 0
	})
}
