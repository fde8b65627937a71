package portholder

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"

	"github.com/drover-io/drover/network/daemon"
)

// Command is the subcommand that makes the agent's binary call Main.
const Command = "holder"

// Main runs the process that has the sockets, and returns its exit code.
func Main() int {
	child, err := daemon.Inherit(Command)
	if errors.Is(err, daemon.ErrNoAgent) {
		fmt.Fprintln(os.Stderr, "drover holder keeps other programs from taking published ports;", err)
		return 1
	}

	if err == nil {
		ended := make(chan error, 2)
		go func() { ended <- child.AwaitInactive() }()     // ends with the process
		go func() { ended <- serveAgents(child.Agents) }() // ends with the process
		err = <-ended
	}
	slog.Info("exiting", "reason", err)
	return 1
}

// serveAgents serves one agent after the other.
func serveAgents(agents *net.UnixListener) error {
	var held []int
	for {
		agent, err := agents.AcceptUnix()
		if err != nil {
			return err
		}

		// An error means that the agent has exited. Otherwise it notices the closed connection, and starts again.
		for err = sendSockets(agent, held); err == nil; err = sendSockets(agent, nil) {
			next, err := receiveSockets(agent)
			if err != nil {
				break
			}
			closeAll(held)
			held = next
		}
		_ = agent.Close()
	}
}
