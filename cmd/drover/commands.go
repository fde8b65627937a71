package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// commands is the tree: nouns, shortcuts for frequent verbs, and the rest.
func commands(a *app) []*cobra.Command {
	nouns := []*cobra.Command{
		newUp(a),
		newJoin(a),
		newInvite(a),
		newLogin(a),
		newAgentCommand(a),
		newJob(a),
		newStack(a),
		newDeployment(a),
		newAlloc(a),
		newNode(a),
		newServer(a),
		newService(a),
		newIngress(a),
		newVolume(a), newVar(a),
		newImage(a),
		newNamespace(a),
		newQuota(a),
		newACL(a),
		newOperator(a),
		newSystem(a),
		newEvents(a),
		newAudit(a),
		newContext(a),
		noun("config", "Check the configuration of an agent", "  drover config validate /etc/drover.d",
			newConfigValidate(a)),
	}
	short := []*cobra.Command{
		shortForm("job", newJobInit(a)),
		shortForm("job", newJobRun(a)),
		shortForm("job", newJobPlan(a)),
		shortForm("job", newJobStart(a)),
		shortForm("job", newJobStop(a)),
		shortForm("job", newJobScale(a)),
		shortForm("job", newJobInspect(a)),
		shortForm("job", newJobValidate(a)),
		shortForm("alloc", newAllocLogs(a)),
		shortForm("alloc", newAllocExec(a)),
		shortForm("alloc", newAllocFS(a)),
		shortForm("alloc", newAllocCp(a)),
		shortForm("alloc", newAllocForward(a)),
		newPs(a),
		suggestFor(newStatus(a), "get"),
		newApply(a),
	}
	other := []*cobra.Command{
		newHealth(a),
		newDoctor(a),
		newTop(a),
		newExplain(a),
		newFmt(a),
		newConvert(a),
		newMonitor(a),
		newAgentInfo(a),
		newVersionCommand(a),
		newCompletion(a),
		newUninstall(a),
		newDocs(a),
		newUI(a),
	}
	return slices.Concat(inGroup(groupNouns, nouns), inGroup(groupShort, short), inGroup(groupOther, other))
}

// inGroup lists commands under one heading of the help.
func inGroup(id string, cmds []*cobra.Command) []*cobra.Command {
	for _, c := range cmds {
		c.GroupID = id
	}
	return cmds
}

func newJob(a *app) *cobra.Command {
	return suggestFor(noun("job", "Run and manage jobs", "  drover job run hello.nomad.hcl\n  drover job status hello",
		newJobInit(a),
		newJobRun(a),
		newJobPlan(a),
		newJobStatus(a),
		newJobStart(a),
		newJobStop(a),
		newJobRestart(a),
		newJobScale(a),
		newJobDispatch(a),
		newJobPeriodic(a),
		newJobInspect(a),
		newJobHistory(a),
		newJobTag(a),
		newJobPromote(a),
		newJobRevert(a),
		newJobAllocs(a),
		newJobLogs(a),
		newJobWait(a),
		newJobValidate(a),
		newJobWhy(a),
	), "jobs")
}

func newAlloc(a *app) *cobra.Command {
	return suggestFor(noun("alloc", "Inspect and manage allocations",
		"  drover alloc status 8f3c\n  drover alloc logs -f 8f3c",
		newAllocStatus(a),
		newAllocLogs(a),
		newAllocExec(a),
		newAllocFS(a),
		newAllocCp(a),
		newAllocStats(a),
		newAllocChecks(a),
		newAllocSignal(a),
		newAllocForward(a),
		newAllocStop(a),
		newAllocRestart(a),
		newAllocWhy(a),
	), "allocs", "allocation", "container", "pod")
}

func newNode(a *app) *cobra.Command {
	return suggestFor(noun("node", "Inspect and manage nodes",
		"  drover node status\n  drover node eligibility --disable 8f3c",
		newNodeStatus(a),
		newNodeEligibility(a),
		newNodeDrain(a),
		newNodeLost(a),
		newNodeRemove(a),
		newNodeWhy(a),
		newNodeRoom(a),
		newNodePool(a),
	), "nodes", "machine")
}

func newServer(a *app) *cobra.Command {
	return suggestFor(noun("server", "Manage servers", "  drover server members",
		newServerMembers(a),
		newServerJoin(a),
		newServerForceLeave(a),
		newServerLeave(a),
		newServerWanted(a),
	), "servers")
}

func newOperator(a *app) *cobra.Command {
	return noun("operator", "Operate the servers of the cluster",
		"  drover operator raft list-peers\n  drover operator snapshot save backup.snap",
		noun("raft", "Manage the Raft configuration", "  drover operator raft list-peers",
			newRaftPeers(a),
			newRaftRemove(a),
			newRaftTransfer(a),
		),
		noun("snapshot", "Save and restore the state of the cluster", "  drover operator snapshot save backup.snap",
			newSnapshotSave(a),
			newSnapshotRestore(a),
			newSnapshotInspect(a),
			newSnapshotList(a),
		),
		noun("evictions", "Manage the eviction guard", "  drover operator evictions status",
			newEvictionsStatus(a),
			newEvictionsAllow(a),
		),
		newSecure(a),
		newCA(a),
		newOperatorCertificate(a),
		noun("keyring", "Manage the keys that seal variables", "  drover operator keyring rotate", newKeyringRotate(a)),
		newScheduler(a),
		newOperatorNetwork(a),
		newOperatorAPI(a),
		newOperatorMetrics(a),
		newOperatorDebug(a),
		newRecover(a),
		newRecoveryCode(a),
	)
}

func newSystem(a *app) *cobra.Command {
	return noun("system", "Maintain the cluster", "  drover system gc",
		newSystemGC(a),
	)
}

// suggestFor adds words by which users of other tools look for a command.
func suggestFor(cmd *cobra.Command, words ...string) *cobra.Command {
	cmd.SuggestFor = append(cmd.SuggestFor, words...)
	return cmd
}

// shortForm makes a verb a shortcut at the top level.
func shortForm(noun string, cmd *cobra.Command) *cobra.Command {
	for _, c := range append(cmd.Commands(), cmd) {
		c.Example = strings.ReplaceAll(c.Example, "drover "+noun+" "+cmd.Name(), "drover "+cmd.Name())
	}
	cmd.Short += " (`" + noun + " " + cmd.Name() + "`)"
	return cmd
}
