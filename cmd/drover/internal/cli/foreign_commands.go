package cli

import "github.com/spf13/cobra"

// ForeignCommands maps commands of other tools that Drover lacks to a hint on what to use instead. A key such as
// "node update" applies only below `drover node`. Remove an entry when its command is added. For a command that
// merely has another name, use SuggestFor.
func ForeignCommands() map[string]string {
	const (
		empty = "`drover node eligibility --disable <node>` keeps new allocations away; " +
			"`drover node drain <node>` also moves away what runs there"
		volumes = "volumes are directories of nodes: `drover volume create <name>` makes one, and a job names it in " +
			"a volume block"
		forming = "`drover up` starts a cluster, and prints what to type on the machines that join it"
		rollout = "`drover deployment status <job>` shows how far an update is, " +
			"`drover job revert <job> <version>` takes it back"
		file    = "change the job file, look at `drover job plan <file>`, and run it: `drover job run <file>`"
		network = "a job's network block gives its allocations ports and addresses, see `drover explain network`"
		meta    = "a node's class, pool and meta are in its agent's configuration, see `drover node status -v <node>`"
	)
	return map[string]string{
		"drain": empty, "cordon": empty,
		"node update": empty,
		"uncordon":    "`drover node eligibility --enable <node>` lets new allocations in",
		"taint":       meta, "label": meta, "annotate": meta, "meta": meta,

		"pv": volumes, "pvc": volumes, "csi": volumes,
		"network": network, "networks": network,

		"swarm": forming, "bootstrap": forming,
		"compose": "`drover convert compose.yml -o job.nomad.hcl` makes a job file of a Compose file",

		"deployments": rollout, "rollout": rollout, "rollback": rollout, "undo": rollout,
		"promote": "`drover job promote <job>` goes on with a roll-out that waits with its canaries",
		"edit":    file, "update": file, "patch": file, "set": file, "create": file, "replace": file,
		"rm":     "`drover job rm <job>` stops a job and deletes it",
		"delete": "`drover job delete <job>` stops a job and deletes it",
		"kill":   "`drover job stop <job>` stops a job, `drover alloc signal -s KILL <allocation>` sends a signal",
		"pull":   "nodes fetch images when they need them",
		"push":   "`docker save <image> | drover image import -` brings an image to all nodes",
		"build":  "`docker save <image> | drover image import -` brings an image to all nodes",

		"whoami": "`drover acl token self` says who you are and what you may do",
		"tls":    "the cluster makes its own certificates, see `drover operator ca status`",
		"eval":   "`drover job why <job>` explains what is not placed",
		"info":   "`drover agent-info` describes an agent, `drover node status` lists the nodes",
	}
}

// namesakes are the commands of other nouns that a word names: `drover restart` may mean `drover job restart`.
func namesakes(cmd *cobra.Command, word string) []string {
	var found []string
	Walk(cmd, func(sub *cobra.Command) {
		if sub.Name() == word && sub != cmd {
			found = append(found, "`"+sub.CommandPath()+"`")
		}
	})
	return found
}
