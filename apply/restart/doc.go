// Package restart decides how the leader carries out `drover job restart` and `drover rebalance`. Its functions are
// pure.
//
// A request becomes a state.Restart with one step for each allocation ([Steps], [Moves]). [Advance] then begins the
// steps in batches, and records their results. It stops nothing itself, so the disruption budget applies as usual: a
// replacement is the scheduler's work (state.Alloc.Migrate), and a restart in place is queued on its node until the
// scheduler grants it.
//
// The other parts are in these files:
//
//	rows        state/job_restart.go
//	wire types  api/restarts.go
//	handlers    apiserver/restarts.go
//	loop        apply/restart/restartleader
//	commands    cmd/drover/internal/job/restart.go, cmd/drover/internal/cluster/rebalance.go
package restart
