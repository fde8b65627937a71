// Package manual tests the manual. It extracts the commands from the pages' shell blocks and runs them in bash, as
// root, on testbed machines that form a secure cluster. Only placeholders are replaced (shell_test.go). Console blocks
// hold sample output and are not run.
//
// Every command in a shell block is covered in one of three ways. TestEveryCommandIsCovered reports which one a new
// command needs:
//
//   - TestPages runs ordinary commands on the first server of a shared cluster, page by page. They need no
//     registration. Each must succeed and leave the cluster healthy. Their input files are in testdata/home, and their
//     expected effects are in outcomes_test.go.
//   - A procedure (procedures_test.go) runs a section that adds, stops or removes machines, on a separate cluster.
//   - notRun (coverage_test.go) lists the commands that cannot run here, with the reason.
//
// Slow procedures run only with -drill, which `make drills` and `make test-manual` pass. The machines have no systemd,
// so a fake systemctl runs the unit that `--service` installs. KEEP=1 keeps the disks of a failed test.
package manual
