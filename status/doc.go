// Package status derives the condition of a job, such as "serving v3; v4 failed".
//
// A condition depends only on a snapshot, not on a clock. Followers therefore agree with the leader, responses can be
// cached, and a blocking query wakes when the condition changes. Package health decides when a start has
// taken too long.
package status
