// Package upgrade defines how the leader upgrades an agent, and stores the files of an upgrade. It also checks feature
// levels, groups the agents by version, and reports the problems of an unfinished upgrade. Its folder owns the
// replacement of agents and its rollback. docs/internals/upgrading-design.md has the design.
//
//	upgradeleader       chooses the next agent and sends the orders, on the leader
//	upgradenode         replaces the binary of a running agent, and restores it if the new one fails
//	internal/ospackage  does the same for an installed package, with dpkg or rpm
//
// The other parts are in these files:
//
//	rows        state/upgrade*.go, state/store_level.go, state/feature
//	wire types  api/upgrade.go, api/peer_upgrade.go, api/levels.go
//	handlers    apiserver/cluster_upgrade.go
//	commands    cmd/drover/internal/upgrade, cmd/drover/internal/release
//	wiring      agent/upgrade.go, agent/server/upgrade.go, agent/server/levels*.go, agent/server/version_mix.go
//
// `drover upgrade` uploads the files of a release, which a server keeps in its [Files], and commits a
// state.StartUpgrade. upgradeleader repeats an order to each agent until its report shows that it is carried out, and
// derives the next row from the reports. The agent's [Installer] executes the new binary in the same process, while a
// watchdog waits to restore the previous one. `drover upgrade finalize` then lets the feature level rise.
//
// Agents of different versions exchange the orders and reports, so fields may only be added.
package upgrade
