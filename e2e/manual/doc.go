// Package manual tests the manual: it takes the commands from the shell blocks of the pages and runs them in bash, as
// root, on machines of package herd that form a secure cluster. Only placeholders are replaced (shell_test.go).
//
// Every command of a shell block is in one of three places, and TestEveryCommandIsCovered says which one a new command
// needs:
//
//   - TestPages runs ordinary commands on the first server of one cluster, page by page. They need no registration.
//     Each must succeed and leave the cluster healthy. Files that they read are in testdata/home, and checks of their
//     effects in outcomes_test.go.
//   - A procedure (procedures_test.go) runs a section that adds, stops or removes machines, on a cluster of its own.
//   - notRun (coverage_test.go) lists what cannot run here, with the reason.
//
// Slow procedures run only with -drill, which `make drills` and `make test-manual` pass. The machines have no systemd:
// a stand-in for systemctl runs the unit that `--service` installs. KEEP=1 keeps the disks of a failed test.
package manual
