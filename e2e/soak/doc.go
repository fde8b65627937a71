// Command soak runs the model of package e2e/model/soak against four real agents, each on a machine made of
// namespaces. The first starts a secure cluster with `drover up`, the others run `drover join`. It needs root.
//
//	make soak SEED=7 ROUNDS=30
//
// It prints the history as it happens. After a failure it prints the history, the allocations and the violated
// invariants, and keeps the machines' disks with the agents' logs. Several seeds can run at the same time.
//
// With --faults it injects only the listed partial faults, which README.md describes:
//
//	make soak FAULTS=disk-hanging:leader,rpc-in
//
// With --jobs or --scenario it runs generated jobs and their edits instead, in secure clusters of one and three nodes:
//
//	make soak-jobs SEED=7 JOBS=200
package main
