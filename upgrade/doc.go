// Package upgrade defines how the leader upgrades an agent, and stores the files of an upgrade.
//
// The leader repeats an api.UpgradeOrder until the agent's report shows that it is carried out. Agents of different
// versions exchange both, so fields may only be added.
package upgrade
