package cli

import "github.com/spf13/cobra"

// ForeignCommands maps commands of other tools that Drover lacks to a hint on what to use instead. A key such as
// "node update" applies only below `drover node`. Remove an entry when its command is added. For a command that
// merely has another name, use SuggestFor.
func ForeignCommands() map[string]string {
	const (
		drain = "`drover node eligibility --disable <node>` stops new placements on a node; `drover node drain " +
			"<node>` also migrates its allocations"
		volumes   = "create a volume with `drover volume create <name>`, and reference it in a job's volume block"
		bootstrap = "`drover up` creates a cluster and prints the command that joins other machines to it"
		rollout   = "`drover deployment status <job>` shows the progress of a deployment, `drover job revert <job>` " +
			"rolls it back"
		file = "edit the job file, preview the change with `drover job plan <file>`, and apply it with `drover " +
			"job run <file>`"
		network = "a job's network block configures the ports and addresses of its allocations, see `drover explain " +
			"network`"
		meta = "a node's class, pool and metadata are set in its agent configuration, see `drover node status -v " +
			"<node>`"
		backup = "`drover backup create` backs up the whole cluster, `drover operator snapshot save <file>` its " +
			"state, and `drover volume export <name>` the data of a volume"
	)
	return map[string]string{
		"drain": drain, "cordon": drain,
		"node update": drain,
		"uncordon":    "`drover node eligibility --enable <node>` allows new placements on a node",
		"taint":       meta, "label": meta, "annotate": meta, "meta": meta,

		"pv": volumes, "pvc": volumes,
		"network": network, "networks": network,

		"swarm": bootstrap, "bootstrap": bootstrap,
		"compose":   "`drover apply -f compose.yml` runs a Compose project, and `drover convert` writes its job file",
		"helm":      "`helm template <name> <chart> | drover apply -f - --stack <name>` runs a Helm chart",
		"kustomize": "`kubectl kustomize <directory> | drover apply -f - --stack <name>` runs a kustomization",

		"deployments": rollout, "rollout": rollout, "rollback": rollout, "undo": rollout,
		"promote": "`drover job promote <job>` promotes the canaries of a deployment",
		"edit":    file, "update": file, "patch": file, "set": file, "create": file, "replace": file,
		"rm":     "`drover job rm <job>` stops a job and deletes it",
		"delete": "`drover job delete <job>` stops a job and deletes it",
		"kill":   "`drover job stop <job>` stops a job, `drover alloc signal -s KILL <allocation>` sends a signal",
		"pull":   "nodes pull images automatically when a task needs them",
		"push":   "`docker save <image> | drover image import -` distributes an image to all nodes",
		"build":  "`docker save <image> | drover image import -` distributes an image to all nodes",

		"operator backup": backup, "volume backup": backup,
		"logout": "`drover context delete <name>` removes a saved login, `drover acl token delete <name>` revokes " +
			"its token",

		"whoami": "`drover acl token self` shows your identity and permissions",
		"tls":    "the cluster issues its own certificates, see `drover operator ca status`",
		"eval":   "`drover job why <job>` explains why allocations cannot be placed",
		"info":   "`drover agent-info` describes an agent, `drover node status` lists the nodes",
	}
}

// commandsNamed returns the descendants of cmd that are named word. For example, `drover restart` may mean `drover job
// restart`.
func commandsNamed(cmd *cobra.Command, word string) []string {
	var found []string
	Walk(cmd, func(sub *cobra.Command) {
		if sub.Name() == word && sub != cmd {
			found = append(found, "`"+sub.CommandPath()+"`")
		}
	})
	return found
}
