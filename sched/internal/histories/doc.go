// Package histories has only tests. They apply every short sequence of events to a dozen jobs, with the real scheduler
// and state machine and with simulated nodes, and check four properties:
//
//  1. No stop breaks the rule for stopping a ready allocation (stops_test.go).
//  2. Once the faults are repaired and a good version is submitted, the job converges without a delay
//     (recovery_test.go).
//  3. The verdict, the health overview and the dry runs agree with what happens (reports_test.go).
//  4. A snapshot precedes each new version of a job that lists its volume, and a restore loses no write
//     (data_test.go).
//
// The properties read only rows. They do not call the functions with which the scheduler decides whether an allocation
// is ready or fits, so that a mistake there cannot hide itself.
//
// A history is a scenario and a list of events. Each event arrives after the cluster has settled, or n steps of the
// nodes after the previous one if that is written with "@n". This replays a history and prints its trace:
//
//	go test ./sched/internal/histories -run Replay -v -history 'volume/full update@1 compete'
//
// Histories that lead to equivalent states are continued only once; see world.key.
package histories
