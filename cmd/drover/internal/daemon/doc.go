// Package daemon implements the commands that run, install, inspect and remove agents: agent, agent-info,
// config validate, doctor, join, monitor, server, uninstall and up.
package daemon
