// Package upgradenode replaces the binary of a running agent, and restores the previous one if the new agent fails.
//
// The agent installs the binary and executes it in its own process, so that a service manager or a terminal sees no
// exit. Before that, it starts a watchdog process from a copy of the previous binary. The watchdog restores that
// binary if the new agent exits or does not become ready, or if it hangs or crashes twice within ten minutes after
// becoming ready. The new binary makes the same decision when it starts, in case the watchdog was killed too.
//
// The agent and the watchdog share one file, and change it under a lock. Different versions read that file and start
// the watchdog, so its fields, the heartbeat and the watchdog's arguments must stay compatible.
package upgradenode
