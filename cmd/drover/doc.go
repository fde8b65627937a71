// Command drover is the single Drover binary. It contains the agent and the command line. The agent also re-executes it
// as the embedded containerd, as containerd's shim, and as helper processes such as the init process of exec tasks.
//
// This package assembles the command tree and turns errors into exit codes. It implements completion, docs, help and
// version. The other commands are in packages below internal, most of which are named after their main command:
//
//   - access: acl, audit, context, invite, login, region, sso, ui
//   - alloc: alloc, job action, and the shortcuts action, cp, exec, fs, logs and port-forward
//   - apply: apply, convert
//   - backup: backup
//   - cluster: events, health, rebalance, status, top, why
//   - daemon: agent, agent-info, config validate, doctor, join, monitor, server, uninstall, up
//   - image: image, registry
//   - ingress: ingress
//   - job: job, deploy, deployment, ps, and the shortcuts init, inspect, plan, run, scale, start, stop and validate
//   - jobfile: explain, fmt
//   - migrate: migrate, config convert
//   - namespace: namespace, quota
//   - node: node, site
//   - operator: alert, operator, system
//   - service: service
//   - stack: stack
//   - upgrade: upgrade
//   - variable: var
//   - volume: plugin, volume
//
// The remaining packages have no commands:
//
//   - cli: what all commands share, such as global flags, the API client, contexts and output formats
//   - failover: the choice of a server, for cli
//   - builder: image builds, for deploy and apply
//   - release: reading and verifying the files of a release, for upgrade
//   - uiproxy: the web UI for several regions, for ui
//   - early: starts the init process of a task before the other packages are initialized
//
// A command connects with cli.App.WithClient, calls the client of package api, and prints with cli.Output.
//
// # Adding a command
//
//  1. Write its constructor in a file named after it, such as internal/job/scale.go. Package cli describes the parts
//     that a command is built from. It needs a short description and an example. Code that imports the agent goes in a
//     Linux-only file of package daemon.
//  2. Add it to its parent, such as job.NewCommand. List a top-level command in commands.go and above, and a common one
//     also in help.go.
//  3. If internal/cli/foreign_commands.go has a hint for its name, remove the hint.
//  4. Write stories in which it succeeds, is used incorrectly and, if it has the flag, prints --json.
//  5. Run go test ./cmd/drover -run TestCLIReference -rewrite, and describe the command on its topic's page of the
//     manual. Package e2e/manual runs the commands of that page.
//
// Shell completion, the reference and the test that requires the stories are all derived from the tree.
//
// Stories are scripted command line sessions. Those in testdata run against one agent with a fake driver. Those in
// e2e/cli/testdata run against a real cluster with `make test-cli`. Tests that need an agent or the whole command tree
// live in this package; unit tests live with their code.
//
// The stories in testdata and the tests with an agent run in virtual time on a simulated network: see inVirtualTime. A
// test that needs real sockets or child processes runs in real time, says why, and scales its limits with timeLimit.
package main
