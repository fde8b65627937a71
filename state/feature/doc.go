// Package feature lists what each feature level adds. Level 1 is the first release, and state.MaxLevel the newest.
//
// A constant is the first level that has a feature, and never changes once released. The comment on each group lists
// the additions that have no constant, with their files in package state.
//
// A leader raises the level to MinLevel before it serves, and older agents cannot join. Other code may therefore assume
// that level. The constants up to it are for package state, which replays old logs and migrates old snapshots, and for
// rows that store a level.
//
// # Rules for apply
//
// Servers of different versions compare hashes of their tables, so the behavior of apply is frozen for each feature
// level. That includes every string that apply stores in a row. To change the behavior, branch on the level. TestReplay
// in package state checks this with logs that the releases recorded, which are never regenerated.
//
// Apply must not depend on the Go toolchain either. Use state/internal/stabletext for case mapping and regular
// expressions.
//
// In new code, the leader infers and apply only checks and stores. Work out defaults, renames and the like before
// proposing, and carry the result in the command with a check-and-set index. A release freezes each guess that apply
// makes, as level 6 did with state/job_defaults.go, state/job_pod_variables.go and state/job_rename.go.
//
// A new field of a row or command must have omitempty, so that rows that do not use it keep their bytes and hashes. It
// must also be the last field of its struct, because packed commands identify fields by position.
//
// # Adding a level
//
// A released level never gains a command, field or meaning, because its servers would reject the entry or apply it
// differently. Level 7 is released, and additions go into level 8. Only the first addition after a release needs
// steps 1 and 6:
//
//  1. Raise MaxLevel in state/store_tables.go. All additions until the next release share that level.
//  2. Add a constant for the feature to levels.go, and mark its fields "from level N on".
//  3. Return the level from the info method of each command that uses the feature. Apply, and controllers that issue
//     such commands, compare the constant with Snapshot.Level. Code that needs a node's support compares it with
//     Node.Level, because workers may be older than the cluster's level.
//  4. If nodes report new fields, remove those in Register and Report of agent/server until the level has risen, and
//     have nodes send them again then.
//  5. If stored rows must change when the level rises, extend migrate in state/store_meta.go.
//  6. Name the level in docs/operate/upgrading.md, and describe what changes for operators in CHANGELOG.md.
//
// After a release, update the level above and TestReleasedLevelsGainNoJobFields in package state, and follow the
// checklist in dist/README.md, which records the release's logs.
package feature
