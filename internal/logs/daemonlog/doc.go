// Package daemonlog limits the log files of processes that outlive the agent.
package daemonlog
