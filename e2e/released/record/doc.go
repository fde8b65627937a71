// Command record writes state/testdata/replay/<commit>.log.gz, the logs that TestReplay in package state replays. Run
// it from the repository's root, once for each release:
//
//	go run ./e2e/released/record [-tests COMMIT] COMMIT
//
// It works on temporary copies of the commit, in two steps:
//
//  1. It runs the tests of state, the stories of sched and the tests of snapshots, and captures the commands that they
//     apply. With -tests, the tests are those of a later commit, which has more of them.
//  2. It builds the program in choose with the release's state machine, in which every condition reports to package
//     probe. That program adds testdata/scenarios.txt, selects a small set of logs and records their results.
//
// If a command of the release has no effect in any log, recording fails: add a scenario for it. The program also lists
// the level checks that could be removed without changing a recorded result. Most of those are not part of apply.
package main
