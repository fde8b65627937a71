// Package upgradeleader upgrades the cluster's agents, on the leader.
//
// Each pass sends the agents their orders, derives the next state.Upgrade from their reports, and commits it. Only
// decide chooses what happens, from the row and the reports, so a new leader continues where the last one stopped.
package upgradeleader
