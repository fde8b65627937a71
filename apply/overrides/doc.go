// Package overrides carries out `drover job env set` and `unset`, and repeats their changes in later releases.
//
// A change replaces the items of that name in the tasks' stored env files and passwords, so it also reaches the URLs
// and commands that a Compose file inserts them into. Any other variable of a container is removed from the env block,
// and comes from a separate secret block. No value is ever written into the job.
//
// The release names an encrypted table of the changes. Each has the value that it replaced, and lasts for as long as
// the submitted jobs have that value.
//
// [Open] reads a job's values, [Job.Change] edits them, and [Job.Save] and [Job.Record] store the result. [Repeat] does
// all that for a later submission. The package does no I/O.
package overrides
