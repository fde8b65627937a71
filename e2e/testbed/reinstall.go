package testbed

import (
	"errors"
	"os"
)

// Reinstall simulates replacing a machine that is off. The new machine boots under the same name with an empty data
// directory, and runs `drover join` with the given arguments.
func (n *Node) Reinstall(newAddress bool, join ...string) error {
	if join != nil {
		join = append([]string{"join"}, join...)
	}
	return n.ReinstallWith(newAddress, join...)
}

// ReinstallWith is like Reinstall, but starts the agent with any subcommand and its arguments.
func (n *Node) ReinstallWith(newAddress bool, command ...string) error {
	if err := errors.Join(os.RemoveAll(n.dataDir()), os.RemoveAll(n.diskImage())); err != nil {
		return err
	}
	if err := n.Boot(); err != nil {
		return err
	}
	if newAddress {
		if err := n.Move(); err != nil {
			return err
		}
	}
	n.firstCommand = command
	defer func() { n.firstCommand = nil }()
	return n.StartAgent()
}
