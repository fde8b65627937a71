// Package histories has only tests. They apply every short sequence of events to some thirty jobs, with the real
// scheduler and state machine and with simulated nodes, and check four properties:
//
//  1. No stop breaks the rule for stopping a ready allocation (stops_test.go).
//  2. Once the faults are repaired and a good version is submitted, the job converges without a delay
//     (recovery_test.go).
//  3. The verdict, the health overview and the dry runs agree with what happens (reports_test.go).
//  4. No older version starts on newer data, and no restore sets an acknowledged write aside, unless a user has asked
//     for that. A snapshot precedes each new version (data_test.go).
//
// The properties read only rows and the simulated volumes. They do not call the functions that decide whether an
// allocation is ready, fits or may start on a volume, so that a mistake there cannot hide itself.
//
// Most jobs get all general events. The focused ones get a list of their own, which may have optional events such as a
// power cut, and their next event also arrives right after a release has migrated the volume.
//
// A history is a scenario and a list of events. Each event arrives after the cluster has settled, or n steps of the
// nodes after the previous one if that is written with "@n". This replays a history and prints its trace:
//
//	go test ./sched/internal/histories -run Replay -v -history 'volume/full update@1 compete'
//
// Histories that lead to equivalent states are continued only once; see world.key.
package histories
