package manual

import (
	"slices"
	"testing"
)

// procedure runs sections of the manual on a separate set of machines.
type procedure struct {
	name string
	run  func(*lab, section)
	// sections lists the sections whose commands the procedure must run in full. TestPages skips them. A procedure
	// without sections runs those of another procedure under different conditions.
	sections []string
}

// quick names the procedure that also runs without -drill.
const quick = "quorum-lost"

func procedures() []procedure {
	return []procedure{
		{quick, quorumLost, []string{"disaster-recovery.md: Permanent loss of quorum"}},
		{"restore-on-former-servers", restoreOnFormerServers, []string{allServersLostSection}},
		{"restore-on-new-machines", restoreOnNewMachines, nil},
		{"restore-in-foreground", restoreInForeground, nil},
		{"backup-cluster", loseAllMachines, []string{backupCluster}},
		{"backup-rehearsal", rehearse, nil},
		{"backup-volume", backUpVolume, []string{backupSetUp, backupVolume, backupFile}},
		{"backup-image", restoreDamagedImage, nil},
		{"backup-kill-transfers", killTransfers, nil},
		{"backup-kill-pruning", killPruning, nil},
		{"up-and-join", restartInForeground, []string{inForeground}},
		{"install", install, []string{"install.md: Uninstall"}},
		{"add-machines", addMachines, []string{addNodeSection, addServerSection, rebootSection}},
		{"open-cluster", openCluster, []string{openSection, secureSection}},
		{"replace-server", replaceServer, []string{"operations.md: Replace a dead server"}},
		{"remove-machine", removeMachine, []string{"operations.md: Remove a node"}},
		{"drain", manageNodes, []string{"operations.md: Draining a node", "operations.md: Declaring a node lost"}},
		{"release-volumes", releaseVolumes, []string{"storage.md: Volumes on unreachable nodes"}},
		{"volume-failover", failoverVolume, []string{"pool-volumes.md: Manual failover"}},
		{"volume-recovery", recoverVolume, []string{fromBackupSection, adoptSection, fromDiskSection}},
		{"secure-nodes", secureNodes, []string{
			"security.md: Invitations", "security.md: Revoking a node", "security.md: Rotating the CA",
		}},
		{"network-examples", networkExamples, []string{
			"network.md: Example", "service-discovery.md: Example", "network-policy.md: Example",
			"ingress.md: Example", "ingress-traefik.md: Example",
		}},
		{"stateful", stateful, statefulSections},
		{"own-application", ownApplication, appSections},
		{"git", deployFromGit, gitSections},
		{"compose", migrateCompose, []string{composeStart, composeUpdate}},
		{"tutorial", tutorial, tutorialSections},
		{"sites", sites, []string{sitesCreate, sitesJob, sitesMore, sitesCheck}},
		{"regions", regions, []string{regionsPair, regionsLogin, regionsView, regionsChanges, regionsRename}},
		{"examples", examples, nil},
		{"encryption", encryption, []string{transportSection, plaintextSection}},
		{"images", importImages, []string{"images.md: Images without a registry"}},
		{"deployments", deployVersions, deploymentSections()},
		{"rolling-restart", restartJob, []string{"restarts.md: Restart a job"}},
		{"access", access, []string{
			laptopSection, pipelineSection, curlSection, contextsSection, tokensSection, rotateSection, removalSection,
		}},
		{"certificates", publicCertificates, []string{publicSection, ingressSection}},
	}
}

func TestProcedures(t *testing.T) {
	t.Parallel()
	for _, p := range procedures() {
		if p.name != quick && !*drill {
			continue
		}
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			l, s := newLab(t), readSection(t, p.sections...)
			p.run(l, s)
			for _, c := range slices.DeleteFunc(s.runnable(), func(c command) bool { return l.executed[c] }) {
				t.Errorf("%s:%d: the procedure does not run `%s`", c.page, c.line, c.code())
			}
		})
	}
}
