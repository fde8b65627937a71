package prereq

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// kindAPI is the kind of the entries for tasks that call a program which Drover does not provide in that form.
const kindAPI = "API client"

// apiUse is a way in which a task can depend on another program.
type apiUse struct {
	pattern  *regexp.Regexp // matches the task's config, env, templates or volume mounts
	literals []string       // every match contains one of them
	commands []string       // the program's own clients
	summary  string
}

var apiUses = []apiUse{
	{
		pattern:  regexp.MustCompile(`\b(docker|podman)\.sock\b|\bDOCKER_HOST\b|/var/lib/docker\b`),
		literals: []string{".sock", "DOCKER_HOST", "/var/lib/docker"},
		commands: []string{"docker", "docker-compose", "podman", "podman-compose"},
		summary: "A task uses Docker's or Podman's API or files. Drover runs containers with containerd, so a task " +
			"that mounts the socket does not start on a node without it, and the API never lists Drover's " +
			"containers. If the task only watches containers, remove the mount and use Drover's logs, metrics or " +
			"Consul catalog. If it builds or runs its own, install Docker or Podman on its nodes.",
	},
	{
		pattern: regexp.MustCompile(`:8500/v1/(kv|session|txn|connect|acl|agent/(service|check)/\w*register)|` +
			`\bconsul (kv|lock|connect|services|watch|snapshot)\b|\bproviders\.consul[.\]]`),
		literals: []string{":8500", "consul"},
		commands: []string{"consul"},
		summary: "A task uses Consul's keys, locks or other APIs beyond the catalog. Port 8500 serves only a " +
			"read-only catalog. Use variables and service blocks instead, or run Consul and give the task its address.",
	},
	{
		pattern:  regexp.MustCompile(`\b172\.(17\.0|26\.64)\.1:8500\b`),
		literals: []string{":8500"},
		summary: "A task expects Consul at the address of a bridge that nodes do not have. Change the address to " +
			"consul.service.consul:8500, which serves a read-only catalog.",
	},
	{
		pattern:  regexp.MustCompile(`[\w}]:4646\b`),
		literals: []string{":4646"},
		commands: []string{"nomad"},
		summary: "A task calls Nomad's API on port 4646, where Drover requires a token unless the cluster is open. " +
			"Add identity { env = true } to the task and use the address in ${NOMAD_UNIX_ADDR}, or give it a token " +
			"from `drover acl token create`.",
	},
	{
		pattern:  regexp.MustCompile(`\bVAULT_TOKEN\b|secrets/vault_token\b`),
		literals: []string{"VAULT_TOKEN", "vault_token"},
		commands: []string{"vault"},
		summary: "A task calls Vault's API. Drover does not serve it and issues no Vault tokens. Read the secrets " +
			"in a template instead, or keep Vault and store a token for the task in a variable.",
	},
}

// matches looks for the literals first, because the pattern reads only about 10 MB per second.
func (u *apiUse) matches(text string) bool {
	occurs := func(literal string) bool { return strings.Contains(text, literal) }
	return slices.ContainsFunc(u.literals, occurs) && u.pattern.MatchString(text)
}

// checkAPIs reports the programs that a new job's tasks call directly. Nodes do not report whether they have them, so
// a job that is registered already is assumed to have what it needs.
func (c *checker) checkAPIs(job *state.Job) {
	if c.snap.Job(job.Namespace, job.ID) != nil {
		return
	}
	for _, g := range job.TaskGroups {
		for i := range g.Tasks {
			t := &g.Tasks[i]
			text := settingsText(t)
			command, _ := t.Config["command"].(string)
			for _, use := range apiUses {
				runsClient := state.DriverOf(t) == "exec" && slices.Contains(use.commands, path.Base(command)) &&
					len(t.Artifacts) == 0
				if runsClient || use.matches(text) {
					c.add(job, state.Prerequisite{Kind: kindAPI, Summary: use.summary})
				}
			}
		}
	}
}

// commentLine matches a line of a template that is a comment in most formats.
var commentLine = regexp.MustCompile(`(?m)^\s*(#|//).*$`)

// settingsText returns the parts of a task that can name an address or a path.
func settingsText(t *state.Task) string {
	parts := []any{t.Config, envText(t)}
	for _, tmpl := range t.Templates {
		parts = append(parts, commentLine.ReplaceAllString(tmpl.EmbeddedTmpl, ""))
	}
	for _, m := range t.VolumeMounts {
		parts = append(parts, m.Destination)
	}
	return fmt.Sprintln(parts...)
}

// envText returns the env of a task in any order. fmt would take most of its time to sort it.
func envText(t *state.Task) string {
	var text strings.Builder
	for name, value := range t.Env {
		for _, part := range []string{name, ":", value, "\n"} {
			text.WriteString(part)
		}
	}
	return text.String()
}

// checkJava reports the nodes that can get a group which runs the node's Java, and do not have it.
func (c *checker) checkJava(job *state.Job, g *state.TaskGroup, nodes []*state.Node) {
	runsJava := func(t state.Task) bool { return state.DriverOf(&t) == "exec" && t.Config["command"] == "java" }
	if !slices.ContainsFunc(g.Tasks, runsJava) {
		return
	}
	hasJava := func(n *state.Node) bool { return n.Attributes["driver.java"] != "" }
	if lacking := slices.DeleteFunc(slices.Clone(nodes), hasJava); len(lacking) > 0 {
		c.add(job, state.Prerequisite{Kind: state.PrerequisiteNodeSetting, Summary: fmt.Sprintf("A task runs Java, "+
			"which was not found on %s. Install it there, and restart the agent.", nodeList(namesOf(lacking)))})
	}
}
