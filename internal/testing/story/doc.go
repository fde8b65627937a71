// Package story implements golden-file tests for the command line. A story is a transcript of commands and their
// output:
//
//	# A comment.
//
//	$ drover job status
//	No jobs found.
//
//	= web 2 running
//
//	$ drover job stats
//	Error: unknown command "stats"
//	[exit 127]
//
// A line that starts with "$ " is a command. It is followed by the command's output, and by its exit code unless that
// is 0. A line that starts with "= " waits for a condition, which the Runner interprets. Normalize replaces output that
// varies between runs, and Outline reduces JSON output to its structure. A test compares the story with the current
// output, or updates the story when run with -rewrite.
//
// The package defines only the format and knows no commands. It is used by the tests of cmd/drover, with one agent and
// a fake driver, and by e2e/cli, with real agents and a shell.
package story
