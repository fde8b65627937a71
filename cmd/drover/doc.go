// Command drover is the single Drover binary. It contains the agent and the command line. The agent also re-executes it
// as the embedded containerd, as containerd's shim, and as helper processes such as the init process of exec tasks.
//
// This package assembles the command tree and turns errors into exit codes. The commands live in packages below
// internal. Each package imports only packages that are listed before it:
//
//   - early: starts the init process of exec tasks before the other packages are initialized
//   - humanize: formatting of IDs, times, sizes and lists
//   - host: installation of the service on a machine
//   - cli: global flags, the API client, contexts, output formats and queries
//   - access: acl, audit, context, invite, login, region, ui
//   - alloc: alloc
//   - job: job, deploy, deployment, ps
//   - node: node, site
//   - resource: image, ingress, namespace, quota, service, var
//   - volume: plugin, volume
//   - backup: backup
//   - daemon: agent, agent-info, config, doctor, join, monitor, server, uninstall, up
//   - operator: alert, operator, system
//   - cluster: events, health, status, top, why
//   - manifest: apply, convert, explain, fmt, stack
//   - migrate: migrate, config convert
//   - release: reading and verifying the files of a release
//   - upgrade: upgrade
//
// To add a command, write its constructor in a file named after it, such as internal/job/scale.go, and add it to its
// parent, such as job.NewCommand. Top-level commands are listed in commands.go. Shell completion, the manual pages and
// the test that requires stories for every command are all derived from the tree. Package cli describes the parts that
// a command is built from.
//
// Stories are scripted command line sessions. Those in testdata run against one agent with a fake driver. Those in
// e2e/cli/testdata run against a real cluster with `make test-cli`. Tests that need an agent or the whole command tree
// live in this package; unit tests live with their code.
package main
