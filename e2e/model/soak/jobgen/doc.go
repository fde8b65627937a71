// Package jobgen generates valid job files and edits of them, and reduces those that fail. Package soak runs them and
// checks the result. jobgen imports nothing of the product: what it knows about jobs comes from the manual.
//
// A [Scenario] is a list of changes to the smallest job, which has one container and no optional block. The changes
// before "run" produce the first job file, and each change after it is an edit of the running job:
//
//	nodes:1,count:02,add-route,run,rename-group,break:01
//
// The digits are a change's choices, such as the group and the value. A missing digit is 0, the simplest choice. A
// change that has no effect or would make the job invalid is skipped. Every sublist of a scenario is therefore a
// scenario too, and [Reduce] needs no knowledge of jobs.
//
// To add a block or an attribute:
//
//	job.go      add a field
//	render.go   write it to the job file
//	changes.go  list the changes that add, remove and rename it
//	valid.go    exclude the combinations that the manual forbids
//
// An edit that is a command instead of a change to the file goes in commands.go.
package jobgen
